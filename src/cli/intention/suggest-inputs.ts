/**
 * Reads the traffic and the configuration from which `hanse intention suggest` computes its output.
 */
import { errorMessageOf, foldCase, HanseError } from '#base'
import { type ApiResource, effectiveEntriesResource, isOwnEntry, lacksLocalEntries, nonNullList } from '#client'
import {
  CheckServiceNode,
  type ConfigEntryKind,
  type ConfigEntryOfKind,
  type EffectiveEntry,
  KubernetesRoute,
  KubernetesService,
  list,
  map,
  NamespacePolicy,
  ServiceDefaults,
  ServiceIntentions,
  ServiceResolver,
  ServiceRouter,
  ServiceSplitter,
  string,
  struct,
  TerminatingGateway,
  TrafficSummary,
} from '#codec'
import type { AgentApi } from '../agent-api.ts'
import { readTextFile } from '../api-flags.ts'
import { cliError } from '../errors.ts'
import { fetchTrafficSummary } from '../traffic/source.ts'

/** The input data of `hanse intention suggest`, in the format that `-dump-inputs` prints. */
export const IntentionSuggestCommandInputs = struct('SuggestInputs', {
  Traffic: TrafficSummary,
  Intentions: nonNullList(ServiceIntentions),
  /** The local datacenter's own entries, as they apply and as they were written. */
  OwnIntentions: nonNullList(struct('OwnIntentions', { Applied: ServiceIntentions, Written: ServiceIntentions })),
  Routers: nonNullList(ServiceRouter),
  Splitters: nonNullList(ServiceSplitter),
  Resolvers: nonNullList(ServiceResolver),
  Routes: nonNullList(struct('DatacenterRoutes', { Datacenter: string, Routes: nonNullList(KubernetesRoute) })),
  /** The Kubernetes Services of the local datacenter. */
  Services: nonNullList(KubernetesService),
  /** The policies for `-namespace` of the local datacenter's clusters. */
  Policies: nonNullList(NamespacePolicy),
  /** The audit modes and local intentions of the datacenters where the token may read them. */
  Overrides: nonNullList(
    struct('DatacenterOverrides', {
      Datacenter: string,
      AuditNamespaces: nonNullList(string),
      LocalIntentions: nonNullList(ServiceIntentions),
      OwnIntentions: nonNullList(ServiceIntentions),
    }),
  ),
  /** The local datacenter's configuration for calls that leave the mesh. */
  Egress: struct('EgressInputs', {
    Defaults: nonNullList(ServiceDefaults),
    Gateways: nonNullList(TerminatingGateway),
    RegisteredGateways: nonNullList(string),
    ServiceNames: nonNullList(string),
    /** The policies with an egress mode, of all clusters. Null if they are unreadable, or the release has none. */
    Policies: list(NamespacePolicy),
    /** Why these inputs are incomplete. It matters only if calls leave the mesh. */
    Problems: nonNullList(string),
  }),
  /** Warnings about inputs that could not be read, or were filtered by ACLs. */
  Warnings: nonNullList(string),
})
export type IntentionSuggestCommandInputs = ReturnType<typeof IntentionSuggestCommandInputs.of>

/** Intentions and traffic span all Kubernetes clusters of a datacenter. */
const ALL_CLUSTERS = { cluster: '*' }
const GATEWAY_API = {
  path: '/v1/internal/gateway-api',
  kind: struct('GatewayApi', { Routes: nonNullList(KubernetesRoute) }),
}
const ROUTE_BACKENDS = { ...GATEWAY_API, path: '/v1/internal/route-backends' }
const KUBERNETES_SERVICES = { path: '/v1/internal/kubernetes-services', kind: nonNullList(KubernetesService) }
const LOCAL_INTENTIONS = { path: '/v1/internal/local-intentions', kind: nonNullList(ServiceIntentions) }
const WRITTEN_INTENTIONS = { path: '/v1/local-config/service-intentions', kind: nonNullList(ServiceIntentions) }
const NAMESPACE_POLICIES = { path: '/v1/internal/namespace-policies', kind: nonNullList(NamespacePolicy) }

/** Another datacenter treats a local token as anonymous, which may usually read the routes' backends but not the routes. */
async function fetchRoutes(agent: AgentApi, Datacenter: string) {
  const doing = `failed to read the Gateway API routes of ${Datacenter}`
  const { Routes } = await agent
    .get(doing, GATEWAY_API, { dc: Datacenter, ...ALL_CLUSTERS })
    .catch(async (error: unknown) => {
      const backends = await agent
        .getFiltered(doing, ROUTE_BACKENDS, { dc: Datacenter, ...ALL_CLUSTERS })
        .catch(() => undefined)
      if (backends === undefined || backends.isFiltered) throw error
      return backends.value
    })
  return [{ Datacenter, Routes }]
}

/** Lists the entries that a datacenter applies instead of the federation's, without overlays. Consul has none. */
async function fetchOwnEntries<K extends ConfigEntryKind>(agent: AgentApi, kind: K, dc?: string) {
  const all = await agent
    .get(`Error listing ${kind} entries`, effectiveEntriesResource(kind), { dc, own: true })
    .catch((error: unknown): readonly EffectiveEntry[] => {
      if (error instanceof HanseError && lacksLocalEntries(error.cause)) return []
      throw error
    })
  const own = all.filter((each) => isOwnEntry(each) && !each.IsOverlay).map(({ Entry }) => Entry)
  return own.filter((entry): entry is ConfigEntryOfKind<K> => entry.Kind === kind)
}

interface Named {
  readonly Name: string
}

/** Returns the entries that are not replaced by one of the same name. */
export function withoutNamesOf<T extends Named>(entries: readonly T[], replacing: readonly Named[]): readonly T[] {
  const names = new Set(replacing.map(({ Name }) => foldCase(Name)))
  return entries.filter(({ Name }) => !names.has(foldCase(Name)))
}

/** Returns nothing if the overrides are unreadable or too large. The report then names the calls that they may explain. */
async function fetchOverrides(agent: AgentApi, Datacenter: string) {
  const doing = `failed to read the overrides of ${Datacenter}`
  try {
    const policies = await agent.get(doing, NAMESPACE_POLICIES, { dc: Datacenter, ...ALL_CLUSTERS })
    const written = await agent.get(doing, LOCAL_INTENTIONS, { dc: Datacenter, ...ALL_CLUSTERS })
    const OwnIntentions = await fetchOwnEntries(agent, 'service-intentions', Datacenter)
    const LocalIntentions = withoutNamesOf(written, OwnIntentions)
    const { findLocalIntentionsSizeProblem } = await import('#mesh')
    // A hostile datacenter may send entries that no server would store, to stall this command.
    if (LocalIntentions.some((entry) => findLocalIntentionsSizeProblem(entry, true, true))) return []
    const AuditNamespaces = policies.filter(({ Audit }) => Audit).map(({ Namespace }) => Namespace)
    return [{ Datacenter, AuditNamespaces, LocalIntentions, OwnIntentions }]
  } catch {
    return []
  }
}

const SERVICE_DEFAULTS = { path: '/v1/config/service-defaults', kind: nonNullList(ServiceDefaults) }
const TERMINATING_GATEWAYS = { path: '/v1/config/terminating-gateway', kind: nonNullList(TerminatingGateway) }
const SERVICE_DUMP = { path: '/v1/internal/service-dump', kind: nonNullList(CheckServiceNode) }
const CATALOG_SERVICES = { path: '/v1/catalog/services', kind: map(list(string)) }

async function fetchEgressInputs(agent: AgentApi): Promise<IntentionSuggestCommandInputs['Egress']> {
  const doing = 'failed to read the Destinations and terminating gateways'
  const Policies = await agent.get(doing, NAMESPACE_POLICIES, ALL_CLUSTERS).then(
    (all) => all.filter(({ Egress }) => Egress !== ''),
    () => null,
  )
  try {
    const [defaults, own, Gateways, instances, services] = await Promise.all([
      agent.getFiltered(doing, SERVICE_DEFAULTS),
      fetchOwnEntries(agent, 'service-defaults'),
      agent.get(doing, TERMINATING_GATEWAYS),
      agent.get(doing, SERVICE_DUMP, { kind: 'terminating-gateway' }),
      agent.get(doing, CATALOG_SERVICES),
    ])
    return {
      Defaults: [...withoutNamesOf(defaults.value, own), ...own],
      Gateways,
      RegisteredGateways: [...new Set(instances.flatMap(({ Service }) => Service?.Service ?? []))].sort(),
      ServiceNames: Object.keys(services ?? {}),
      Policies,
      Problems: defaults.isFiltered
        ? ['the token lacks permission to read some service-defaults entries, which the output could overwrite']
        : [],
    }
  } catch (error) {
    const Problems = [`the command ${errorMessageOf(error)}`]
    return { Defaults: [], Gateways: [], RegisteredGateways: [], ServiceNames: [], Policies, Problems }
  }
}

/** Fetches traffic, config entries, Gateway API routes and Kubernetes Services. @throws REQUEST_FAILED */
export async function fetchIntentionSuggestInputs(
  agent: AgentApi,
  window: string,
  namespace = '',
): Promise<IntentionSuggestCommandInputs> {
  const Warnings: string[] = []
  const entries = async <T>(kind: string, schema: ApiResource<T>['kind']) => {
    const resource = { path: `/v1/config/${kind}`, kind: nonNullList(schema) }
    const { value, isFiltered } = await agent.getFiltered(`Error listing ${kind} entries`, resource)
    const effect =
      kind === 'service-intentions'
        ? 'applying the output may overwrite intentions that are hidden from the token'
        : 'the output may lack intentions for calls that those entries reroute'
    if (isFiltered) Warnings.push(`the token lacks permission to read some ${kind} entries, so ${effect}`)
    return value
  }
  const applied = async <K extends 'service-router' | 'service-splitter' | 'service-resolver'>(
    kind: K,
    schema: ApiResource<ConfigEntryOfKind<K> & Named>['kind'],
  ) => {
    const own = (await fetchOwnEntries(agent, kind)) as readonly (ConfigEntryOfKind<K> & Named)[]
    return [...withoutNamesOf(await entries(kind, schema), own), ...own]
  }
  const optional = (error: unknown) => {
    Warnings.push(errorMessageOf(error))
    return []
  }
  const Traffic = await fetchTrafficSummary(agent, { window })
  // Fetch the routes of every datacenter that responded, even if it has no current traffic, because the -include files
  // may contain calls from that datacenter.
  const responding = (Traffic.Datacenters ?? [])
    .filter(({ Status }) => ['ok', 'partial'].includes(Status))
    .map(({ Datacenter }) => Datacenter)
  const [replicated, Routers, Splitters, Resolvers, Services, Routes, Overrides] = await Promise.all([
    entries('service-intentions', ServiceIntentions),
    applied('service-router', ServiceRouter),
    applied('service-splitter', ServiceSplitter),
    applied('service-resolver', ServiceResolver),
    agent.get('failed to read the Kubernetes Services', KUBERNETES_SERVICES, ALL_CLUSTERS).catch(optional),
    Promise.all(responding.map((name) => fetchRoutes(agent, name).catch(optional))).then((each) => each.flat()),
    Promise.all(responding.map((name) => fetchOverrides(agent, name))).then((each) => each.flat()),
  ])
  const own = await fetchOwnEntries(agent, 'service-intentions')
  const written = own.length === 0 ? [] : await agent.get('Error listing the local intentions', WRITTEN_INTENTIONS)
  const writtenByName = new Map(written.map((entry) => [foldCase(entry.Name), entry]))
  const OwnIntentions = own.map((Applied) => ({
    Applied,
    Written: writtenByName.get(foldCase(Applied.Name)) ?? Applied,
  }))
  // In an invited cluster without a grant, the namespace's resources may be stored only there.
  const local =
    namespace === ''
      ? []
      : await agent.get('failed to read the local intentions', LOCAL_INTENTIONS, ALL_CLUSTERS).catch(optional)
  const { mergeLocalIntentions } = await import('#mesh')
  const byName = new Map(replicated.map((entry) => [foldCase(entry.Name), entry]))
  for (const entry of withoutNamesOf(local, own)) {
    const same = byName.get(foldCase(entry.Name))
    byName.set(foldCase(entry.Name), same ? mergeLocalIntentions(entry, [same], true).entry : entry)
  }
  const Intentions = [...byName.values()]
  const policies =
    namespace === ''
      ? []
      : await agent.get('failed to read the namespaces in audit mode', NAMESPACE_POLICIES, ALL_CLUSTERS).catch(optional)
  const Policies = policies.filter(({ Namespace }) => Namespace === namespace)
  return {
    Policies,
    Traffic,
    Intentions,
    OwnIntentions,
    Routers,
    Splitters,
    Resolvers,
    Routes,
    Services,
    Overrides,
    Egress: await fetchEgressInputs(agent),
    Warnings: Warnings.sort(),
  }
}

/** Reads the saved output of `hanse traffic -format=json`, with or without `-watch`. @throws FILE_UNREADABLE */
export function readSavedTrafficSummaries(path: string): readonly TrafficSummary[] {
  // The file may contain several JSON summaries. Only the start of a summary has "{" in the first column, so split
  // there.
  const texts = readTextFile(path)
    .trim()
    .split(/\n(?=\{)/)
  try {
    return texts.map((text) => {
      const summary = TrafficSummary.fromJson(JSON.parse(text), '', { unknownKeys: 'skip' })
      if (summary.EndMs === 0) throw new Error('EndMs is missing')
      return summary
    })
  } catch (error) {
    const reason = `it is not the output of "hanse traffic -format=json": ${errorMessageOf(error)}`
    throw cliError('FILE_UNREADABLE', { path, reason }, error)
  }
}
