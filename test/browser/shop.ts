/**
 * Example data for the UI: a shop in two datacenters, registered by Kubernetes and manually, with some failing checks.
 */
import type { HttpClient } from '#client'

/** A service with its instances and the upstreams of their sidecars. */
interface Example {
  readonly dc?: string
  readonly name: string
  /** Each node runs one instance. */
  readonly nodes: readonly string[]
  readonly port: number
  readonly tags?: readonly string[]
  /** Whether the service is registered manually instead of by Kubernetes. */
  readonly byHand?: boolean
  /** Upstreams. If undefined, the service has no sidecar and is not in the mesh. */
  readonly calls?: readonly { readonly name: string; readonly dc?: string }[]
  /** Check result of the first instance, if it is not passing. */
  readonly wrong?: { readonly Status: string; readonly Output: string }
}

const NODES: Readonly<Record<string, string>> = {
  'worker-1': '10.1.0.11',
  'worker-2': '10.1.0.12',
  'worker-3': '10.1.0.13',
  'db-1': '10.1.0.21',
  'worker-a': '10.2.0.11',
  'worker-b': '10.2.0.12',
}

const SERVICES: readonly Example[] = [
  {
    name: 'web',
    nodes: ['worker-1', 'worker-2', 'worker-3'],
    port: 8080,
    tags: ['v2', 'public'],
    calls: [{ name: 'basket' }, { name: 'catalogue' }, { name: 'checkout' }, { name: 'recommend', dc: 'dc2' }],
  },
  {
    name: 'basket',
    nodes: ['worker-1', 'worker-2'],
    port: 8081,
    calls: [{ name: 'catalogue' }],
    wrong: {
      Status: 'critical',
      Output: 'HTTP GET http://10.1.0.11:8081/health: 503 Service Unavailable\nredis: connection refused',
    },
  },
  { name: 'catalogue', nodes: ['worker-1', 'worker-2', 'worker-3'], port: 8082, tags: ['v1'], calls: [] },
  {
    name: 'checkout',
    nodes: ['worker-2', 'worker-3'],
    port: 8083,
    tags: ['pci'],
    calls: [{ name: 'basket' }, { name: 'payments', dc: 'dc2' }],
    wrong: { Status: 'warning', Output: 'The queue is 80 % full' },
  },
  { name: 'postgres', nodes: ['db-1'], port: 5432, tags: ['primary'], byHand: true },
  { dc: 'dc2', name: 'payments', nodes: ['worker-a', 'worker-b'], port: 9090, tags: ['pci'], calls: [] },
  { dc: 'dc2', name: 'recommend', nodes: ['worker-a'], port: 9091, calls: [{ name: 'catalogue', dc: 'dc1' }] },
  { dc: 'dc2', name: 'mobile', nodes: ['worker-b'], port: 9092, calls: [{ name: 'web', dc: 'dc1' }] },
]

const INTENTIONS = [
  {
    source: 'basket',
    destination: 'catalogue',
    Permissions: [{ Action: 'allow', HTTP: { PathPrefix: '/prices', Methods: ['GET'] } }],
    Description: 'Prices alone',
  },
  { source: 'web', destination: 'checkout', Action: 'allow', Description: 'Orders' },
  { source: 'mobile', destination: 'web', Action: 'allow', Description: 'The app' },
  { source: '*', destination: 'payments', Action: 'deny', Description: 'Card data' },
  { source: 'checkout', destination: 'payments', Action: 'allow', Description: 'Orders are paid' },
  { source: 'web', destination: 'basket', Action: 'deny', Description: 'Until it is repaired' },
]

/** The config entry that a custom resource would create. */
const MANAGED = {
  Kind: 'service-intentions',
  Name: 'recommend',
  Meta: { 'external-source': 'kubernetes', 'consul.hashicorp.com/source-datacenter': 'dc1/shop' },
  Sources: [{ Name: 'web', Action: 'deny' }],
}

const HTTP = ['web', 'catalogue', 'recommend', 'admin'].map((Name) => ({
  Kind: 'service-defaults',
  Name,
  Protocol: 'http',
}))
const ENTRIES = [
  ...HTTP,
  MANAGED,
  {
    Kind: 'service-resolver',
    Name: 'catalogue',
    DefaultSubset: 'v1',
    Subsets: { v1: { Filter: 'Service.Meta.version == v1' }, v2: { Filter: 'Service.Meta.version == v2' } },
    Failover: { '*': { Datacenters: ['dc2'] } },
  },
  {
    Kind: 'service-splitter',
    Name: 'catalogue',
    Splits: [
      { Weight: 90, ServiceSubset: 'v1' },
      { Weight: 10, ServiceSubset: 'v2' },
    ],
  },
  {
    Kind: 'service-router',
    Name: 'catalogue',
    Routes: [
      { Match: { HTTP: { PathPrefix: '/similar' } }, Destination: { Service: 'recommend' } },
      { Match: { HTTP: { PathPrefix: '/edit', Methods: ['PUT', 'POST'] } }, Destination: { Service: 'admin' } },
    ],
  },
]

/** The ingress gateway for customers. */
const FRONT = {
  Kind: 'ingress-gateway',
  Name: 'front',
  Listeners: [{ Port: 8443, Protocol: 'http', Services: [{ Name: 'web', Hosts: ['shop.example'] }] }],
}

/** Registers the shop, its intentions and config entries. */
export async function openShop(client: HttpClient): Promise<void> {
  for (const example of SERVICES) {
    for (const [index, node] of example.nodes.entries()) await registerInstance(client, example, node, index)
  }
  const cluster = { Name: 'shop', UID: 'shop', Release: 'consul/consul' }
  await client.expect('PUT', '/v1/internal/kubernetes-clusters', { body: cluster })
  for (const body of [...ENTRIES, FRONT]) await client.expect('PUT', '/v1/config', { body })
  for (const { source, destination, ...body } of INTENTIONS) {
    await client.expect('PUT', '/v1/connect/intentions/exact', { query: { source, destination }, body })
  }
  const Service = { ID: 'front', Service: 'front', Kind: FRONT.Kind, Port: 8443 }
  await client.expect('PUT', '/v1/catalog/register', {
    body: { Node: 'worker-1', Address: NODES['worker-1'], Service },
  })
  for (const [index, Node] of Object.keys(NODES).entries()) {
    const Coord = {
      Vec: [0.004 * index, 0.001 * index ** 2, 0, 0, 0, 0, 0, 0],
      Error: 0.1,
      Adjustment: 0,
      Height: 0.0002,
    }
    if (index < 4) await client.expect('PUT', '/v1/coordinate/update', { body: { Node, Coord } })
  }
}

async function registerInstance(client: HttpClient, example: Example, node: string, index: number): Promise<void> {
  const { dc: Datacenter = 'dc1', name, port, tags = [], calls, wrong, byHand = false } = example
  const ID = `${name}-${index + 1}`
  const Address = NODES[node] ?? ''
  const Meta = { version: index === 2 ? 'v2' : 'v1', ...(byHand ? {} : { 'external-source': 'kubernetes' }) }
  const register = (Service: object, Checks: readonly object[]) =>
    client.expect('PUT', '/v1/catalog/register', { body: { Datacenter, Node: node, Address, Service, Checks } })
  const Check = { Node: node, CheckID: `service:${ID}`, Name: `${name} answers`, ServiceID: ID, Type: 'http' }
  const said = index === 0 && wrong !== undefined ? wrong : { Status: 'passing', Output: '200 OK' }
  const TaggedAddresses = { wan: { Address: `203.0.113.${index + 10}`, Port: port } }
  await register({ ID, Service: name, Port: port, Tags: tags, Meta, TaggedAddresses }, [{ ...Check, ...said }])
  if (calls === undefined) return
  const Upstreams = calls.map((call, at) => ({
    DestinationName: call.name,
    Datacenter: call.dc ?? '',
    LocalBindPort: 5_000 + at,
  }))
  const proxy = {
    DestinationServiceName: name,
    DestinationServiceID: ID,
    LocalServiceAddress: '127.0.0.1',
    LocalServicePort: port,
    Upstreams,
    Expose: { Paths: [{ Path: '/health', LocalPathPort: port, ListenerPort: 20_200 + index, Protocol: 'http' }] },
  }
  const sidecar = `${name}-sidecar-proxy`
  await register(
    { ID: `${ID}-sidecar-proxy`, Service: sidecar, Kind: 'connect-proxy', Port: 20_000, Meta, Proxy: proxy },
    [],
  )
}
