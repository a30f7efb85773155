/**
 * Reads what identifies a cluster's platform and its pod network. What the user may not read is not known.
 */
import { errorMessageOf } from '#base'
import type { KubeObject } from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'

/** Nodes are large objects, and a few of them identify the platform. */
const MAX_NODES = 50
const UNAVAILABLE = /\bforbidden\b|\(NotFound\)/i
const CALICO_API = '/apis/crd.projectcalico.org/v1'
const CILIUM_NAMESPACES = ['kube-system', 'cilium']

type Tools = Pick<ClusterTools, 'kubectl'>

interface Node extends KubeObject {
  readonly spec?: { readonly providerID?: string }
  readonly status?: { readonly nodeInfo?: { readonly osImage?: string } }
}

interface FelixSpec {
  readonly bpfEnabled?: boolean
  readonly bpfConnectTimeLoadBalancing?: string
  /** Deprecated, but Felix still honors it. */
  readonly bpfConnectTimeLoadBalancingEnabled?: boolean
}

/** The configuration of the CNIs that Hanse knows; undefined for one that is absent or unreadable. */
export interface PodNetwork {
  readonly cilium: Readonly<Record<string, string>> | undefined
  readonly felix: FelixSpec | undefined
}

export interface ClusterFacts extends PodNetwork {
  /** The API server's `gitVersion`, to which distributions add their name. */
  readonly version: string
  readonly apiGroups: readonly string[]
  /** Undefined if the user may not list Nodes. */
  readonly nodes: readonly Node[] | undefined
  /** Whether Calico assigns pod addresses, and does not only enforce policies. */
  readonly hasCalicoPools: boolean
}

/** Any other failure is thrown, because a cloud that goes unrecognized would get a public load balancer. */
async function read<T>(path: string, tools: Tools): Promise<Partial<T> | undefined> {
  try {
    return JSON.parse(await tools.kubectl(['get', '--raw', path]))
  } catch (error) {
    if (UNAVAILABLE.test(errorMessageOf(error))) return undefined
    throw error
  }
}

/** @throws TOOL_FAILED, TOOL_MISSING */
export async function readPodNetwork(tools: Tools): Promise<PodNetwork> {
  const [felix, ...cilium] = await Promise.all([
    read<{ spec: FelixSpec }>(`${CALICO_API}/felixconfigurations/default`, tools),
    ...CILIUM_NAMESPACES.map((namespace) =>
      read<{ data: Record<string, string> }>(`/api/v1/namespaces/${namespace}/configmaps/cilium-config`, tools),
    ),
  ])
  return { cilium: cilium.find((each) => each?.data)?.data, felix: felix?.spec }
}

/** Reads what the table of platforms matches. @throws TOOL_FAILED, TOOL_MISSING */
export async function readClusterFacts(tools: Tools): Promise<ClusterFacts> {
  const [network, version, apis, nodes] = await Promise.all([
    readPodNetwork(tools),
    read<{ gitVersion: string }>('/version', tools),
    read<{ groups: { name: string }[] }>('/apis', tools),
    read<{ items: Node[] }>(`/api/v1/nodes?limit=${MAX_NODES}`, tools),
  ])
  const pools = network.felix && (await read<{ items: unknown[] }>(`${CALICO_API}/ippools?limit=1`, tools))
  return {
    ...network,
    version: version?.gitVersion ?? '',
    apiGroups: apis?.groups?.map(({ name }) => name) ?? [],
    nodes: nodes && (nodes.items ?? []),
    hasCalicoPools: Boolean(pools?.items?.length),
  }
}

/** Returns `IPv4` or `IPv6`. @throws TOOL_FAILED, TOOL_MISSING */
export async function readFirstIpFamily(tools: Tools): Promise<string | undefined> {
  const service = await read<{ spec: { ipFamilies?: string[] } }>(
    '/api/v1/namespaces/default/services/kubernetes',
    tools,
  )
  return service?.spec?.ipFamilies?.[0]
}
