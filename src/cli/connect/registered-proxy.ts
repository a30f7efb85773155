/**
 * Looks up proxy registrations, either on the local agent or on a node in the catalog.
 */
import { type ApiResource, encodePathSegment, nonNullList, nonNullMap } from '#client'
import { ConnectProxyConfig, int, type Kind, map, ServiceAddress, string, struct } from '#codec'
import type { AgentApi } from '../agent-api.ts'
import { cliError } from '../errors.ts'

/** A proxy registration, merged with the settings from config entries. */
export const ProxyService = struct('ProxyService', {
  Kind: string,
  ID: string,
  Service: string,
  Address: string,
  Port: int,
  TaggedAddresses: map(ServiceAddress),
  Proxy: ConnectProxyConfig,
  Datacenter: string,
})
export type ProxyService = ReturnType<typeof ProxyService.of>

/** Lists an agent's services, decoding only the fields that identify a proxy. */
export const AGENT_SERVICES_RESOURCE = {
  path: '/v1/agent/services',
  kind: nonNullMap(
    struct('AgentService', {
      Kind: string,
      Service: string,
      Proxy: struct('Proxy', { DestinationServiceID: string }),
    }),
  ),
} as const

type Registered = (typeof AGENT_SERVICES_RESOURCE)['kind'] extends Kind<Readonly<Record<string, infer S>>> ? S : never

/** Returns the IDs of a service's sidecars. @throws NO_SIDECAR if it has none */
export function findSidecarIds(
  service: string,
  registered: Iterable<readonly [id: string, Registered]>,
): readonly [string, ...string[]] {
  const [first, ...others] = [...registered]
    .filter(([, { Kind: kind, Proxy: proxy }]) => kind === 'connect-proxy' && proxy.DestinationServiceID === service)
    .map(([id]) => id)
  if (first === undefined) throw cliError('NO_SIDECAR', { service })
  return [first, ...others]
}

/** Selects a proxy by proxy ID, by the ID of the service behind the sidecar, or by gateway kind. */
export type ProxySelector =
  { readonly id: string } | { readonly sidecarFor: string } | { readonly gateway: string; readonly service?: string }

const ERROR_PREFIX = 'Error looking up the proxy'

/** Finds a proxy. @throws NO_SIDECAR, NO_GATEWAY, SEVERAL_PROXIES, REQUEST_FAILED */
export async function findProxy(
  agent: AgentApi,
  wanted: ProxySelector,
  node: string | undefined,
): Promise<ProxyService> {
  if (node !== undefined) return findOnNode(agent, wanted, node)
  const id =
    'id' in wanted ? wanted.id : choose(wanted, Object.entries(await agent.get(ERROR_PREFIX, AGENT_SERVICES_RESOURCE)))
  return agent.get(ERROR_PREFIX, { path: `/v1/agent/service/${encodePathSegment(id)}`, kind: ProxyService })
}

async function findOnNode(agent: AgentApi, wanted: ProxySelector, node: string): Promise<ProxyService> {
  const question: ApiResource<{ Node: { Datacenter: string }; Services: readonly ProxyService[] }> = {
    path: `/v1/catalog/node-services/${encodePathSegment(node)}`,
    kind: struct('NodeServices', { Node: struct('Node', { Datacenter: string }), Services: nonNullList(ProxyService) }),
  }
  const { Node, Services } = await agent.get(ERROR_PREFIX, question, { 'merge-central-config': true })
  const id =
    'id' in wanted
      ? wanted.id
      : choose(
          wanted,
          Services.map((service) => [service.ID, service]),
        )
  const found = Services.find(({ ID }) => ID === id)
  if (found === undefined) throw cliError('PROXY_UNKNOWN', { id, node })
  return { ...found, Datacenter: Node.Datacenter }
}

/** Returns the sidecar ports that expose the application's health checks to the agent. @throws REQUEST_FAILED */
export async function fetchExposedCheckPorts(
  agent: AgentApi,
  { Proxy: { Expose, DestinationServiceID, DestinationServiceName } }: ProxyService,
  node: string | undefined,
): Promise<readonly number[]> {
  if (!Expose.Checks) return []
  const Check = struct('Check', { ServiceID: string, ExposedPort: int })
  const doing = 'Error looking up the service’s health checks'
  const checks =
    node === undefined
      ? Object.values(await agent.get(doing, { path: '/v1/agent/checks', kind: nonNullMap(Check) }))
      : await agent.get(doing, { path: `/v1/health/node/${encodePathSegment(node)}`, kind: nonNullList(Check) })
  const application = DestinationServiceID || DestinationServiceName
  return checks.flatMap(({ ServiceID, ExposedPort }) =>
    ServiceID === application && ExposedPort > 0 ? [ExposedPort] : [],
  )
}

function choose(
  wanted: Exclude<ProxySelector, { id: string }>,
  registered: readonly (readonly [string, Registered])[],
) {
  const [id, ...others] =
    'sidecarFor' in wanted
      ? findSidecarIds(wanted.sidecarFor, registered)
      : registered
          .filter(([, { Kind: kind, Service }]) => kind === wanted.gateway && Service === (wanted.service ?? Service))
          .map(([each]) => each)
  if (id === undefined) throw cliError('NO_GATEWAY', { kind: 'gateway' in wanted ? wanted.gateway : '' })
  if (others.length > 0) throw cliError('SEVERAL_PROXIES', { ids: [id, ...others] })
  return id
}
