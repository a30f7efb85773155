/**
 * Starts a server's gossip pools, with the member tags that identify the node as a server.
 */
import { authenticatesDatacenters, buildServerGossipTags, type WanLink } from '#federation'
import { type Gossip, startGossip } from '#gossip'
import { STATE_SCHEMA_VERSION } from '#state'
import { firstTcpPort, type GrpcAddresses } from '../listeners.ts'
import type { ServerCoreDependencies, ServerCoreOptions } from './options.ts'

/**
 * Starts the LAN gossip pool and, if enabled, the WAN pool.
 *
 * @param open - the bound ports to advertise
 */
export function startGossipPools(
  { config, nodeId, dataDir, identity }: ServerCoreOptions,
  { logSink, metrics }: ServerCoreDependencies,
  open: GrpcAddresses & { readonly rpc: number },
  link: WanLink,
): Promise<Gossip> {
  const { nodeName, datacenter, encrypt } = config
  const tagOptions = {
    datacenter,
    nodeId,
    rpcPort: open.rpc,
    ...(config.bootstrapExpect > 1 ? { bootstrap: false, expect: config.bootstrapExpect } : { bootstrap: true }),
    useTls: config.tls.internalRpc.caFile !== '' || config.tls.internalRpc.caPath !== '',
    outboundOnly: config.federation.outboundOnly,
    acls: config.acl.enabled,
    grpcPort: firstTcpPort(open.grpc),
    grpcTlsPort: firstTcpPort(open.grpcTls),
  }
  const wanPort = config.ports.serfWan
  return startGossip({
    nodeName,
    datacenter,
    nodeId,
    lan: {
      bindAddress: config.listen.serfLan,
      bindPort: config.ports.serfLan,
      advertiseAddress: config.advertiseAddress,
      tags: buildServerGossipTags(
        { ...tagOptions, caPem: identity()?.caPem, schema: STATE_SCHEMA_VERSION },
        wanPort > 0 ? wanPort : undefined,
      ),
      allowedNetworks: config.serfLanAllowedCidrs,
      timing: { ...config.gossipLan, reconnectTimeoutMs: config.reconnectTimeoutLanMs },
    },
    ...(wanPort < 0
      ? {}
      : {
          wan: {
            bindAddress: config.listen.serfWan,
            bindPort: wanPort,
            advertiseAddress: config.advertiseAddressWan,
            tags: buildServerGossipTags({
              ...tagOptions,
              authenticatesDatacenters: link.direct !== undefined && authenticatesDatacenters(link.direct.tls()),
            }),
            allowedNetworks: config.serfWanAllowedCidrs,
            timing: { ...config.gossipWan, reconnectTimeoutMs: config.reconnectTimeoutWanMs },
            carrier: link.carrier,
          },
        }),
    ...(encrypt ? { keyrings: { lan: [encrypt], wan: [encrypt] } } : {}),
    ...(config.dev && config.dataDir === '' ? {} : { dataDir }),
    disableKeyringFile: config.disableKeyringFile,
    rejoinAfterLeave: config.rejoinAfterLeave,
    log: logSink.logger('agent.gossip'),
    metrics,
  })
}
