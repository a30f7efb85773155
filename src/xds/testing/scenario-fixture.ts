/**
 * Test fixture: replays a scenario recorded from Consul. It applies the recorded writes to a Hanse datacenter, so that
 * the generated Envoy resources can be compared with the recorded ones in canonical form.
 */
import { readFileSync } from 'node:fs'
import { systemClock } from '#base'
import {
  AgentServiceDefinition,
  ConfigEntryRequest,
  ConnectProxyConfig,
  FederationState,
  HealthCheck,
  HealthCheckDefinition,
  NodeService,
  normalizeDefinitionKeys,
  PreparedQuery,
  PreparedQueryRequest,
  RegisterRequest,
} from '#codec'
import { catalog, configEntry, preparedQuery } from '#endpoints'
import { decodeEntryJson, type ProxyConfig, resolveEnvoyFeatures } from '#mesh'
import { StoredRoots } from '#state'
import {
  assignVirtualIps,
  type Datacenter,
  type Federation,
  federation,
} from '../../endpoints/testing/datacenters-fixture.ts'
import { NODE, proxyWatcherFor, watchOptions } from '../../proxy-watch/testing/watcher-fixture.ts'
import { EnvoyMessageCodec } from '../messages.ts'
import { renderResources } from '../pipeline.ts'
import type { ProxyResources, ResourceKind } from '../resources/kinds.ts'
import type { RenderContext } from '../resources/render-context.ts'

/** One recording. */
export interface Scenario {
  readonly name: string
  readonly what: string
  readonly acl_default_policy?: string
  readonly inputs: readonly { readonly api: string; readonly at?: string; readonly body: Json }[]
  /** The command that started Envoy. */
  readonly proxy: string
  readonly resources?: Readonly<Partial<Record<ResourceKind, readonly Json[]>>>
}
type Json = Readonly<Record<string, unknown>>

export const SCENARIOS = 'test/vectors/envoy-scenarios'

export const readScenario = (name: string): Scenario => JSON.parse(readFileSync(`${SCENARIOS}/${name}.json`, 'utf8'))

const messages = EnvoyMessageCodec.load()

/**
 * Replays a scenario. Revocation is omitted, because Consul's recordings have none.
 *
 * @returns the generated resources, by type
 */
export async function replay(scenario: Scenario, change: Partial<RenderContext> = {}): Promise<ProxyResources> {
  const context: RenderContext = {
    envoy: resolveEnvoyFeatures({ version: '', tls: '' }),
    messages: await messages,
    onProblem: ({ names, reason }) => {
      throw new Error(`${names.join(', ')}: ${reason}`)
    },
    ...change,
  }
  return renderResources(await proxyConfigOf(scenario), { ...context, omitsRevocation: true })
}

/** Replays a scenario's inputs, and returns the config of its proxy. */
export async function proxyConfigOf(scenario: Scenario): Promise<ProxyConfig> {
  const names = scenario.inputs.some(({ at }) => at === 'dc2') ? ['dc1', 'dc2'] : ['dc1']
  const defaultAllow = scenario.acl_default_policy !== 'deny'
  const acl = { intentionPolicy: defaultAllow ? 'allow' : 'deny' } as const
  const datacenters = await federation(names, { clock: systemClock, acl })
  const [dc1] = names.map((name) => datacenters.of(name)) as [Datacenter]
  const { proxies } = proxyWatcherFor(dc1, systemClock, defaultAllow)
  try {
    const roots = StoredRoots.of({ ClusterID: '<trust-domain>' })
    for (const name of names) await datacenters.of(name).state.write((tx) => tx.putCaRoots(roots))
    for (const { api, at = 'dc1', body } of scenario.inputs) {
      await write(datacenters.of(at), api, body)
      while (await assignVirtualIps(datacenters.of(at).state)) {}
    }
    await replicateGateways(datacenters, names)
    const id = /-proxy-id (\S+)/.exec(scenario.proxy)?.[1] ?? ''
    return (await proxies.get({ id }, watchOptions())).proxyConfig
  } finally {
    proxies.close()
    await datacenters.close()
  }
}

async function write({ name, endpoints }: Datacenter, api: string, body: Json): Promise<void> {
  const target = { Datacenter: name }
  if (api === 'PUT /v1/config') {
    const Entry = decodeEntryJson(JSON.stringify(body))
    const request = { ...ConfigEntryRequest.zero(), ...target, Kind: Entry.Kind, Op: 'upsert', Entry }
    await endpoints.call(configEntry.apply, request)
  } else if (api === 'PUT /v1/agent/service/register') {
    await endpoints.call(catalog.register, { ...agentRegistration(body), ...target })
  } else if (api === 'PUT /v1/catalog/register') {
    await endpoints.call(
      catalog.register,
      RegisterRequest.fromJson({ ...target, ...body }, '', { unknownKeys: 'skip' }),
    )
  } else if (api === 'POST /v1/query') {
    const Query = PreparedQuery.fromJson(body, '', { unknownKeys: 'skip' })
    await endpoints.call(preparedQuery.apply, PreparedQueryRequest.of({ ...target, Op: 'create', Query }))
  } else throw new Error(`no such input: ${api}`)
}

/** The catalog request that an agent sends for a service definition. */
export function agentRegistration(body: Json): RegisterRequest {
  const definition = AgentServiceDefinition.fromJson(normalizeDefinitionKeys(body), '', { unknownKeys: 'refuse' })
  const Service = nodeServiceOf(definition)
  const Checks = [...(definition.Checks ?? [])].map((check, index) =>
    HealthCheck.of({
      ...{ Node: NODE, CheckID: check?.CheckID || `service:${Service.ID}:${index}`, Name: check?.Name ?? '' },
      ...{ ServiceID: Service.ID, ServiceName: Service.Service, Status: check?.Status || 'passing' },
      // The port that the agent uses for a check if the sidecar exposes it.
      ...{ ExposedPort: 21_500 + index, Definition: HealthCheckDefinition.of(check ?? {}) },
    }),
  )
  return RegisterRequest.of({ Node: NODE, Address: '127.0.0.1', Service, Checks })
}

/** The catalog record that an agent creates from a service definition. */
function nodeServiceOf({ Checks: _, Check: __, Connect, ...definition }: AgentServiceDefinition): NodeService {
  const proxy = definition.Proxy ?? ConnectProxyConfig.of()
  const Upstreams = (proxy.Upstreams ?? []).map((each) => ({
    ...each,
    DestinationType: each.DestinationType || 'service',
  }))
  return NodeService.of({
    ...{ Kind: definition.Kind, ID: definition.ID || definition.Name, Service: definition.Name },
    ...{ Address: definition.Address, Port: definition.Port, TaggedAddresses: definition.TaggedAddresses },
    ...{ Meta: definition.Meta, Weights: definition.Weights ?? { Passing: 1, Warning: 1 } },
    Proxy: { ...proxy, Upstreams },
    Connect: { Native: Connect?.Native ?? false, SidecarService: null, PeerMeta: null },
  })
}

/** Writes the federation states (mesh gateways) that datacenter leaders would replicate to each other. */
async function replicateGateways(datacenters: Federation, names: readonly string[]): Promise<void> {
  for (const Datacenter of names) {
    const MeshGateways = datacenters.of(Datacenter).state.read((tx) =>
      tx.services.ofNode(NODE).flatMap((service) => {
        const node = tx.nodes.get(NODE)
        return service.Kind === 'mesh-gateway' && node ? [{ Node: node, Service: service, Checks: [] }] : []
      }),
    ).value
    for (const name of names) {
      await datacenters
        .of(name)
        .state.write((tx) => tx.putFederationState(FederationState.of({ Datacenter, MeshGateways })))
    }
  }
}
