# The image of a release: that of servershim/deploy/Dockerfile, with the licences that distributing it requires.
FROM scratch
COPY bin/stage/licenses /usr/share/licenses/quorumshim
COPY quorumshim /
ENTRYPOINT ["/quorumshim"]
