/**
 * Creates a server's RPC endpoints and wires them to the components that they depend on.
 */

import type { CADriver } from '#ca'
import { Endpoints, type Freshness, kvs, TrafficQueryState } from '#endpoints'
import { datacentersWithoutServers, type Federation, serversWithoutScopedIntentions } from '#federation'
import type { Gossip } from '#gossip'
import { TRAFFIC_REPORTS_CONFIG } from '#mesh'
import type { State } from '#state'
import type { TrafficStore } from '#traffic'
import type { AgentTokens } from '../agent-tokens.ts'
import type { DatacenterServers } from '../members/datacenter-servers.ts'
import { EVENT_PREFIX } from '../user-events.ts'
import { createAclPort } from './acls.ts'
import { createAutoEncryptPort } from './client-agents.ts'
import type { Leadership } from './leadership.ts'
import type { CoreDependencies, CoreOptions } from './options.ts'
import type { ProxyInventory } from './proxy-inventory.ts'

export interface EndpointsComponents {
  readonly tokens: AgentTokens
  readonly recoveryToken: string
  readonly gossip: Gossip
  readonly state: State
  readonly federation: Federation
  readonly leadership: Leadership
  readonly servers: DatacenterServers
  readonly freshness: Freshness
  readonly proxies: ProxyInventory
  readonly traffic: TrafficStore | undefined
  /** Undefined if the service mesh (`connect`) is disabled. */
  readonly ca: CADriver | undefined
}

/** Creates the endpoints, which implement every operation of this server for all transports. */
export function makeEndpoints(
  options: CoreOptions,
  dependencies: CoreDependencies,
  parts: EndpointsComponents,
): Endpoints {
  const { config, dataDir } = options
  const { logSink, ...shared } = dependencies
  const { gossip, state, federation, leadership, servers, freshness, proxies, ca } = parts
  return new Endpoints({
    ...shared,
    datacenter: config.datacenter,
    get primaryDatacenter() {
      return config.primaryDatacenter
    },
    isFederated: config.connect.enableMeshGatewayWanFederation,
    ...(config.collectsTraffic ? {} : { bootstrapDefaults: { [TRAFFIC_REPORTS_CONFIG]: false } }),
    state,
    router: federation.router,
    ports: {
      keyring: { lan: gossip.lan.keys, ...(gossip.wan ? { wan: gossip.wan.keys } : {}) },
      ...(ca ? { ca } : {}),
      autoEncrypt: createAutoEncryptPort(options),
      events: { fire: (name, payload) => gossip.lan.userEvent(`${EVENT_PREFIX}${name}`, payload, false) },
      untilCopied: (method) => federation.untilReplicated(method),
      spoolDirectory: dataDir,
      servers,
      freshness,
      proxies: () => proxies.list(),
      traffic: parts.traffic,
      trafficQueries: new TrafficQueryState({
        ...shared,
        runsConsul(datacenter) {
          const remote = federation.router.servers(datacenter)
          return remote.length > 0 && remote.every(({ isHanse }) => !isHanse)
        },
      }),
      callerDatacenters(datacenters, feature) {
        const members = [...gossip.lan.members(), ...(gossip.wan?.members() ?? [])]
        return {
          unaware: serversWithoutScopedIntentions(members, feature),
          unheard: datacentersWithoutServers(members, datacenters),
        }
      },
      leaderAddress: () => leadership.leader?.address ?? '',
      peers: () => servers.now().map(({ address }) => address),
    },
    log: logSink.logger('agent.server.endpoints'),
    operations: federation.operations,
    minSessionTtlMs: config.sessionTtlMinMs,
    maxValueBytes: Math.min(config.limits.kvMaxValueBytes, kvs.MAX_CONFIGURABLE_VALUE_BYTES),
    waits: {
      defaultMs: config.defaultQueryTimeMs,
      maxMs: config.maxQueryTimeMs,
      callMs: config.limits.rpcClientTimeoutMs,
    },
    acl: createAclPort(options, parts),
  })
}
