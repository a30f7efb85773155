# Redis, PostgreSQL and etcd in one image, so that the test clusters load their common layers once.
FROM quay.io/coreos/etcd:v3.5.37 AS etcd

FROM debian:bookworm-slim
# The packages are only unpacked: their installation scripts would set up databases and change apt's configuration.
RUN apt-get update && apt-get install --yes --no-install-recommends --download-only redis-server postgresql-15 \
  && dpkg --force-depends --unpack /var/cache/apt/archives/*.deb && ldconfig && rm -rf /var/lib/apt/lists/* /var/cache/apt/archives
COPY --from=etcd /usr/local/bin/etcd /usr/local/bin/etcdctl /usr/local/bin/
RUN useradd --uid 999 database
ENV PATH=/usr/lib/postgresql/15/bin:/usr/local/bin:/usr/bin:/bin
USER 999:999
