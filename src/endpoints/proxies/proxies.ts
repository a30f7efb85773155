/**
 * Hanse.Proxies: the proxies of a datacenter, whether each has its configuration, and the xDS updates that they
 * rejected (NACKs).
 *
 * A proxy can be connected to any server, so the request fans out to all servers. The reply lists the servers that did
 * not respond.
 */
import { errorMessageOf, foldCase } from '#base'
import { decode, encode, ProxiesReply, ProxiesRequest, ProxyStatus, type UnresponsiveServer } from '#codec'
import type { ReadTx } from '#state'
import { canReadInstance } from '../acl-filters.ts'
import { logicalServiceName } from '../catalog/service-topology.ts'
import { DEFAULT_MODE_MAX_STALENESS_MS } from '../freshness.ts'
import { type CallContext, defineCallOperation } from '../operation.ts'
import type { ConnectedProxy, DatacenterServer, ServerCluster } from '../operation-dependencies.ts'
import type { AclPermissions } from '../permissions.ts'
import {
  describeRegistration,
  oncePerProcess,
  registeredProxies,
  registrationsOfProcess,
  resolveProxyStates,
  toProxyStatus,
} from './proxy-states.ts'
import { proxyKey, surveyDatacenter } from './survey.ts'

/**
 * Maximum length of the reported reason for a NACK. Envoy quotes the rejected configuration in its error, so the error
 * can be long.
 */
const MAX_REASON_CHARACTERS = 2_000
const HIDDEN_REASON = 'the reason is hidden from this token'

function requireService({ Service }: ProxiesRequest, permissions: AclPermissions): void {
  if (Service !== '') permissions.need(permissions.allows.serviceRead(Service), 'service:read', Service)
}

/** Lists the proxies connected to this server. */
export const listLocalProxies = defineCallOperation({
  name: 'Hanse.OwnProxies',
  args: ProxiesRequest,
  reply: ProxiesReply,
  scope: 'here',
  callers: (_, { datacenter }) => datacenter,
  authorize: requireService,
  run: async (context, args) => ProxiesReply.of({ Proxies: localProxies(context, args) }),
})

/** Lists the proxies connected to any server in the datacenter, and the registered ones that are connected to none. */
export const listDatacenterProxies = defineCallOperation({
  name: 'Hanse.Proxies',
  args: ProxiesRequest,
  reply: ProxiesReply,
  scope: 'datacenter',
  authorize: requireService,
  async run(context, args) {
    const { ports, state, permissions, clock } = context
    // The controller polls the proxies of single services, so that must not cost as much as all proxies.
    const ofService = (tx: ReadTx) =>
      registeredProxies(tx).filter(({ service }) => isWanted(logicalServiceName(service), args))
    const keysOf = (tx: ReadTx) =>
      ofService(tx)
        .flatMap((each) => registrationsOfProcess(tx, each))
        .map(({ node, service }) => proxyKey(node.Node, service.ID))
    const Keys = args.Service === '' ? null : state.read(keysOf).value
    const [results, found] = await Promise.all([
      fetchAllProxies(context, args),
      surveyDatacenter(ports, { Index: 0, Keys }),
    ])
    const successes = results.flatMap((each) => ('proxies' in each ? [each] : []))
    const all = state.read((tx) => resolveProxyStates(tx, found, ports.proxies, clock.wallMs(), ofService(tx))).value
    const lagging = new Map(all.flatMap((each) => (each.state === 'current' ? [] : [[each.key, each] as const])))
    const Proxies = successes.flatMap(({ Node, proxies }) =>
      proxies.map((proxy) => {
        const verdict = lagging.get(proxyKey(proxy.Node, proxy.ID))
        const judged = verdict?.server === Node && verdict.state === proxy.State ? verdict : undefined
        return {
          ...proxy,
          ...(judged && { Phase: judged.phase, NeedsAttention: judged.needsAttention }),
          Server: Node,
        }
      }),
    )
    const listed = new Set(Proxies.map(({ Node, ID }) => proxyKey(Node, ID)))
    const missing = [...lagging.values()].filter(
      ({ key, node, service, server }) =>
        server === undefined &&
        !listed.has(key) &&
        canReadInstance(permissions, node.Node, logicalServiceName(service)),
    )
    return ProxiesReply.of({
      Proxies: Proxies.sort(byServiceAndId),
      Disconnected: oncePerProcess(missing).map(toProxyStatus).sort(byServiceAndId),
      Servers: ports.servers ? successes.map(({ Node }) => Node) : null,
      Silent: ports.servers ? results.flatMap((each) => ('proxies' in each ? [] : [each])) : null,
    })
  },
})

const byServiceAndId = (one: ProxyStatus, other: ProxyStatus) =>
  (one.Service === other.Service ? one.ID < other.ID : one.Service < other.Service) ? -1 : 1

const isWanted = (service: string, { Service }: ProxiesRequest) =>
  Service === '' || foldCase(service) === foldCase(Service)

async function fetchAllProxies(
  context: CallContext,
  args: ProxiesRequest,
): Promise<readonly (ServerProxies | UnresponsiveServer)[]> {
  const { servers, freshness } = context.ports
  if (!servers) return [{ Node: '', proxies: localProxies(context, args) }]
  // Only the store knows the servers that gossip has forgotten, but this list is needed most when the store is down.
  const hasStore = (freshness?.lastContactMs() ?? 0) <= DEFAULT_MODE_MAX_STALENESS_MS
  return Promise.all(
    (hasStore ? await servers.list() : servers.now()).map((server) =>
      servers.isOwn(server)
        ? { Node: server.name, proxies: localProxies(context, args) }
        : fetchServerProxies(servers, server, args),
    ),
  )
}

/** The proxies connected to one server. */
interface ServerProxies {
  readonly Node: string
  readonly proxies: readonly ProxyStatus[]
}

/** Fetches another server's proxies, or returns the reason for the failure. */
async function fetchServerProxies(
  servers: ServerCluster,
  server: DatacenterServer,
  args: ProxiesRequest,
): Promise<ServerProxies | UnresponsiveServer> {
  const Node = server.name
  if (server.status !== 'alive') return { Node, Reason: 'server is not alive' }
  try {
    const reply = await servers.call(server, listLocalProxies.name, encode(ProxiesRequest, args))
    return { Node, proxies: decode(ProxiesReply, reply).Proxies ?? [] }
  } catch (error) {
    return { Node, Reason: errorMessageOf(error) }
  }
}

function localProxies({ ports, state, permissions }: CallContext, args: ProxiesRequest): readonly ProxyStatus[] {
  const connected = ports.proxies?.list() ?? []
  // One Envoy can be the sidecar of several services. The unfiltered list shows each Envoy once. When filtering by
  // service, also match the Envoy's additional proxy registrations.
  const listed = args.Service === '' ? connected : connected.flatMap(withAdditional)
  return state.read((tx) => listed.flatMap((proxy) => visible(tx, proxy, args, permissions))).value
}

const withAdditional = (proxy: ConnectedProxy): readonly ConnectedProxy[] => [
  proxy,
  ...(proxy.additional?.() ?? []).map(({ id, certificateEnds }) => ({
    ...proxy,
    id,
    certificateEnds: () => certificateEnds,
    upstreams: () => [],
  })),
]

/**
 * Returns a proxy's status if the token may see it. Seeing an unregistered proxy, such as an Envoy that started before
 * its registration, requires `operator:read`.
 */
function visible(
  tx: ReadTx,
  proxy: ConnectedProxy,
  args: ProxiesRequest,
  permissions: AclPermissions,
): readonly ProxyStatus[] {
  const { id: ID, node: Node } = proxy
  const registered = tx.services.get(Node, ID)
  const { Service, ServiceID } = registered ? describeRegistration(registered) : { Service: '', ServiceID: ID }
  const isSeen = registered ? canReadInstance(permissions, Node, Service) : permissions.allows.operatorRead()
  if (!isSeen || !isWanted(Service, args)) return []
  const { state, sinceMs, reason } = proxy.status(0)
  const certificates = proxy.certificates?.() ?? []
  // Intentions determine the upstreams, and Envoy's errors quote the configuration.
  const showsConfig = !permissions.allows.isCatalogOnly || permissions.allows.serviceWrite(Service)
  const shown = (text: string) => (showsConfig || proxy.refusals.length === 0 ? text : HIDDEN_REASON)
  return [
    ProxyStatus.of({
      ID,
      Node,
      Service,
      ServiceID,
      DataPlane: proxy.dataPlane,
      Version: proxy.version,
      Since: new Date(proxy.sinceMs).toISOString(),
      CertificateEnds: proxy.certificateEnds(),
      Certificates: certificates.length === 0 ? null : certificates,
      Upstreams: args.OmitUpstreams || !showsConfig ? [] : proxy.upstreams(),
      Refusals: proxy.refusals.map((each) => ({ ...each, Reason: shown(each.Reason.slice(0, MAX_REASON_CHARACTERS)) })),
      AcknowledgedPorts: (args.Service !== '' && proxy.acknowledgedPorts?.(Service)) || null,
      FailingChecks: (showsConfig && args.Service !== '' && proxy.failingChecks?.()) || null,
      State: state,
      StateSince: new Date(sinceMs).toISOString(),
      Reason: registered ? shown(reason) : 'it is not registered',
    }),
  ]
}
