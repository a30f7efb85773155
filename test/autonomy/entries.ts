/**
 * The config entries and calls of the test: their fields, how a seed draws them, and their form as custom resources.
 */
import type { Random } from '#base'

type Jwt = { readonly Providers: readonly { readonly Name: string }[] }

export interface Permission {
  readonly Action: string
  readonly HTTP: { readonly PathPrefix: string; readonly Methods?: readonly string[] }
  readonly JWT?: Jwt
}

export interface Source {
  readonly Name: string
  readonly Datacenter?: string
  readonly Action?: string
  readonly Description?: string
  readonly Permissions?: readonly Permission[]
}

/** The fields of all kinds, named as in `/v1/config`. */
export interface Entry {
  readonly Kind: string
  readonly Name: string
  readonly Sources?: readonly Source[]
  readonly JWT?: Jwt
  readonly Protocol?: string
  readonly Config?: { readonly protocol: string }
  readonly EnvoyExtensions?: readonly object[]
  readonly Expose?: object
  readonly Subsets?: Readonly<Record<string, { readonly Filter: string }>>
  readonly DefaultSubset?: string
  readonly Redirect?: { readonly Service?: string; readonly Datacenter?: string }
  readonly Splits?: readonly { readonly Weight: number; readonly Service?: string; readonly ServiceSubset?: string }[]
  /** Of a manifest: whether it has the annotation `hanse/scope: cluster`. */
  readonly isClusterScoped?: boolean
  /** Of the federation's entry: the cluster that published it. */
  readonly owner?: string
  /** Of the federation's entry: whether other clusters keep it alive. */
  readonly hasCopies?: boolean
}

/** A block, as `/v1/connect/intentions/blocks` lists it. */
export interface Block {
  readonly SourceName: string
  readonly SourceDatacenter?: string
  readonly DestinationName: string
  readonly Local?: boolean
}

export interface Call {
  readonly source: string
  readonly datacenter: string
  readonly destination: string
  readonly method: string
  readonly path: string
  readonly hasToken: boolean
}

/**
 * The servers accept any mix of the drawn versions: `api` and `next` always speak HTTP, and `db` has nothing that needs a
 * protocol. The resources of `shop` depend on each other, and come and go together.
 */
export const [API, NEXT, DB, SHOP] = ['team_api', 'team_next', 'team_db', 'team_shop']
/** For each wildcard, a service that has no intentions of its own. */
export const WITNESSES: Readonly<Record<string, string>> = { 'team_*': NEXT, '*': 'ops_log' }
export const SERVICES = [API, DB, SHOP, ...Object.values(WITNESSES)]
export const RELEASE_NAMESPACE = 'hanse'

const JWT: Jwt = { Providers: [{ Name: 'login' }] }
const EXPOSED = { Paths: [{ Path: '/metrics', LocalPathPort: 8080, ListenerPort: 21_500, Protocol: 'http' }] }

/** The entries that the primary's operator writes first. */
export const BASELINE = [
  { Kind: 'jwt-provider', Name: 'login', JSONWebKeySet: { Local: { Filename: '/etc/login.jwks' } } },
  ...[API, NEXT].map((Name) => ({ Kind: 'service-defaults', Name, Protocol: 'http' })),
  // The calls that check a repair must not depend on the drawn proxy defaults.
  { Kind: 'service-defaults', Name: 'web', Protocol: 'tcp' },
]

export const callsTo = (destination: string): readonly Call[] =>
  ['team_web', 'team_job', 'team_other', 'ops_cron'].flatMap((source) =>
    ['dc1', 'dc2'].flatMap((datacenter) =>
      ['GET /', 'GET /admin', 'POST /admin', 'GET /admin/health', 'POST /orders'].flatMap((request) => {
        const [method = '', path = ''] = request.split(' ')
        return [false, true].map((hasToken) => ({ source, datacenter, destination, method, path, hasToken }))
      }),
    ),
  )

export const keyOf = ({ Kind, Name }: Pick<Entry, 'Kind' | 'Name'>): string => `${Kind}/${Name}`
export const blockKeyOf = ({ SourceName, SourceDatacenter, DestinationName, Local }: Block): string =>
  `${SourceName}${SourceDatacenter ? ` of ${SourceDatacenter}` : ''} => ${DestinationName}${Local ? ' (local)' : ''}`
export const pick = <T>(random: Random, items: readonly T[]): T => items[random.int(items.length)]!
export const oneIn = (random: Random, n: number) => random.int(n) === 0
const oneToThree = <T>(random: Random, draw: () => T): T[] => Array.from({ length: 1 + random.int(3) }, draw)

export function drawIntentions(random: Random, Name: string): Entry {
  const isHttp = Name === API || Name === SHOP
  const drawAction = () => (oneIn(random, 3) ? 'deny' : 'allow')
  const drawPermission = (): Permission => {
    const Action = drawAction()
    const PathPrefix = pick(random, ['/', '/admin', '/admin/health', '/orders'])
    const HTTP = { PathPrefix, ...(oneIn(random, 4) && { Methods: ['GET'] }) }
    return { Action, HTTP, ...(Action === 'allow' && oneIn(random, 6) && { JWT }) }
  }
  const sources = oneToThree(random, () => ({
    Name: pick(random, ['team_web', 'team_web', 'team_job', 'ops_cron', 'team_*', '*']),
    ...(oneIn(random, 6) && { Datacenter: 'dc2' }),
    ...(isHttp && oneIn(random, 2) ? { Permissions: oneToThree(random, drawPermission) } : { Action: drawAction() }),
  }))
  const Sources = [...new Map(sources.map((each) => [`${each.Name} ${each.Datacenter}`, each])).values()]
  return { Kind: 'service-intentions', Name, Sources, ...(Name !== DB && oneIn(random, 6) && { JWT }) }
}

function drawDefaults(random: Random, Name: string): Entry {
  const Protocol = Name === DB ? pick(random, ['tcp', 'http', 'http2', undefined]) : 'http'
  const Script = `function envoy_on_request(request) request:headers():add("guard", "${random.int(2)}") end`
  const guard = {
    Name: 'builtin/lua',
    Required: true,
    Arguments: { ProxyType: 'connect-proxy', Listener: 'inbound', Script },
  }
  return {
    Kind: 'service-defaults',
    Name,
    ...(Protocol && { Protocol }),
    ...(Protocol?.startsWith('http') && oneIn(random, 2) && { EnvoyExtensions: [guard] }),
    ...(oneIn(random, 3) && { Expose: EXPOSED }),
  }
}

const subsetOf = (version: string) => ({ Filter: `Service.Meta.version == "${version}"` })
const drawSubsets = (random: Random, names: readonly string[]) =>
  Object.fromEntries(names.map((name) => [name, subsetOf(`${name}.${random.int(2)}`)]))

function drawResolver(random: Random, Name: string): Entry {
  const subsets = pick(random, [['v1'], ['v2'], ['v1', 'v2']])
  const versions = [
    { Subsets: drawSubsets(random, subsets), DefaultSubset: pick(random, subsets) },
    { Subsets: drawSubsets(random, subsets) },
    { Redirect: { Datacenter: pick(random, ['dc1', 'dc2']) } },
    ...(Name === API ? [{ Redirect: { Service: NEXT } }] : []),
  ]
  return { Kind: 'service-resolver', Name, ...pick(random, versions) }
}

function drawSplitter(random: Random, Name: string, first: object, second: object): Entry {
  const Weight = pick(random, [10, 30, 80])
  return {
    Kind: 'service-splitter',
    Name,
    Splits: [
      { Weight, ...first },
      { Weight: 100 - Weight, ...second },
    ],
  }
}

/** The manifests that one step applies or deletes together, by a name for the group. */
export const GROUPS: Readonly<Record<string, (random: Random) => readonly Entry[]>> = {
  'api intentions': (random) => [drawIntentions(random, API)],
  'db intentions': (random) => [drawIntentions(random, DB)],
  'namespace intentions': (random) => [drawIntentions(random, 'team_*')],
  'mesh intentions': (random) => [drawIntentions(random, '*')],
  'api defaults': (random) => [drawDefaults(random, API)],
  'db defaults': (random) => [drawDefaults(random, DB)],
  'proxy defaults': (random) => [
    { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: pick(random, ['tcp', 'http', 'http2']) } },
  ],
  'api resolver': (random) => [drawResolver(random, API)],
  'db resolver': (random) => [drawResolver(random, DB)],
  'api splitter': (random) => [drawSplitter(random, API, {}, { Service: NEXT })],
  // The defaults and the resolver have one version. Otherwise the primary could keep a deleted one for another cluster's splitter.
  shop: (random) => [
    { Kind: 'service-defaults', Name: SHOP, Protocol: 'http' },
    { Kind: 'service-resolver', Name: SHOP, Subsets: { v1: subsetOf('v1'), v2: subsetOf('v2') } },
    drawSplitter(random, SHOP, { ServiceSubset: 'v1' }, { ServiceSubset: 'v2' }),
    drawIntentions(random, SHOP),
  ],
}

/** The fields that the test sets, at any depth. */
const FIELDS =
  `Kind Name Sources Datacenter Action Permissions HTTP PathPrefix Methods JWT Providers Protocol Config protocol
  EnvoyExtensions Required Arguments Script Expose Paths Path Subsets v1 v2 Filter DefaultSubset Redirect Service Splits Weight
  ServiceSubset Description`.split(/\s+/)

const isEmpty = (value: unknown) => !value || (typeof value === 'object' && Object.keys(value).length === 0)

/** Reduces a value to the test's fields, in a fixed order and without empty ones. */
export function essentials<T>(value: T): T {
  if (Array.isArray(value)) return value.map(essentials) as T
  if (typeof value !== 'object' || value === null) return value
  const fields = FIELDS.map((field) => [field, essentials(Object(value)[field])] as const)
  return Object.fromEntries(fields.filter(([, each]) => !isEmpty(each))) as T
}

/** Returns a text that is equal for entries with the same content. The servers reorder sources. */
export function contentOf(entry: Entry | undefined): string {
  const Sources = entry?.Sources?.toSorted((a, b) =>
    `${a.Name} ${a.Datacenter}`.localeCompare(`${b.Name} ${b.Datacenter}`),
  )
  return JSON.stringify(essentials({ ...entry, Sources }))
}

function referenceTo(qualified: string) {
  const [namespace = '', name = '*'] = qualified.split('_')
  return { namespace, name }
}

/** Renames fields as a custom resource has them. The arguments of an extension keep their names. */
function camelCased(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(camelCased)
  if (typeof value !== 'object' || value === null) return value
  const fields = Object.entries(value).map(([key, each]) => [
    key.replace(/^[A-Z]+/, (start) => start.toLowerCase()),
    key === 'Service' ? referenceTo(each).name : key === 'Arguments' ? each : camelCased(each),
  ])
  return Object.fromEntries(fields)
}

/** Returns the custom resource of a manifest. */
export function resourceOf({ Kind, Name, Sources, isClusterScoped, ...fields }: Entry) {
  const { namespace, name } = referenceTo(Name)
  const sources = Sources?.map(({ Name, ...rest }) => ({ ...referenceTo(Name), ...Object(camelCased(rest)) }))
  return {
    metadata: {
      name: Kind === 'proxy-defaults' ? Name : name.replace('*', 'all'),
      namespace: namespace === 'team' ? namespace : RELEASE_NAMESPACE,
      annotations: { ...(isClusterScoped && { 'hanse/scope': 'cluster' }) },
    },
    spec: { ...Object(camelCased(fields)), ...(sources && { destination: { namespace, name }, sources }) },
  }
}
