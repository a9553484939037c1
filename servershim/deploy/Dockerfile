# In the root of a clone:
#   CGO_ENABLED=0 GOOS=linux go build -o bin/ ./servershim/cmd/quorumshim
#   docker build -f servershim/deploy/Dockerfile -t quorumshim bin
# The directory bin/image is optional, and is therefore written as a pattern. To give the image a CA bundle,
# copy one to bin/image/etc/ssl/cert.pem first.
FROM scratch
COPY quorumshim imag[e] /
ENTRYPOINT ["/quorumshim"]
