/**
 * Hanse.ProxySurvey: collects the states of the proxies from all servers of the datacenter. proxy-states.ts compares
 * the result with the catalog.
 */
import { errorMessageOf, foldCase } from '#base'
import { decode, encode, ProxySurvey, ProxySurveyRequest, type UnresponsiveServer } from '#codec'
import { defineCallOperation } from '../operation.ts'
import type { DatacenterServer, OperationDependencies, ServerCluster } from '../operation-dependencies.ts'

type Ports = Pick<OperationDependencies, 'servers' | 'proxies'>

/** Identifies a proxy's registration. */
export const proxyKey = (node: string, id: string): string => `${foldCase(node)}\0${id}`

/** Starts the key of a built-in mesh gateway that matches no registration. */
export const UNMATCHED_GATEWAY_PREFIX = proxyKey('', '')

type SilentServer = UnresponsiveServer & { readonly isAlive?: boolean }

/** The surveys of a datacenter's servers. */
export interface DatacenterSurvey {
  readonly surveys: readonly { readonly server: string; readonly survey: ProxySurvey }[]
  readonly silent: readonly SilentServer[]
}

export const ownProxySurvey = defineCallOperation({
  name: 'Hanse.ProxySurvey',
  args: ProxySurveyRequest,
  reply: ProxySurvey,
  scope: 'here',
  callers: (_, { datacenter }) => datacenter,
  publicReason: 'every server needs to know which proxies the other servers configure',
  run: async ({ ports }, args) => surveyOwn(ports, args),
})

function surveyOwn({ proxies }: Ports, { Index, Keys }: ProxySurveyRequest): ProxySurvey {
  const wanted = Keys && new Set(Keys)
  // A built-in mesh gateway without a node may be any of the registered ones.
  const isWanted = (key: string) => !wanted || wanted.has(key) || key.startsWith(UNMATCHED_GATEWAY_PREFIX)
  const CurrentKeys: string[] = []
  const ConnectedMs: number[] = []
  const [refusing, admitting] = [new Set<string>(), new Set<string>()]
  const Lagging: NonNullable<ProxySurvey['Lagging']>[number][] = []
  for (const proxy of proxies?.list() ?? []) {
    const { state, sinceMs, reason } = proxy.status(Index)
    const connectedMs = proxy.isAuthorized ? Math.round(proxy.sinceMs) : 0
    for (const { id } of [proxy, ...(proxy.additional?.() ?? [])]) {
      const Key = proxyKey(proxy.node, id)
      if (!isWanted(Key)) continue
      const verdicts = proxy.refusesPeers?.() ? refusing : admitting
      if (proxy.isAuthorized) verdicts.add(Key)
      if (state === 'current') {
        CurrentKeys.push(Key)
        ConnectedMs.push(connectedMs)
      } else Lagging.push({ Key, ConnectedMs: connectedMs, State: state, SinceMs: Math.round(sinceMs), Reason: reason })
    }
  }
  const Disconnections = (proxies?.disconnections() ?? []).filter(({ Key }) => isWanted(Key))
  const Deregistered = (Index > 0 && proxies?.deregistered()) || []
  return {
    CurrentKeys,
    ConnectedMs,
    Lagging,
    Disconnections,
    Deregistered,
    // Any reader of an Envoy's proxy config over HTTP looks like a built-in sidecar with the same key.
    RefusingPeers: [...refusing.difference(admitting)],
    HoldsRoutes: proxies?.holdsRoutes() ?? false,
  }
}

/** Collects the surveys of all servers. */
export async function surveyDatacenter(ports: Ports, args = ProxySurveyRequest.of()): Promise<DatacenterSurvey> {
  const { servers } = ports
  const all = servers?.now().filter(({ status }) => status !== 'left') ?? []
  const others = all.filter((server) => !servers?.isOwn(server))
  const results = servers ? await Promise.all(others.map((server) => fetchSurvey(servers, server, args))) : []
  const own = { server: all.find((server) => servers?.isOwn(server))?.name ?? '', survey: surveyOwn(ports, args) }
  return {
    surveys: [own, ...results.flatMap((each) => ('survey' in each ? each : []))],
    silent: results.flatMap((each) => ('Reason' in each ? each : [])),
  }
}

async function fetchSurvey(
  servers: ServerCluster,
  server: DatacenterServer,
  args: ProxySurveyRequest,
): Promise<DatacenterSurvey['surveys'][number] | SilentServer> {
  if (server.status !== 'alive') return { Node: server.name, Reason: 'server is not alive' }
  try {
    const reply = await servers.call(server, ownProxySurvey.name, encode(ProxySurveyRequest, args))
    return { server: server.name, survey: decode(ProxySurvey, reply) }
  } catch (error) {
    return { Node: server.name, Reason: errorMessageOf(error), isAlive: true }
  }
}
