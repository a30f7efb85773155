/**
 * Hanse.Proxies: the proxies that get their configuration from a datacenter's servers, and the xDS updates that they
 * rejected (NACKs).
 *
 * A proxy can be connected to any server, so the request fans out to all servers. The reply lists the servers that did
 * not respond.
 */
import { errorMessageOf, foldCase } from '#base'
import { decode, encode, ProxiesReply, ProxiesRequest, ProxyStatus, type UnresponsiveServer } from '#codec'
import type { ReadTx } from '#state'
import { canReadInstance } from '../acl-filters.ts'
import { type CallContext, defineCallOperation } from '../operation.ts'
import type { ConnectedProxy, DatacenterServer, ServerCluster } from '../operation-dependencies.ts'
import type { AclPermissions } from '../permissions.ts'
import { logicalServiceName } from './service-topology.ts'

/**
 * Maximum length of the reported reason for a NACK. Envoy quotes the rejected configuration in its error, so the error
 * can be long.
 */
const MAX_REASON_CHARACTERS = 2_000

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

/** Lists the proxies connected to any server in the datacenter. */
export const listDatacenterProxies = defineCallOperation({
  name: 'Hanse.Proxies',
  args: ProxiesRequest,
  reply: ProxiesReply,
  scope: 'datacenter',
  authorize: requireService,
  async run(context, args) {
    const { servers } = context.ports
    const own = localProxies(context, args)
    if (!servers) return ProxiesReply.of({ Proxies: own })
    const results = await Promise.all(
      (await servers.list()).map((server) =>
        servers.isOwn(server) ? { Node: server.name, proxies: own } : fetchServerProxies(servers, server, args),
      ),
    )
    const successes = results.flatMap((each) => ('proxies' in each ? [each] : []))
    const Proxies = successes.flatMap(({ Node, proxies }) => proxies.map((proxy) => ({ ...proxy, Server: Node })))
    return ProxiesReply.of({
      Proxies: Proxies.sort((one, other) => (`${one.Service} ${one.ID}` < `${other.Service} ${other.ID}` ? -1 : 1)),
      Servers: successes.map(({ Node }) => Node),
      Silent: results.flatMap((each) => ('proxies' in each ? [] : [each])),
    })
  },
})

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

function localProxies({ ports, state, permissions }: CallContext, { Service }: ProxiesRequest): readonly ProxyStatus[] {
  const connected = ports.proxies?.() ?? []
  // One Envoy can be the sidecar of several services. The unfiltered list shows each Envoy once. When filtering by
  // service, also match the Envoy's additional proxy registrations.
  const listed = Service === '' ? connected : connected.flatMap(withAdditional)
  return state.read((tx) => listed.flatMap((proxy) => visible(tx, proxy, Service, permissions))).value
}

const withAdditional = (proxy: ConnectedProxy): readonly ConnectedProxy[] => [
  proxy,
  ...(proxy.additional?.() ?? []).map(({ id, certificateEnds }) => ({
    ...proxy,
    id,
    told: () => ({ certificateEnds, upstreams: [] }),
  })),
]

/**
 * Returns a proxy's status if the token may see it. Seeing an unregistered proxy, such as an Envoy that started before
 * its registration, requires `operator:read`.
 */
function visible(
  tx: ReadTx,
  {
    id: ID,
    node: Node,
    dataPlane: DataPlane,
    version: Version,
    sinceMs,
    refusals,
    told,
    acknowledgedPorts,
  }: ConnectedProxy,
  wanted: string,
  permissions: AclPermissions,
): readonly ProxyStatus[] {
  const registered = tx.services.get(Node, ID)
  const Service = registered ? logicalServiceName(registered) : ''
  const isSeen = registered ? canReadInstance(permissions, Node, Service) : permissions.allows.operatorRead()
  if (!isSeen || (wanted !== '' && foldCase(Service) !== foldCase(wanted))) return []
  const { certificateEnds: CertificateEnds = '', upstreams: Upstreams = [] } = told() ?? {}
  const Refusals = refusals.map((each) => ({ ...each, Reason: each.Reason.slice(0, MAX_REASON_CHARACTERS) }))
  const ServiceID = registered?.Proxy.DestinationServiceID || (registered?.Kind === 'connect-proxy' ? Service : ID)
  const Since = new Date(sinceMs).toISOString()
  const facts = { ID, Node, Service, ServiceID, DataPlane, Version, Since, CertificateEnds, Upstreams, Refusals }
  return [ProxyStatus.of({ ...facts, AcknowledgedPorts: (wanted !== '' && acknowledgedPorts?.(Service)) || null })]
}
