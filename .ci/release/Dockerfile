# The image of a release: that of servershim/deploy/Dockerfile, with a CA bundle and the licences that distributing it requires.
FROM scratch
COPY bin/stage/licenses /usr/share/licenses/quorumshim
COPY bin/stage/image /
COPY quorumshim /
ENTRYPOINT ["/quorumshim"]
