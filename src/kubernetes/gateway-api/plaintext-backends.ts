/**
 * Finds the endpoints at which a route reaches a Service without sidecars. No I/O.
 *
 * Proxies dial these endpoints instead of the ClusterIP, because kube-proxy could pick a pod that has just joined the
 * mesh. Every address is checked against the cluster's pods, because the author of an EndpointSlice could otherwise
 * point a shared gateway at another namespace (CVE-2021-25740).
 */
import { isIP, SocketAddress } from 'node:net'
import { createCidrMatcher } from '#base'
import { encode, KubernetesRoute, type PlaintextBackend } from '#codec'
import { GATEWAY_API_LIMITS } from '#mesh'
import type { EndpointSlice } from '../registration/trimmed-objects.ts'
import type { BackendPort, BackendService } from './backends.ts'

/** A pod, node or Service that has an IP address. */
export interface AddressOwner {
  readonly kind: 'pod' | 'meshed pod' | 'node' | 'Service'
  readonly namespace: string
  /** The ports that a pod on the host network declares. */
  readonly hostPorts?: readonly number[]
}

export interface PlaintextEndpoints {
  readonly endpoints: NonNullable<PlaintextBackend['Endpoints']>
  /** Why the backend cannot be reached without a sidecar. */
  readonly problem?: string | undefined
}

/** Looks up a port of a backend. Returns undefined if the mesh serves the Service. */
export type PlaintextEndpointLookup = (service: BackendService, port: BackendPort) => PlaintextEndpoints | undefined

/** The proxy's own host, link-local and multicast addresses, NAT64, and the metadata services of clouds. */
const isReserved = createCidrMatcher([
  '0.0.0.0/8',
  '127.0.0.0/8',
  '169.254.0.0/16',
  '224.0.0.0/3',
  '100.100.100.200',
  '168.63.129.16',
  '::/96',
  '64:ff9b::/96',
  'fd00:ec2::/32',
  'fd20:ce::254',
  'fe80::/10',
  'ff00::/8',
])

/** Whether an address has the one spelling under which Kubernetes reports the addresses of pods. */
const isCanonical = (address: string): boolean =>
  isIP(address) === 4 ||
  (isIP(address) === 6 && !/[.%]/.test(address) && new SocketAddress({ address, family: 'ipv6' }).address === address)

function addressProblem(
  { Address: address, Port }: { Address: string; Port: number },
  { metadata, spec }: BackendService,
  owners: readonly AddressOwner[],
) {
  if (!isCanonical(address) || isReserved?.(address)) return 'is not a routable IP address'
  if (owners.some(({ kind }) => kind === 'meshed pod')) return 'has a sidecar, but is not registered for this Service'
  const isOwn = ({ kind, namespace }: AddressOwner) => kind === 'pod' && namespace === metadata.namespace
  // A pod on the host network shares its address with the kubelet and with the pods of other namespaces.
  if (owners.some(isOwn) && owners.some(({ kind }) => kind === 'node')) {
    const isDeclared = owners.some((owner) => isOwn(owner) && owner.hostPorts?.includes(Port))
    return isDeclared ? undefined : `is on the host network, and its pod does not declare the port ${Port}`
  }
  if (owners.length > 0 && owners.every(isOwn)) return undefined
  if (owners.length > 0) return 'belongs to another namespace, a node or a Service'
  return spec?.selector && spec.type !== 'ExternalName' ? 'is not the address of a known pod' : undefined
}

/** Returns the ready endpoints of a Service port that a proxy may dial in plaintext. */
export function findPlaintextEndpoints(
  service: BackendService,
  { name = '' }: BackendPort,
  slices: readonly EndpointSlice[],
  ownersOf: (address: string) => readonly AddressOwner[],
): PlaintextEndpoints {
  const ready = slices.flatMap(({ ports, endpoints }) => {
    const Port = ports?.find((each) => (each.name ?? '') === name)?.port ?? 0
    return (Port > 0 && Port <= 65_535 ? (endpoints ?? []) : [])
      .filter(({ conditions }) => conditions?.ready !== false)
      .map(({ addresses: [Address = ''] }) => ({ Address, Port }))
  })
  const sorted = [...new Map(ready.map((each) => [`${each.Address} ${each.Port}`, each]))]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([, endpoint]) => ({
      endpoint,
      problem: addressProblem(endpoint, service, ownersOf(endpoint.Address)),
    }))
  const usable = sorted.flatMap(({ endpoint, problem }) => (problem ? [] : endpoint))
  // A dual-stack Service lists each pod twice.
  const ipv4 = usable.filter(({ Address }) => isIP(Address) === 4)
  const [first] = sorted
  return {
    endpoints: (ipv4.length > 0 ? ipv4 : usable).slice(0, GATEWAY_API_LIMITS.plaintextEndpoints),
    problem: first && usable.length === 0 ? `its endpoint ${first.endpoint.Address} ${first.problem}` : undefined,
  }
}

/** Adds backends to a record, with as many endpoints as fit: scaling a backend up must not invalidate the route. */
export function withPlaintextBackends(record: KubernetesRoute, backends: readonly PlaintextBackend[]): KubernetesRoute {
  const { plaintextEndpoints, routeBytes } = GATEWAY_API_LIMITS
  for (let count: number = plaintextEndpoints; backends.length > 0 && count > 0; count >>= 1) {
    const Plaintext = backends.map((each) => ({ ...each, Endpoints: each.Endpoints?.slice(0, count) ?? null }))
    if (encode(KubernetesRoute, { ...record, Plaintext }).length <= routeBytes) return { ...record, Plaintext }
  }
  return record
}
