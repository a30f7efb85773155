# RabbitMQ, MongoDB and nginx, with their clients. The build context is the conda environment of MongoDB, which Debian does not ship.
FROM debian:bookworm-slim
# The servers are only unpacked, because their installation scripts would set up system services.
RUN apt-get update && apt-get install --yes --no-install-recommends curl erlang-base python3-pika python3-pymongo && apt-get clean \
  && apt-get install --yes --no-install-recommends --download-only nginx rabbitmq-server \
  && dpkg --force-depends --unpack /var/cache/apt/archives/*.deb && ldconfig && rm -rf /var/lib/apt/lists/* /var/cache/apt/archives
COPY lib /opt/mongodb/lib
COPY bin/mongod /opt/mongodb/bin/
RUN useradd --uid 999 --create-home database
ENV PATH=/usr/lib/rabbitmq/bin:/opt/mongodb/bin:/usr/sbin:/usr/bin:/bin LANG=C.UTF-8
USER 999:999
