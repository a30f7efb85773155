/**
 * Service mesh data for the upgrade tests: pods as the controller registers them, all kinds of gateways, virtual IPs and Envoy
 * extensions.
 */
import type { HttpClient } from '#client'

/** The synthetic catalog node of a Kubernetes node. */
export const POD_NODE = 'worker-1-virtual'

const KUBERNETES = { 'external-source': 'kubernetes', 'synthetic-node': 'true' }

const NAMES = { Namespace: 'shop', Name: 'api' }
/** One record of each kind that a cluster's controller writes, by its route under `/v1/internal/`. */
export const CLUSTER_RECORDS = {
  'kubernetes-services': { Put: [{ ...NAMES, ID: 'shop/api', Service: 'shop_api' }] },
  'gateway-api': { PutGateways: [{ ...NAMES, Service: 'edge' }] },
  'namespace-policies': { Namespace: 'shop', Audit: true },
  'multi-cluster-services': { Settings: { Enabled: true }, Put: [{ ...NAMES, IPFamilies: ['IPv4'], CreatedAt: 1 }] },
  'local-intentions': { Kind: 'service-intentions', Name: 'shop_api', Sources: [{ Name: 'web', Action: 'allow' }] },
}

/** Returns an extension that adds the response header `x-lua` to a service's inbound requests. */
export function luaExtension(value: string): object {
  const Script = `function envoy_on_response(handle) handle:headers():add('x-lua', '${value}') end`
  return { Name: 'builtin/lua', Required: true, Arguments: { ProxyType: 'connect-proxy', Listener: 'inbound', Script } }
}

/** Registers one service instance of a pod in the catalog, without an agent. */
export async function registerInPod(
  client: HttpClient,
  pod: string,
  service: { readonly ID: string; readonly [field: string]: unknown },
): Promise<void> {
  const Meta = { ...KUBERNETES, 'pod-name': pod, 'pod-uid': `uid-of-${pod}`, 'k8s-namespace': 'default' }
  const Check = {
    ...{ CheckID: `default/${service.ID}`, ServiceID: service.ID, Status: 'passing' },
    ...{ Name: 'Kubernetes Readiness Check', Type: 'kubernetes-readiness' },
  }
  const body = { Node: POD_NODE, Address: '127.0.0.1', NodeMeta: KUBERNETES, Service: { ...service, Meta }, Check }
  await client.expect('PUT', '/v1/catalog/register', { body })
}

interface Pod {
  readonly service: string
  readonly address: string
  readonly port: number
  readonly sidecarPort: number
  /** The cluster IP of the Kubernetes Service. */
  readonly clusterIp?: string
  /** Additional fields of the sidecar's `Proxy`. */
  readonly proxy?: object
}

/** Registers an injected pod's application and sidecar. @returns the sidecar's service ID */
export async function registerPod(client: HttpClient, pod: Pod): Promise<string> {
  const { service, address: Address, port, clusterIp } = pod
  const name = `${service}-0`
  const id = `${name}-${service}`
  const common = { Address, TaggedAddresses: clusterIp ? { virtual: { Address: clusterIp, Port: 80 } } : {} }
  await registerInPod(client, name, { ...common, ID: id, Service: service, Port: port })
  const sidecar = { Kind: 'connect-proxy', ID: `${id}-sidecar-proxy`, Service: `${service}-sidecar-proxy` }
  const proxy = { DestinationServiceName: service, DestinationServiceID: id, LocalServicePort: port, ...pod.proxy }
  await registerInPod(client, name, { ...common, ...sidecar, Port: pod.sidecarPort, Proxy: proxy })
  return sidecar.ID
}

const EXTENSIONS = [
  luaExtension('stored'),
  {
    Name: 'builtin/ext-authz',
    Arguments: { ProxyType: 'connect-proxy', Config: { HttpService: { Target: { URI: '127.0.0.1:9191' } } } },
  },
]

const CONFIG_ENTRIES = [
  { Kind: 'service-defaults', Name: 'shop', Protocol: 'http', EnvoyExtensions: EXTENSIONS },
  { Kind: 'service-defaults', Name: 'payments', Protocol: 'tcp', Destination: { Addresses: ['192.0.2.9'], Port: 443 } },
  { Kind: 'terminating-gateway', Name: 'egress', Services: [{ Name: 'payments' }] },
  { Kind: 'api-gateway', Name: 'edge', Listeners: [{ Name: 'http', Port: 8080, Protocol: 'http' }] },
  {
    ...{ Kind: 'http-route', Name: 'to-shop', Hostnames: ['shop.example.com'] },
    ...{ Parents: [{ Kind: 'api-gateway', Name: 'edge' }], Rules: [{ Services: [{ Name: 'shop' }] }] },
  },
  {
    Kind: 'service-intentions',
    Name: 'shop',
    Sources: [{ Name: 'cart', Permissions: [{ Action: 'allow', HTTP: { PathPrefix: '/items', Methods: ['GET'] } }] }],
  },
]

/** Gateway kinds by service name. everything.ts writes the config entries of `ingress` and `legacy`. */
const GATEWAYS = {
  'mesh-gateway': 'mesh-gateway',
  ingress: 'ingress-gateway',
  legacy: 'terminating-gateway',
  egress: 'terminating-gateway',
  edge: 'api-gateway',
} as const

/** Writes the mesh data. No process listens on any of its addresses. */
export async function fillMesh(client: HttpClient): Promise<void> {
  for (const body of CONFIG_ENTRIES) await client.expect('PUT', '/v1/config', { body })
  const proxy = {
    Mode: 'transparent',
    Config: { envoy_prometheus_bind_addr: '0.0.0.0:20200' },
    Upstreams: [{ DestinationName: 'db', Datacenter: 'dc2', LocalBindPort: 5432 }],
    Expose: { Paths: [{ Path: '/healthz', ListenerPort: 20_300, LocalPathPort: 8080, Protocol: 'http' }] },
  }
  // Not in alphabetical order, so that virtual IPs would differ if a later release allocated them again.
  for (const [index, service] of ['shop', 'cart'].entries()) {
    const addresses = { address: `10.244.0.${index + 1}`, clusterIp: `10.96.0.${index + 10}` }
    await registerPod(client, { service, ...addresses, port: 8080, sidecarPort: 20_000, proxy })
  }
  for (const [Service, Kind] of Object.entries(GATEWAYS)) {
    await registerInPod(client, `${Service}-0`, {
      Kind,
      ID: `${Service}-0`,
      Service,
      Address: '10.244.1.1',
      Port: 8443,
    })
  }
  const manual = { Service: 'shop', ManualVIPs: ['10.96.0.99'] }
  await client.expect('PUT', '/v1/internal/service-virtual-ip', { body: manual })
}

/** The API paths that show what a server derives from the mesh data. */
export const MESH_PATHS = [
  `/v1/catalog/node-services/${POD_NODE}?merge-central-config`,
  ...['shop', 'cart'].flatMap((name) => [`/v1/health/connect/${name}`, `/v1/discovery-chain/${name}`]),
  ...['ingress', 'legacy', 'egress', 'edge'].map((name) => `/v1/catalog/gateway-services/${name}`),
]

const OVERLAYS = '/v1/internal/local-intentions'

/** Stores an overlay that denies one of the two callers that the federation's entry allows. */
export async function fillOverlay(client: HttpClient): Promise<void> {
  const entry = { Kind: 'service-intentions', Name: 'billing_api' }
  const allows = ['web', 'jobs'].map((Name) => ({ Name, Action: 'allow' }))
  await client.expect('PUT', '/v1/config', { body: { ...entry, Sources: allows } })
  await client.expect('PUT', OVERLAYS, { body: { ...entry, Sources: [{ Name: 'jobs', Action: 'deny' }] } })
}

/** The API paths that show the overlay and its effect. */
export const OVERLAY_PATHS = [
  OVERLAYS,
  ...['web', 'jobs'].map((source) => `/v1/connect/intentions/check?source=${source}&destination=billing_api`),
]
