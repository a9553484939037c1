# The image tools has etcd, CoreDNS and the tests' application. Its default command makes it a pause image too.
FROM scratch
COPY * /bin/
ENV PATH=/bin
CMD ["busybox", "sleep", "inf"]
