# The images of the suites' pods, one per target. The build context holds the two Go programs.

FROM scratch AS echo-basic
COPY echo-basic /echo-basic
USER 65532:65532
ENTRYPOINT ["/echo-basic"]

FROM scratch AS echo-advanced
COPY echo-advanced /usr/local/bin/server
COPY echo-advanced /usr/local/bin/client
ENV PATH=/usr/local/bin
USER 65532:65532
ENTRYPOINT ["/usr/local/bin/server"]

# Stands in for alpine/socat and nicolaka/netshoot.
FROM debian:bookworm-slim AS network-tools
RUN apt-get update && apt-get install --yes --no-install-recommends socat netcat-openbsd bind9-dnsutils && rm -rf /var/lib/apt/lists/*
