FROM debian:trixie-slim
COPY oauth2-proxy /usr/local/bin/
USER 65532
ENTRYPOINT ["oauth2-proxy"]
