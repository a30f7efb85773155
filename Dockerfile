# One image for servers, the controller and gateways. It provides the `hanse` command and its alias `consul`.
#
#   docker build -t "hanse:$(node -p 'require("./package.json").version')" .

FROM node:24-bookworm-slim AS build
WORKDIR /build
COPY package.json package-lock.json .npmrc ./
RUN npm ci --ignore-scripts
COPY . .
RUN node scripts/build.mjs --out /release && mkdir /node && cp node_modules/node-linux-*/bin/node node_modules/node-linux-*/LICENSE /node

# In a highly available datacenter, each server runs a managed etcd member.
FROM quay.io/coreos/etcd:v3.5.21 AS etcd

FROM debian:bookworm-slim
# nftables redirects the traffic of injected pods to their sidecars.
RUN apt-get update && apt-get install --yes --no-install-recommends nftables && rm -rf /var/lib/apt/lists/*
RUN useradd --uid 1000 --user-group --create-home node
# Use the Node version pinned in package.json. On any other version, the HTTP fast path is disabled and worker threads serve only DNS.
COPY --from=build /node/node /usr/local/bin/node
COPY --from=build /node/LICENSE /usr/local/share/doc/node/LICENSE
COPY --from=etcd /usr/local/bin/etcd /usr/local/bin/etcd
COPY --from=build /release /opt/hanse
ENV NODE_COMPILE_CACHE=/opt/hanse/compiled
RUN ln -s /opt/hanse/bin/hanse /usr/local/bin/hanse && ln -s /opt/hanse/bin/hanse /usr/local/bin/consul \
  && mkdir -p /consul/data /opt/hanse/compiled && chown -R 1000:1000 /consul /opt/hanse/compiled
# Warm the compile cache by running a server and a gateway briefly. Node keeps the cache per user, so this runs as the runtime user.
# The cache is then made read-only for that user, because it contains executable code.
USER 1000:1000
RUN (timeout --signal=TERM 6 hanse agent -dev & timeout --signal=TERM 6 hanse connect proxy -gateway=mesh; wait) > /dev/null; \
  hanse members > /dev/null 2>&1; hanse version
USER 0:0
RUN chown -R 0:0 /opt/hanse/compiled && chmod -R u=rwX,go=rX /opt/hanse/compiled
USER 1000:1000
ENTRYPOINT ["hanse"]
