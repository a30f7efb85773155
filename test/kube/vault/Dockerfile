# The Vault of test:ecosystem. The build's context is the directory of that binary.
FROM debian:trixie-slim
COPY vault /usr/local/bin/vault
USER 1000:1000
