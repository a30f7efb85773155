/**
 * Writes every kind of stored object through the HTTP API of any release, and reads all of it back. Peerings need
 * two servers, and are in peerings.test.ts.
 */
import { generateKeyPairSync } from 'node:crypto'
import { systemClock, systemRandom } from '#base'
import type { HttpClient } from '#client'
import { createCertificate, createCertificateAuthority } from '#codec'
import { CLUSTER_PATHS, fillCluster } from './cluster-data.ts'
import { ENFORCEMENT_PATHS, fillEnforcement } from './enforcement-data.ts'
import { fillMesh, fillOverlay, MESH_PATHS, OVERLAY_PATHS } from './mesh-data.ts'
import { type Release, SINCE_0_3, SINCE_0_5, SINCE_0_6, supportsEnvoy } from './released.ts'

type Write = readonly [method: string, path: string, body: unknown]

const ID = (digit: string) => `${digit.repeat(8)}-aaaa-4aaa-8aaa-${digit.repeat(12)}`
const SESSION_CHECKS = ['serfHealth']

/** Names that end in a Greek sigma, whose lower-case form depends on its position in the word. */
const GREEK = 'Νίκος'
const GREEK_SERVICE = 'λόγος'

function configEntries(): object[] {
  const dependencies = { clock: systemClock, random: systemRandom }
  const ca = createCertificateAuthority({ days: 3650, domain: 'consul' }, dependencies)
  const names = { commonName: 'shop.example.com', dnsNames: ['shop.example.com'], ipAddresses: [], uris: [] }
  const own = createCertificate({ ca, ...names, days: 3650, serverAuth: true, clientAuth: false }, dependencies)
  const keys = Buffer.from(JSON.stringify({ keys: [{ kty: 'oct', alg: 'HS256', k: 'c2VjcmV0' }] })).toString('base64')
  return [
    { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http', nested: { a: [1, 'two', true] } } },
    { Kind: 'mesh', TransparentProxy: { MeshDestinationsOnly: true } },
    { Kind: 'service-defaults', Name: 'web', Protocol: 'http', MeshGateway: { Mode: 'local' } },
    { Kind: 'service-defaults', Name: GREEK_SERVICE, Protocol: 'http' },
    { Kind: 'service-defaults', Name: 'db', Protocol: 'tcp' },
    {
      Kind: 'service-resolver',
      Name: 'web',
      DefaultSubset: 'v1',
      Subsets: { v1: { Filter: 'Service.Meta.version == v1' }, v2: { Filter: 'Service.Meta.version == v2' } },
      ConnectTimeout: '15s',
    },
    {
      Kind: 'service-splitter',
      Name: 'web',
      Splits: [
        { Weight: 90, ServiceSubset: 'v1' },
        { Weight: 10, ServiceSubset: 'v2' },
      ],
    },
    {
      Kind: 'service-router',
      Name: 'web',
      Routes: [{ Match: { HTTP: { PathPrefix: '/v2' } }, Destination: { ServiceSubset: 'v2', RequestTimeout: '30s' } }],
    },
    { Kind: 'service-intentions', Name: 'db', Sources: [{ Name: 'web', Action: 'allow' }] },
    { Kind: 'service-intentions', Name: GREEK_SERVICE, Sources: [{ Name: '*', Action: 'deny' }] },
    {
      Kind: 'ingress-gateway',
      Name: 'ingress',
      Listeners: [{ Port: 9000, Protocol: 'tcp', Services: [{ Name: 'db' }] }],
    },
    { Kind: 'terminating-gateway', Name: 'legacy', Services: [{ Name: 'mainframe' }] },
    { Kind: 'exported-services', Name: 'default', Services: [{ Name: 'web', Consumers: [{ Peer: 'other' }] }] },
    { Kind: 'inline-certificate', Name: 'shop', Certificate: own.certPem, PrivateKey: own.keyPem },
    { Kind: 'file-system-certificate', Name: 'files', Certificate: '/etc/shop.pem', PrivateKey: '/etc/shop.key' },
    { Kind: 'api-gateway', Name: 'api', Listeners: [{ Name: 'tcp', Port: 8443, Protocol: 'tcp' }] },
    { Kind: 'tcp-route', Name: 'to-db', Parents: [{ Kind: 'api-gateway', Name: 'api' }], Services: [{ Name: 'db' }] },
    {
      Kind: 'http-route',
      Name: 'to-web',
      Parents: [{ Kind: 'api-gateway', Name: 'api' }],
      Rules: [{ Services: [{ Name: 'web' }] }],
    },
    {
      Kind: 'jwt-provider',
      Name: 'okta',
      Issuer: 'https://okta.example.com',
      JSONWebKeySet: { Local: { JWKS: keys } },
    },
  ]
}

const KINDS = configEntries().map((entry) => Reflect.get(entry, 'Kind'))

const node = (name: string, service: string, address: string) => ({
  Node: name,
  Address: address,
  TaggedAddresses: { wan: '203.0.113.7' },
  NodeMeta: { rack: '7' },
  Service: {
    ID: `${service}-1`,
    Service: service,
    Port: 8080,
    Tags: ['primary', 'v1'],
    Meta: { version: 'v1' },
    Weights: { Passing: 3, Warning: 1 },
  },
  Checks: [
    { Node: name, CheckID: 'serfHealth', Name: 'Serf Health Status', Status: 'passing' },
    {
      Node: name,
      CheckID: `${service}-http`,
      Name: 'HTTP',
      Status: 'warning',
      Output: 'slow',
      ServiceID: `${service}-1`,
    },
  ],
})

function writes(release: Release): Write[] {
  const { publicKey } = generateKeyPairSync('rsa', { modulusLength: 2048 })
  const pem = publicKey.export({ type: 'spki', format: 'pem' })
  const jwt = { JWTValidationPubKeys: [pem], BoundIssuer: 'ci', ClaimMappings: { sub: 'who' } }
  return [
    ...configEntries().map((entry): Write => ['PUT', '/v1/config', entry]),
    ['PUT', '/v1/kv/config/web?flags=42', 'plain text'],
    ['PUT', '/v1/kv/config/%CF%82', 'a key is taken as it is'],
    ['PUT', '/v1/kv/config/empty', ''],
    ['PUT', '/v1/catalog/register', node('n1', 'web', '10.0.0.1')],
    ['PUT', '/v1/catalog/register', node(GREEK, GREEK_SERVICE, '10.0.0.2')],
    ['PUT', '/v1/catalog/register', node('ΌΛΟΣ', 'db', '10.0.0.3')],
    [
      'PUT',
      '/v1/agent/service/register',
      {
        Name: 'local',
        ID: 'local-1',
        Port: 7000,
        Check: { TTL: '24h', Status: 'passing' },
        Connect: {
          SidecarService: { Port: 21000, Proxy: { Upstreams: [{ DestinationName: 'db', LocalBindPort: 5000 }] } },
        },
      },
    ],
    ['PUT', '/v1/agent/check/register', { Name: 'disk', TTL: '24h', Status: 'passing' }],
    [
      'PUT',
      '/v1/coordinate/update',
      {
        Node: 'n1',
        Coord: { Vec: [0.1, 0.2, 0.3, 0.4, 0.5, 0.6, 0.7, 0.8], Error: 1.5, Adjustment: 0, Height: 0.0001 },
      },
    ],
    ['PUT', '/v1/acl/policy', { Name: 'reader', Description: 'reads', Rules: 'key_prefix "" { policy = "read" }' }],
    [
      'PUT',
      '/v1/acl/role',
      { Name: 'readers', Policies: [{ Name: 'reader' }], ServiceIdentities: [{ ServiceName: 'web' }] },
    ],
    [
      'PUT',
      '/v1/acl/token',
      { AccessorID: ID('a'), SecretID: ID('b'), Description: 'of a reader', Roles: [{ Name: 'readers' }] },
    ],
    [
      'PUT',
      '/v1/acl/token',
      { AccessorID: ID('c'), SecretID: ID('d'), NodeIdentities: [{ NodeName: 'n1', Datacenter: 'dc1' }] },
    ],
    ['PUT', '/v1/acl/auth-method', { Name: 'ci', Type: 'jwt', MaxTokenTTL: '1h', Config: jwt }],
    [
      'PUT',
      '/v1/acl/binding-rule',
      { AuthMethod: 'ci', BindType: 'service', BindName: 'web', Selector: 'value.who == "x"' },
    ],
    ['PUT', '/v1/connect/intentions/exact?source=db&destination=web', { Action: 'deny', Description: 'by hand' }],
    [
      'PUT',
      '/v1/operator/autopilot/configuration',
      {
        CleanupDeadServers: false,
        LastContactThreshold: '300ms',
        MaxTrailingLogs: 300,
        ServerStabilizationTime: '12s',
      },
    ],
    ...(release === '77d8d88' ? [] : writesOfLaterReleases()),
  ]
}

/** Objects that are supported since dcb3d7b. */
function writesOfLaterReleases(): Write[] {
  return [
    [
      'POST',
      '/v1/query',
      { Name: 'web-q', Service: { Service: 'web', Failover: { NearestN: 2 } }, DNS: { TTL: '10s' } },
    ],
    [
      'POST',
      '/v1/query',
      // biome-ignore lint/suspicious/noTemplateCurlyInString: a variable of prepared queries
      { Name: '', Template: { Type: 'name_prefix_match' }, Service: { Service: 'tpl-${name.suffix}' } },
    ],
    ['PUT', '/v1/config', { Kind: 'service-resolver', Name: 'slow', ConnectTimeout: '8760h' }],
  ]
}

/** Writes every kind of object that the release supports, including a locked key. */
export async function fill(client: HttpClient, release: Release): Promise<void> {
  for (const [method, path, body] of writes(release)) {
    const { status, body: answer } = await client.request(method, path, { body })
    if (status !== 200) throw new Error(`${release}: ${method} ${path} ${JSON.stringify(body)}: ${status} ${answer}`)
  }
  if (supportsEnvoy(release)) await fillMesh(client)
  if (SINCE_0_3.includes(release)) await fillOverlay(client)
  if (SINCE_0_5.includes(release)) await fillCluster(client)
  if (SINCE_0_6.includes(release)) await fillEnforcement(client)
  const session = { Name: 'lock', Node: 'n1', NodeChecks: SESSION_CHECKS, Behavior: 'release', LockDelay: '1s' }
  const { ID: id } = Object(await client.json('PUT', '/v1/session/create', { body: session }))
  await client.json('PUT', `/v1/kv/locks/leader?acquire=${id}`, { body: 'n1' })
}

const LISTS = [
  '/v1/kv/?recurse',
  '/v1/catalog/nodes',
  '/v1/catalog/services',
  '/v1/health/state/any',
  '/v1/session/list',
  '/v1/connect/intentions',
  '/v1/connect/ca/roots',
  '/v1/connect/ca/configuration',
  '/v1/coordinate/nodes',
  '/v1/operator/autopilot/configuration',
  '/v1/agent/services',
  '/v1/agent/checks',
  '/v1/acl/binding-rules',
  '/v1/query',
  ...[...new Set(KINDS)].map((kind) => `/v1/config/${kind}`),
]
/** Lists that omit fields, each with the path and the ID field for reading a complete item. */
const IN_DETAIL = {
  '/v1/acl/policies': ['/v1/acl/policy/', 'ID'],
  '/v1/acl/roles': ['/v1/acl/role/', 'ID'],
  '/v1/acl/tokens': ['/v1/acl/token/', 'AccessorID'],
  '/v1/acl/auth-methods': ['/v1/acl/auth-method/', 'Name'],
} as const

/** Reads all the data written for `release`, keyed by API path. Paths that the server does not support are omitted. */
export async function shown(client: HttpClient, release: Release): Promise<Map<string, unknown>> {
  const answers = new Map<string, unknown>()
  const ask = async (path: string) => {
    const { status, body } = await client.request('GET', path)
    if (status === 200) answers.set(path, JSON.parse(body.toString()))
  }
  for (const path of LISTS) await ask(path)
  const required = [
    ...(supportsEnvoy(release) ? MESH_PATHS : []),
    ...(SINCE_0_3.includes(release) ? OVERLAY_PATHS : []),
    ...(SINCE_0_5.includes(release) ? CLUSTER_PATHS : []),
    ...(SINCE_0_6.includes(release) ? ENFORCEMENT_PATHS : []),
  ]
  for (const path of required) answers.set(path, await client.json('GET', path))
  for (const name of Object.keys(Object(answers.get('/v1/catalog/services')))) {
    await ask(`/v1/health/service/${encodeURIComponent(name)}`)
  }
  for (const [path, [one, field]] of Object.entries(IN_DETAIL)) {
    for (const item of Object(await client.json('GET', path))) await ask(one + encodeURIComponent(item[field]))
  }
  return answers
}
