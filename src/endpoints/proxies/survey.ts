/**
 * Hanse.ProxySurvey: collects the states of the proxies from all servers of the datacenter. proxy-states.ts compares
 * the result with the catalog.
 */
import { errorMessageOf, foldCase } from '#base'
import { decode, encode, ProxySurvey, ProxySurveyRequest, type UnresponsiveServer } from '#codec'
import { defineCallOperation } from '../operation.ts'
import type { DatacenterServer, OperationDependencies, ServerCluster } from '../operation-dependencies.ts'
import { isUnknownRpcMethodError } from '../traffic/queries.ts'

type Ports = Pick<OperationDependencies, 'servers' | 'proxies'>

/** Identifies a proxy's registration. */
export const proxyKey = (node: string, id: string): string => `${foldCase(node)}\0${id}`

/** The surveys of a datacenter's servers. */
export interface DatacenterSurvey {
  readonly surveys: readonly { readonly server: string; readonly survey: ProxySurvey }[]
  readonly silent: readonly UnresponsiveServer[]
  /** The servers of releases that have no survey. */
  readonly older: readonly string[]
}

export const ownProxySurvey = defineCallOperation({
  name: 'Hanse.ProxySurvey',
  args: ProxySurveyRequest,
  reply: ProxySurvey,
  scope: 'here',
  callers: (_, { datacenter }) => datacenter,
  publicReason: 'every server needs to know which proxies the other servers configure',
  run: async ({ ports }, { Index }) => surveyOwn(ports, Index),
})

function surveyOwn({ proxies }: Ports, index: number): ProxySurvey {
  const CurrentKeys: string[] = []
  const ConnectedMs: number[] = []
  const Lagging: NonNullable<ProxySurvey['Lagging']>[number][] = []
  for (const proxy of proxies?.list() ?? []) {
    const { state, sinceMs, reason } = proxy.status(index)
    const connectedMs = proxy.isAuthorized ? Math.round(proxy.sinceMs) : 0
    for (const { id } of [proxy, ...(proxy.additional?.() ?? [])]) {
      const Key = proxyKey(proxy.node, id)
      if (state === 'current') {
        CurrentKeys.push(Key)
        ConnectedMs.push(connectedMs)
      } else Lagging.push({ Key, ConnectedMs: connectedMs, State: state, SinceMs: Math.round(sinceMs), Reason: reason })
    }
  }
  const [Disconnections, HoldsRoutes] = [proxies?.disconnections() ?? [], proxies?.holdsRoutes() ?? false]
  return { CurrentKeys, ConnectedMs, Lagging, Disconnections, HoldsRoutes }
}

/**
 * Collects the surveys of all servers.
 *
 * @param index - if not 0, a proxy counts as current once it has acknowledged the changes up to this index
 */
export async function surveyDatacenter(ports: Ports, index = 0): Promise<DatacenterSurvey> {
  const { servers } = ports
  const all = servers?.now().filter(({ status }) => status !== 'left') ?? []
  const others = all.filter((server) => !servers?.isOwn(server))
  const results = servers ? await Promise.all(others.map((server) => fetchSurvey(servers, server, index))) : []
  const own = { server: all.find((server) => servers?.isOwn(server))?.name ?? '', survey: surveyOwn(ports, index) }
  return {
    surveys: [own, ...results.flatMap((each) => ('survey' in each ? each : []))],
    silent: results.flatMap((each) => ('Reason' in each ? each : [])),
    older: results.flatMap((each) => ('older' in each ? each.older : [])),
  }
}

async function fetchSurvey(
  servers: ServerCluster,
  server: DatacenterServer,
  Index: number,
): Promise<DatacenterSurvey['surveys'][number] | UnresponsiveServer | { readonly older: string }> {
  if (server.status !== 'alive') return { Node: server.name, Reason: 'server is not alive' }
  try {
    const reply = await servers.call(server, ownProxySurvey.name, encode(ProxySurveyRequest, { Index }))
    return { server: server.name, survey: decode(ProxySurvey, reply) }
  } catch (error) {
    return isUnknownRpcMethodError(error)
      ? { older: server.name }
      : { Node: server.name, Reason: errorMessageOf(error) }
  }
}
