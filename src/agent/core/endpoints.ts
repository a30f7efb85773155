/**
 * Creates a server's RPC endpoints and wires them to the components that they depend on.
 */

import type { CADriver } from '#ca'
import {
  MAX_CONFIGURABLE_KV_VALUE_BYTES,
  RpcEndpoints,
  type StalenessReporter,
  type TakeoverSite,
  TrafficQueryState,
} from '#endpoints'
import { datacentersWithoutServers, type Federation, serversWithout } from '#federation'
import type { Gossip } from '#gossip'
import { TRAFFIC_REPORTS_CONFIG_KEY } from '#mesh'
import { PEERING_OPERATIONS } from '#peering'
import type { State } from '#state'
import type { TrafficStore } from '#traffic'
import type { AgentTokens } from '../agent-tokens.ts'
import type { DatacenterServers } from '../members/datacenter-servers.ts'
import { USER_EVENT_PREFIX } from '../user-events.ts'
import { createAclSettingsAndTokens } from './acls.ts'
import { createAutoEncryptTlsSettings } from './client-agents.ts'
import type { ControllerMonitor } from './controller-monitor.ts'
import type { Leadership } from './leadership.ts'
import type { ServerCoreDependencies, ServerCoreOptions } from './options.ts'
import type { ProxyInventory } from './proxy-inventory.ts'
import type { StoreStanding } from './store-standing.ts'

export interface RpcEndpointComponents {
  readonly tokens: AgentTokens
  readonly recoveryToken: string
  readonly gossip: Gossip
  readonly state: State
  readonly federation: Federation
  readonly leadership: Leadership
  readonly servers: DatacenterServers
  readonly freshness: StalenessReporter
  readonly standing: StoreStanding
  readonly proxies: ProxyInventory
  readonly controllers: ControllerMonitor
  readonly takeover: TakeoverSite
  readonly traffic: TrafficStore | undefined
  /** Undefined if the service mesh (`connect`) is disabled. */
  readonly ca: CADriver | undefined
}

/** Creates the endpoints, which implement every operation of this server for all transports. */
export function createServerRpcEndpoints(
  options: ServerCoreOptions,
  dependencies: ServerCoreDependencies,
  parts: RpcEndpointComponents,
): RpcEndpoints {
  const { config, dataDir } = options
  const { logSink, ...shared } = dependencies
  const { gossip, state, federation, leadership, servers, freshness, proxies, ca } = parts
  return new RpcEndpoints({
    ...shared,
    datacenter: config.datacenter,
    get primaryDatacenter() {
      return config.primaryDatacenter
    },
    get isFederated() {
      return federation.isActive
    },
    federatesThroughGateways: config.connect.enableMeshGatewayWanFederation,
    virtualIpFamilies: config.virtualIpFamilies,
    rejectsCaRoots: !config.connect.enabled,
    bootstrapDefaults: config.collectsTraffic ? undefined : { [TRAFFIC_REPORTS_CONFIG_KEY]: false },
    state,
    router: federation.router,
    ports: {
      keyring: { lan: gossip.lan.keys, ...(gossip.wan ? { wan: gossip.wan.keys } : {}) },
      ...(ca ? { ca } : {}),
      autoEncrypt: createAutoEncryptTlsSettings(options),
      rpcCertificates: options.identity,
      events: { fire: (name, payload) => gossip.lan.userEvent(`${USER_EVENT_PREFIX}${name}`, payload, false) },
      untilCopied: (method) => federation.untilReplicated(method),
      degraded: () => federation.degraded(),
      spoolDirectory: dataDir,
      servers,
      freshness,
      isBehind: () => parts.standing.isBehind,
      proxies,
      replicateConfigEntries: () => federation.replicateConfigEntries(),
      expectedDatacenters: () => federation.expectedDatacenters(),
      controllers: () => parts.controllers.tracker,
      takeover: parts.takeover,
      traffic: parts.traffic,
      trafficQueries: new TrafficQueryState({
        ...shared,
        runsConsul(datacenter) {
          const remote = federation.router.servers(datacenter)
          return remote.length > 0 && remote.every(({ isHanse }) => !isHanse)
        },
      }),
      callerDatacenters(datacenters, feature = 'hanseExtensions') {
        const members = [...gossip.lan.members(), ...(gossip.wan?.members() ?? [])]
        return {
          unaware: serversWithout(members, feature),
          unheard: datacentersWithoutServers(members, datacenters),
        }
      },
      verifiesIncoming: () => options.tls().internalRpc.verifyIncoming,
      refusesPeering: !config.allowsPeering,
      consulMembers: federation.consulMembers,
      leaderAddress: () => leadership.leader?.address ?? '',
      peers: () => servers.now().map(({ address }) => address),
    },
    log: logSink.logger('agent.server.endpoints'),
    operations: [...federation.operations, ...PEERING_OPERATIONS],
    minSessionTtlMs: config.sessionTtlMinMs,
    maxValueBytes: Math.min(config.limits.kvMaxValueBytes, MAX_CONFIGURABLE_KV_VALUE_BYTES),
    waits: {
      defaultMs: config.defaultQueryTimeMs,
      maxMs: config.maxQueryTimeMs,
      callMs: config.limits.rpcClientTimeoutMs,
    },
    acl: createAclSettingsAndTokens(options, parts),
  })
}
