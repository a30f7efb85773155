/**
 * Test fixture: writes config entries to a datacenter with a proxy of each kind, and counts what they cost.
 */
import { errorMessageOf, HanseError, systemClock } from '#base'
import * as codec from '#codec'
import { catalog, configEntry } from '#endpoints'
import {
  decodeEntryJson,
  normalizeAndHashEntry,
  type ParsedExtension,
  type ProxyConfig,
  proxyConfigToJson,
} from '#mesh'
import { StoredRoots } from '#state'
import type { Subject } from '../../codec/testing/growth-fixture.ts'
import { countScans } from '../../codec/testing/scan-count-fixture.ts'
import { type Federation, federation } from '../../endpoints/testing/datacenters-fixture.ts'
import { proxyWatcherFor, watchOptions } from '../../proxy-watch/testing/watcher-fixture.ts'
import type { ProxyResources } from '../resources/kinds.ts'
import { ENTRY_EXAMPLES, EXTENSION_EXAMPLES } from './entry-examples-fixture.ts'
import { encodedSizeOf, renderForNewestEnvoy } from './rendered-size-fixture.ts'
import { agentRegistration } from './scenario-fixture.ts'

type Kind = codec.ConfigEntryKind
/** Entries without their `Kind`, by kind, in the order of their writes. */
type Input = Readonly<Record<string, object>>

const sidecar = (DestinationServiceName: string, DestinationName: string) => ({
  Kind: 'connect-proxy',
  Proxy: { DestinationServiceName, LocalServicePort: 80, Upstreams: [{ DestinationName, LocalBindPort: 9_000 }] },
})
const PROXIES = {
  callee: sidecar('web', 'u0'),
  caller: sidecar('caller', 'web'),
  'mesh-gateway': { Kind: 'mesh-gateway' },
  'ingress-gateway': { Kind: 'ingress-gateway' },
  'terminating-gateway': { Kind: 'terminating-gateway' },
  'api-gateway': { Kind: 'api-gateway' },
}
type Proxy = keyof typeof PROXIES

const ALL_PROXIES = Object.keys(PROXIES) as Proxy[]
const CALLERS: readonly Proxy[] = ['caller', 'mesh-gateway', 'ingress-gateway', 'api-gateway']
/** The proxies that render a kind, unless all do. */
const RENDERED_BY: Partial<Record<Kind, readonly Proxy[]>> = {
  'service-defaults': ['callee', 'caller', 'terminating-gateway', 'api-gateway'],
  'service-router': ['caller', 'ingress-gateway'],
  'service-splitter': ['caller', 'ingress-gateway', 'api-gateway'],
  'service-resolver': [...CALLERS, 'terminating-gateway'],
  'service-intentions': ['callee', 'terminating-gateway'],
  'jwt-provider': ['callee'],
  'exported-services': ['mesh-gateway'],
  'ingress-gateway': ['ingress-gateway'],
  'terminating-gateway': ['terminating-gateway', 'mesh-gateway'],
  ...Object.fromEntries(
    [
      'api-gateway',
      'bound-api-gateway',
      'http-route',
      'tcp-route',
      'inline-certificate',
      'file-system-certificate',
    ].map((kind) => [kind, ['api-gateway']]),
  ),
}

const Services = [{ Name: 'web' }]
/** The entries that lead every proxy to the service `web`. */
const CONTEXT: Input = {
  'proxy-defaults': ENTRY_EXAMPLES['proxy-defaults'][0]!,
  'jwt-provider': { Name: 'issuer', JSONWebKeySet: { Local: { Filename: '/keys' } } },
  'inline-certificate': ENTRY_EXAMPLES['inline-certificate'][0]!,
  'ingress-gateway': { Name: 'ingress-gateway', Listeners: [{ Port: 80, Protocol: 'http', Services }] },
  'terminating-gateway': { Name: 'terminating-gateway', Services },
  'api-gateway': { Name: 'api-gateway', Listeners: [{ Name: 'l0', Port: 80, Protocol: 'http' }] },
  'http-route': { Name: 'route', Parents: [{ Name: 'api-gateway' }], Rules: [{ Services }] },
}

/** Entries whose dimensions are derived together. */
export interface EntrySubject extends Omit<Subject, 'problemOf' | 'seed'> {
  readonly name: string
  readonly kinds: readonly Kind[]
}

const ofKinds = (...kinds: Kind[]): EntrySubject => ({
  name: kinds.join(' and '),
  kinds,
  schema: codec.struct('Entries', Object.fromEntries(kinds.map((kind) => [kind, codec.CONFIG_ENTRY_SCHEMAS[kind]]))),
  examples: kinds.flatMap((kind) =>
    ENTRY_EXAMPLES[kind].map((example) => ({
      ...Object.fromEntries(kinds.map((other) => [other, ENTRY_EXAMPLES[other][0]])),
      [kind]: example,
    })),
  ),
  complete: (input) => withReferences(input as Input),
})

type Rows = Record<string, unknown>[]

/** Defines the subsets that a resolver's failover names, and makes the entries that are written together use each other. */
function withReferences(input: Input): Input {
  const entries = input as Partial<Record<Kind, Record<string, unknown>>>
  const rowsOf = (kind: Kind, field: string) => (entries[kind]?.[field] ?? []) as Rows
  const resolver = entries['service-resolver']
  if (resolver) {
    const splits = rowsOf('service-splitter', 'Splits')
    const routes = rowsOf('service-router', 'Routes')
    for (const route of routes) route['Destination'] ??= {}
    const users = [...splits, ...routes.map((route) => route['Destination'] as object)]
    for (const [at, user] of users.entries()) Object.assign(user, { Service: 'web', ServiceSubset: `v${at}` })
    const named = [...Object.keys(resolver['Failover'] ?? {}), ...users.map((_, at) => `v${at}`)]
    const missing = named.filter((name) => name !== '*').map((name) => [name, {}])
    resolver['Subsets'] = { ...Object.fromEntries(missing), ...(resolver['Subsets'] as object) }
  }
  if (entries['service-router'] || entries['service-splitter']) {
    for (const parent of [...rowsOf('ingress-gateway', 'Listeners'), ...rowsOf('http-route', 'Rules')])
      Object.assign((parent['Services'] as Rows | undefined)?.[0] ?? {}, { Name: 'web' })
  }
  return input
}

const EXTENSION_ARGUMENTS = {
  'builtin/aws/lambda': codec.LambdaArguments,
  'builtin/ext-authz': codec.ExtAuthzArguments,
  'builtin/http/localratelimit': codec.LocalRateLimitArguments,
  'builtin/lua': codec.LuaArguments,
  'builtin/otel-access-logging': codec.OtelAccessLoggingArguments,
  'builtin/property-override': codec.PropertyOverrideArguments,
  'builtin/wasm': codec.WasmArguments,
} satisfies Record<ParsedExtension['name'], unknown>

const ofExtension = (Name: string, Arguments: codec.Kind<unknown>): EntrySubject => ({
  name: Name,
  kinds: ['service-defaults'],
  schema: codec.struct('Extension', { [Name]: Arguments }),
  examples: (EXTENSION_EXAMPLES[Name] ?? []).map((example) => ({ [Name]: example })),
  complete: (input) => ({
    'service-defaults': { Name: 'web', Protocol: 'http', EnvoyExtensions: [{ Name, Arguments: input[Name] }] },
  }),
})

/** Each kind, and the arguments of each built-in extension. */
export const SINGLE_SUBJECTS: readonly EntrySubject[] = [
  ...codec.CONFIG_ENTRY_KINDS.map((kind) => ofKinds(kind)),
  ...Object.entries(EXTENSION_ARGUMENTS).map(([name, schema]) => ofExtension(name, schema)),
]

/** Kinds that are rendered into each other. */
export const COMBINED_SUBJECTS: readonly EntrySubject[] = [
  ofKinds('service-splitter', 'service-router'),
  ofKinds('service-resolver', 'service-router'),
  ofKinds('service-resolver', 'service-splitter'),
  ofKinds('service-router', 'ingress-gateway'),
  ofKinds('service-splitter', 'http-route'),
  ofKinds('api-gateway', 'http-route'),
]

const entriesOf = (input: unknown) =>
  Object.entries(input as Input).map(([Kind, entry]) => decodeEntryJson(JSON.stringify({ Kind, ...entry })))
const requestOf = (Entry: codec.ConfigEntry, Op = 'upsert') => ({
  ...codec.ConfigEntryRequest.zero(),
  Datacenter: 'dc1',
  Kind: Entry.Kind,
  Op,
  Entry,
})

/** A datacenter for the inputs of one subject. */
export class EntryWorld implements AsyncDisposable {
  readonly #datacenters: Federation
  readonly #proxies: readonly Proxy[]
  /** What the last input wrote, and what each of its entries replaced. */
  #written: { entry: codec.ConfigEntry; replaced: codec.ConfigEntry | undefined }[] = []

  #isWarm = false

  private constructor(datacenters: Federation, kinds: readonly Kind[]) {
    this.#datacenters = datacenters
    this.#proxies = ALL_PROXIES.filter((proxy) => kinds.every((kind) => RENDERED_BY[kind]?.includes(proxy) ?? true))
  }

  static async open({ kinds }: Pick<EntrySubject, 'kinds'>): Promise<EntryWorld> {
    const world = new EntryWorld(await federation(['dc1'], { acl: { intentionPolicy: 'deny' } }), kinds)
    const { state, endpoints } = world.#dc1
    await state.write((tx) => tx.putCaRoots(StoredRoots.of({ ClusterID: '00000000-0000-0000-0000-000000000000' })))
    for (const [Name, proxy] of [['web', {}] as const, ...Object.entries(PROXIES)])
      await endpoints.call(catalog.register, {
        ...agentRegistration({ Name, Port: 21_000, ...proxy }),
        Datacenter: 'dc1',
      })
    const JWT = { Providers: [{ Name: 'issuer' }] }
    const guarded = { 'service-intentions': { Name: 'web', Sources: [{ Name: 'caller', Action: 'allow' }], JWT } }
    const subsets = !kinds.includes('service-defaults') && { 'service-resolver': { Name: 'web', Subsets: { v0: {} } } }
    for (const entry of entriesOf({ ...CONTEXT, ...subsets, ...(kinds.includes('jwt-provider') && guarded) }))
      await endpoints.call(configEntry.apply, requestOf(entry))
    return world
  }

  get #dc1() {
    return this.#datacenters.of('dc1')
  }

  async #undo(): Promise<void> {
    for (const { entry, replaced } of this.#written.splice(0).reverse()) {
      await this.#dc1.state.write((tx) =>
        replaced ? tx.putConfigEntry(replaced) : tx.deleteConfigEntry(entry.Kind, codec.configEntryName(entry)),
      )
    }
  }

  async #write(input: unknown): Promise<void> {
    const { state, endpoints } = this.#dc1
    for (const entry of entriesOf(input)) {
      const replaced = state.read((tx) => tx.federationEntries.get(entry.Kind, codec.configEntryName(entry))).value
      await endpoints.call(configEntry.apply, requestOf(entry))
      this.#written.push({ entry, replaced })
    }
  }

  /** Writes an input in place of the last one, and returns why it was rejected. */
  readonly problemOf = async (input: unknown): Promise<string | undefined> => {
    await this.#undo()
    try {
      await this.#write(input)
      return undefined
    } catch (error) {
      if (error instanceof HanseError) return errorMessageOf(error)
      throw error
    }
  }

  /** Stores an input without validation, as replication and a restore do. */
  async store(input: Input): Promise<void> {
    for (const entry of entriesOf(input))
      await this.#dc1.state.write((tx) => tx.putConfigEntry(normalizeAndHashEntry(entry)))
  }

  /** Returns a proxy's config and its resources. */
  async render(id: Proxy): Promise<{ proxyConfig: ProxyConfig; resources: ProxyResources }> {
    const { proxies } = proxyWatcherFor(this.#dc1, systemClock, false)
    try {
      const { proxyConfig } = await proxies.get({ id }, watchOptions())
      return { proxyConfig, resources: renderForNewestEnvoy(proxyConfig) }
    } finally {
      proxies.close()
    }
  }

  /** Decodes the entries that were written last as each of their readers does. Throws if one cannot. */
  read(): void {
    const passOn = <T>(schema: codec.Kind<T>, value: T, limits?: typeof codec.MSGPACK_REQUEST_LIMITS) =>
      codec.decode(schema, codec.encode(schema, value), limits)
    for (const written of this.#written) {
      const entry = normalizeAndHashEntry(written.entry)
      // The store and snapshots; a write through a client agent or a secondary; a client agent's reads; replication.
      codec.decodeConfigEntry(entry.Kind, codec.encodeConfigEntry(entry))
      passOn(codec.ConfigEntryRequest, requestOf(entry), codec.MSGPACK_REQUEST_LIMITS)
      passOn(codec.IndexedConfigEntries, { ...codec.IndexedConfigEntries.zero(), Kind: entry.Kind, Entries: [entry] })
      passOn(codec.IndexedGenericConfigEntries, { ...codec.IndexedGenericConfigEntries.zero(), Entries: [entry] })
      // The controller and the CLI.
      decodeEntryJson(JSON.stringify(codec.configEntryToJson(entry)))
    }
  }

  /** Does the work that is done only once, so that `costOf()` does not count it. */
  async warmUp(input: unknown): Promise<void> {
    if (!this.#isWarm) await this.costOf(input)
    this.#isWarm = true
  }

  /** Writes an input in place of the last one, and returns its costs: the bytes of each output, and the scanned items. */
  async costOf(input: unknown): Promise<Record<string, number>> {
    await this.#undo()
    const { state } = this.#dc1
    const cost: Record<string, number> = {}
    cost['work of the write'] = await countScans(() => this.#write(input))
    this.read()
    const stored = state.read((tx) => tx.federationEntries.all()).value
    cost['stored'] = stored.reduce((sum, entry) => sum + codec.encodeConfigEntry(entry).length, 0)
    for (const id of this.#proxies) {
      cost[`work for ${id}`] = await countScans(async () => {
        const { proxyConfig, resources } = await this.render(id)
        let bytes = 0
        bytes += encodedSizeOf(resources)
        cost[`xDS of ${id}`] = bytes
        cost[`JSON of ${id}`] = JSON.stringify(proxyConfigToJson(proxyConfig)).length
      })
    }
    return cost
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#datacenters.close()
  }
}
