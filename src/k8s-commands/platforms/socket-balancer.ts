/**
 * Finds a CNI that replaces a ClusterIP with a pod's address inside `connect()`. A sidecar selects routing rules by the
 * ClusterIP, so such calls succeed, but skip the rules.
 */
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import type { Finding } from '../cluster/finding.ts'
import { type PodNetwork, readPodNetwork } from './cluster-facts.ts'

export interface SocketBalancer {
  readonly name: string
  readonly remedy: string
  readonly isInstalled: (network: PodNetwork) => boolean
  readonly actsInPods: (network: PodNetwork) => boolean
}

export const CILIUM_BALANCER: SocketBalancer = {
  name: "Cilium's socket load balancer",
  remedy:
    "set Cilium's Helm value socketLB.hostNamespaceOnly=true (bpf-lb-sock-hostns-only in ConfigMap cilium-config), and restart Cilium's pods",
  isInstalled: ({ cilium }) => cilium !== undefined,
  actsInPods: ({ cilium = {} }) =>
    cilium['bpf-lb-sock-hostns-only'] !== 'true' &&
    (cilium['bpf-lb-sock'] === 'true' || ['true', 'strict', 'probe'].includes(cilium['kube-proxy-replacement'] ?? '')),
}

export const CALICO_BALANCER: SocketBalancer = {
  name: "Calico's connect-time load balancer",
  remedy:
    "set bpfConnectTimeLoadBalancing=Disabled and bpfHostNetworkedNATWithoutCTLB=Enabled in Calico's default FelixConfiguration",
  isInstalled: ({ felix }) => felix !== undefined,
  actsInPods: ({ felix = {} }) =>
    felix.bpfEnabled === true &&
    (felix.bpfConnectTimeLoadBalancingEnabled ?? felix.bpfConnectTimeLoadBalancing !== 'Disabled'),
}

const BALANCERS = [CILIUM_BALANCER, CALICO_BALANCER]
const EFFECT =
  'replaces ClusterIPs before the sidecar sees them, so calls to Service names skip splits, routes, retries and failover'

const readIfPossible = (tools: ClusterTools): Promise<PodNetwork> =>
  readPodNetwork(tools).catch(() => {
    tools.signal.throwIfAborted()
    return { cilium: undefined, felix: undefined }
  })

/** Explains the observation that a pod's redirection rules do not see ClusterIPs. */
export async function socketBalancerAdvice(tools: ClusterTools): Promise<{ cause: string; remedy: string }> {
  const network = await readIfPossible(tools)
  const known = BALANCERS.find((each) => each.actsInPods(network))
  if (known) return { cause: `${known.name} ${EFFECT}`, remedy: known.remedy }
  return {
    cause: `a socket-level load balancer, such as Cilium's or Calico's, ${EFFECT}`,
    remedy: BALANCERS.map(({ remedy }) => remedy).join('; or '),
  }
}

export const socketBalancerFindings = (network: PodNetwork): readonly Finding[] =>
  BALANCERS.filter((each) => each.actsInPods(network)).map(({ name, remedy }) => ({
    level: 'warning',
    what: 'pod network',
    text: `${name} ${EFFECT}`,
    hint: remedy,
  }))

/** Warns if the CNI's configuration shows a socket load balancer in pods. */
export const checkSocketBalancer = async (tools: ClusterTools): Promise<readonly Finding[]> =>
  socketBalancerFindings(await readIfPossible(tools))
