/**
 * Reads the NetworkPolicies, and the pods and addresses between which Hanse needs connections.
 */
import { type ControllerSettings, hasExternalServers, type KubeObject, type MeshPod } from '#kubernetes'
import { isPodActive } from '../cluster/mesh-pods.ts'
import { readConfigured } from './configured.ts'
import { describeWorkload, type Member } from './members.ts'
import type { NetworkPolicy, PolicyInputs } from './network-policies.ts'
import type { ObjectReader } from './reader.ts'
import { type Endpoint, PARTY_NAMES, type Party } from './required-connections.ts'

/** What the servers know about other datacenters. */
export interface OtherDatacenters {
  readonly isFederated: boolean
  readonly gatewayPorts: readonly number[]
}

interface EndpointSlice {
  readonly endpoints?: readonly { readonly addresses: readonly string[] }[] | null
  readonly ports?: readonly { readonly port: number }[] | null
}

const POLICIES = 'networkpolicies.networking.k8s.io'
/** These can allow a connection that no NetworkPolicy allows. */
const OTHER_POLICIES = [
  'ciliumnetworkpolicies.cilium.io',
  'ciliumclusterwidenetworkpolicies.cilium.io',
  'networkpolicies.crd.projectcalico.org',
  'globalnetworkpolicies.crd.projectcalico.org',
  'adminnetworkpolicies.policy.networking.k8s.io',
]
const SYSTEM = ['--namespace', 'kube-system']
/** Each pair of endpoints is evaluated, and a DaemonSet can have thousands of pods. */
const MAX_PODS_PER_WORKLOAD = 7

const isParty = (name: string): name is Party => Object.hasOwn(PARTY_NAMES, name)

/** The port of the proxy through which tunnel agents dial: empty if it is unknown, and undefined without a proxy. */
function proxyPortsOf(pods: readonly MeshPod[]): readonly number[] | undefined {
  const agent = pods.flatMap(({ spec }) => spec.containers).find(({ name }) => name === 'tunnel')
  const variables: readonly { readonly name?: string; readonly value?: string }[] = agent?.env ?? []
  const proxy = variables.find(({ name }) => name === 'HTTPS_PROXY')
  if (proxy === undefined) return undefined
  const url = URL.parse(proxy.value ?? '')
  if (url === null || variables.some(({ name }) => name === 'NO_PROXY')) return []
  return [Number(url.port || (url.protocol === 'https:' ? 443 : 80))]
}

/**
 * @param gateways - the release's gateway pods in other namespaces
 * @returns undefined if there is no policy to evaluate
 */
export async function readPolicyInputs(
  members: readonly Member[],
  gateways: readonly MeshPod[],
  settings: ControllerSettings,
  reader: ObjectReader,
  others: () => Promise<OtherDatacenters>,
): Promise<PolicyInputs | undefined> {
  const release = ['--namespace', settings.namespace]
  const scopes = reader.readsAllNamespaces ? [undefined] : [undefined, release, SYSTEM]
  const policies = (await Promise.all(scopes.map((scope) => reader.list<NetworkPolicy>(POLICIES, scope)))).flat()
  if (policies.length === 0) return undefined
  const [own, dns, services, slices, { namespaceOf, proxyDefaults }, datacenters] = await Promise.all([
    reader.list<MeshPod>('pods', [...release, '--selector', `app=consul,release=${settings.release}`]),
    reader.list<MeshPod>('pods', [...SYSTEM, '--selector', 'k8s-app in (kube-dns,node-local-dns)']),
    reader.list<KubeObject>('services', release),
    reader.list<EndpointSlice>('endpointslices', [
      '--namespace',
      'default',
      '--selector',
      'kubernetes.io/service-name=kubernetes',
    ]),
    readConfigured(reader, settings),
    others(),
  ])
  const otherPolicies = await Promise.all(
    OTHER_POLICIES.map(async (resource) => {
      const found = (await Promise.all(scopes.map((scope) => reader.list<KubeObject>(resource, scope)))).flat()
      return { resource, namespaces: new Set(found.map(({ metadata }) => metadata.namespace)) }
    }),
  )
  const proxyPorts = proxyPortsOf(own)
  const dnsByApp = Map.groupBy(dns, ({ metadata }) => metadata.labels?.['k8s-app'])
  const sample = (pods: readonly MeshPod[]) =>
    [...Map.groupBy(pods.filter(isPodActive), describeWorkload).values()].flatMap((each) =>
      each.slice(0, MAX_PODS_PER_WORKLOAD),
    )
  const workloads = new Map(members.map((member) => [describeWorkload(member.pod), member]))
  const endpoints: readonly Endpoint[] = [
    ...[...workloads.values()].map((member) => ({ party: 'sidecar' as const, pod: member.pod, member })),
    ...sample([...own, ...gateways]).flatMap((pod) => {
      const party = pod.metadata.labels?.component ?? ''
      return isParty(party) ? { party, pod } : []
    }),
    ...sample(dnsByApp.get('kube-dns') ?? []).map((pod) => ({ party: 'cluster-dns' as const, pod })),
    ...(hasExternalServers(settings) ? [{ party: 'server' as const }] : []),
    {
      party: 'api-server',
      hosts: slices.flatMap((slice) => slice.endpoints ?? []).flatMap(({ addresses }) => addresses),
    },
    { party: 'dns-cache', isAnywhere: true },
    { party: 'other-clusters', isAnywhere: proxyPorts !== undefined },
  ]
  return {
    ...datacenters,
    ...(proxyPorts && { gatewayPorts: proxyPorts }),
    settings,
    endpoints,
    policies: Map.groupBy(policies, ({ metadata }) => metadata.namespace),
    blocking: new Map(),
    otherPoliciesIn: (namespace) =>
      otherPolicies.find(({ namespaces }) => namespaces.has(namespace) || namespaces.has(undefined))?.resource,
    labelsOf: (name) => {
      const namespace = namespaceOf(name)
      return namespace && { ...namespace.labels, 'kubernetes.io/metadata.name': name }
    },
    hasDnsService: services.some(({ metadata }) => metadata.name === `${settings.name}-dns`),
    hasNodeLocalDns: dnsByApp.has('node-local-dns'),
    usesLocalGateways: (proxyDefaults?.meshGateway?.mode || 'local') === 'local',
    apiServerPorts: slices.flatMap((slice) => slice.ports ?? []).map(({ port }) => port),
  }
}
