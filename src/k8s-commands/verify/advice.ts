/**
 * Finds the likely cause of a failed check, with the diagnostics of `hanse k8s status` and `troubleshoot`.
 */

import { formatHostPort, SIDECAR_PORTS, systemClock } from '#base'
import { TEST_POD_PORTS } from '#client'
import { hasExternalServers, isOutboundOnly, type MeshPod, namespacedNameOf } from '#kubernetes'
import { explainRejection, isInjectorUnavailable } from '../admission/admission-rejections.ts'
import { listObjectsIfAllowed } from '../cluster/mesh-pods.ts'
import { diagnosePodStuckInInit, explainPodRejection, isBlockedOnMeshContainer } from '../cluster/waiting-pods.ts'
import { isLoadBalancerPending, readGatewayService } from '../platforms/gateway-service.ts'
import { toHelmFlags } from '../platforms/helm-advice.ts'
import { checkSocketBalancer, socketBalancerAdvice } from '../platforms/socket-balancer.ts'
import { NODE_PORT_VALUES } from '../platforms/table.ts'
import type { NetworkPolicy } from '../preview/network-policies.ts'
import { checkClusterStatus } from '../status/cluster-status.ts'
import type { KubeEvent } from '../status/pod-status.ts'
import { INJECTOR_DIFFERS } from '../status/release-objects.ts'
import { troubleshootPodCall } from '../troubleshoot/pod-call.ts'
import { makeCalls } from './call-checks.ts'
import { serviceTowards } from './test-objects.ts'
import { type Advice, failed, type Outcome, type StartedCluster, type TestCluster, type TestRun } from './test-run.ts'

async function adviseOnNetworkPolicies({ tools, settings, site }: TestCluster): Promise<Advice | undefined> {
  const policies = await listObjectsIfAllowed<NetworkPolicy>(tools, 'networkpolicies.networking.k8s.io')
  const ofAllPods = policies.filter(
    ({ spec }) => spec.policyTypes?.includes('Ingress') && Object.keys(spec.podSelector ?? {}).length === 0,
  )
  const [first] = ofAllPods
  const allowsAll = ofAllPods.some(({ spec }) => spec.ingress?.some(({ from, ports }) => !from && !ports))
  const ofChart = `${settings.name}-${hasExternalServers(settings) ? 'controller' : 'server'}`
  if (!first || allowsAll || policies.some(({ metadata }) => metadata.name === ofChart)) return undefined
  return {
    cause: `the NetworkPolicy ${namespacedNameOf(first)} in ${site.name} may block connections to the servers, the webhook and the gateways`,
    hint: `set global.networkPolicy.enabled=true in ${site.name}, which admits them, and allow the egress of that namespace`,
    values: { 'global.networkPolicy.enabled': 'true' },
  }
}

/** @param suspect - the code of a finding that explains the failure, even as a warning */
async function adviseFromStatus({ tools, settings, site }: TestCluster, suspect?: string): Promise<Advice | undefined> {
  const findings = await checkClusterStatus(tools, settings.release, systemClock.wallMs())
  // A subject with a namespace, as in "ServiceRouter shop/api", is some tenant's own problem.
  const causes = findings.filter(({ level, causedBy, what }) => level === 'problem' && !causedBy && !what.includes('/'))
  // A datacenter that is too old for tunnels cannot take part in the test. A failed tunnel is only a warning at first.
  const problem =
    findings.find(({ code }) => suspect !== undefined && code === suspect) ??
    causes.find(({ code }) => code !== 'TUNNELS_UNSUPPORTED') ??
    findings.find(({ level, what }) => level === 'warning' && what.startsWith(`tunnel from ${settings.datacenter} `))
  return (
    problem && {
      cause: `in ${site.name}, ${problem.what}: ${problem.text}`,
      hint: problem.hint ?? 'run "hanse k8s status"',
    }
  )
}

/** Returns what is wrong with the release itself, if anything. */
export async function adviseOnInstallation(cluster: TestCluster, suspect?: string): Promise<Advice | undefined> {
  try {
    return (await adviseOnNetworkPolicies(cluster)) ?? (await adviseFromStatus(cluster, suspect))
  } catch {
    // The failed check is still worth reporting.
    return undefined
  }
}

export async function adviseOnRejection(message: string, cluster: TestCluster): Promise<Advice> {
  const { cause, remedy: hint, values } = explainRejection(message)
  return (isInjectorUnavailable(message) ? await adviseOnInstallation(cluster) : undefined) ?? { cause, hint, values }
}

export const adviseOnMissingSidecar = async (cluster: TestCluster): Promise<Advice> =>
  (await adviseOnInstallation(cluster, INJECTOR_DIFFERS)) ?? {
    cause:
      'connectInject.namespaceSelector leaves the namespace out, or the API server cannot reach the webhook and connectInject.failurePolicy is Ignore',
    hint: "pass the selector's labels with -label; if the API server cannot reach the pod network, set connectInject.hostNetwork=true",
  }

/** Causes that a pod's own status, Events or log reveal. */
const POD_CAUSES: readonly (readonly [RegExp, Advice])[] = [
  [
    /ErrImage|ImagePull|InvalidImage/,
    {
      cause: 'the node cannot pull an image',
      hint: 'set global.image and global.imageEnvoy; for a private registry, name its pull secret in connectInject.imagePullSecrets too',
    },
  ],
  [
    /nodes are available/,
    {
      cause: 'no node accepts the pod',
      hint: 'make room for two small pods on a node whose taints the controller tolerates, or raise -timeout if an autoscaler adds a node',
    },
  ],
  [
    /\bnft(?:ables)?\b|iptables/,
    {
      cause: "the node's kernel or container runtime lacks nftables with NAT",
      hint: 'use a newer node image; with minikube, use the Docker driver',
    },
  ],
  [
    /OOMKilled/,
    {
      cause: 'a memory limit is too low',
      hint: "raise it in connectInject.initContainer.resources, connectInject.sidecarProxy.resources or the cluster's LimitRanges",
    },
  ],
]

/** @param events - the namespace's warnings, newest first */
export async function explainUnreadyPod(
  pod: MeshPod,
  events: readonly KubeEvent[],
  cluster: TestCluster,
): Promise<Outcome> {
  const { initContainerStatuses = [], containerStatuses = [] } = pod.status ?? {}
  const why = isBlockedOnMeshContainer(pod)
    ? (await diagnosePodStuckInInit(pod, events, cluster.tools)).text
    : events.find(({ involvedObject }) => involvedObject.uid === pod.metadata.uid)?.message
  const text = `the pod ${pod.metadata.name} did not become ready${why ? `: ${why}` : ''}`
  const rejection = explainPodRejection(pod, undefined, events)
  if (rejection) return failed(text, { cause: rejection.text, hint: rejection.hint ?? 'run "hanse k8s check"' })
  const evidence = `${text} ${JSON.stringify([...initContainerStatuses, ...containerStatuses].map(({ state, lastState }) => [state?.waiting, lastState]))}`
  const { servers, externalServers } = cluster.settings
  const advice = POD_CAUSES.find(([pattern]) => pattern.test(evidence))?.[1] ?? (await adviseOnInstallation(cluster))
  return failed(
    text,
    advice ?? {
      cause: 'the node is slow to pull the images, or the pod cannot reach the servers',
      hint: hasExternalServers(cluster.settings)
        ? `raise -timeout, let all pods reach the ports ${servers.port} and ${externalServers.grpcPort} of the servers and, with ACLs, let the servers reach externalServers.k8sAuthMethodHost`
        : 'raise -timeout, and allow the ports in docs/reference/requirements.md between nodes',
    },
  )
}

/** Explains why the client's call to an address failed. */
export async function adviseOnCall(service: string, here: StartedCluster): Promise<Advice> {
  const call = { pod: namespacedNameOf(here.client), service, datacenter: undefined, release: here.settings.release }
  const diagnosis = await troubleshootPodCall(call, here.tools).catch(() => undefined)
  const broken = diagnosis?.Hops.find(({ State }) => State === 'broken')
  // A secondary that is cut off lacks the test's intention, so the broken hop would only be a consequence.
  const ofRelease = await adviseOnInstallation(here)
  if (broken && !ofRelease) return { cause: broken.Text, hint: broken.Hint || 'run "hanse k8s check"' }
  return (
    ofRelease ?? {
      cause: 'a firewall or a cluster-wide network policy blocks connections between sidecars',
      hint: `allow TCP port ${SIDECAR_PORTS.public} between all pods, also on different nodes`,
    }
  )
}

async function adviseOnLoadBalancer({ tools, settings }: TestCluster): Promise<Advice | undefined> {
  if (isOutboundOnly(settings)) return undefined
  const service = await readGatewayService(settings.release, tools).catch(() => undefined)
  if (!service || !isLoadBalancerPending(service) || settings.meshGateway.wanAddress.source !== 'Service')
    return undefined
  return {
    cause: `the mesh gateways of ${settings.datacenter} have no load balancer`,
    hint: `if the other clusters can reach its nodes, give Helm ${toHelmFlags(NODE_PORT_VALUES)} in ${settings.datacenter}`,
    values: NODE_PORT_VALUES,
  }
}

/** Explains why a call to another cluster of the same datacenter failed, although calls within both work. */
export async function adviseOnDirectCall(here: StartedCluster, run: TestRun, to: StartedCluster): Promise<Advice> {
  const ip = to.server.status?.podIP ?? ''
  // This port bypasses the caller's sidecar, so a connection shows that packets pass both ways.
  const call = { Kind: 'denied', Address: formatHostPort(ip, TEST_POD_PORTS.plaintext), RetryMs: 0 }
  const [direct] = await makeCalls([{ call }], here, run).catch(() => [])
  if (direct?.Step !== 'connect') return adviseOnCall(serviceTowards('remote', to.site, run), here)
  return {
    cause: `the pods of ${here.site.name} cannot reach the pod IP ${ip} in ${to.site.name}, even without the mesh (${direct.Text}). Calls within a datacenter use no gateway`,
    hint: `route the pod ranges between the clusters in both directions, and allow TCP port ${SIDECAR_PORTS.public}; without a routed network, give each cluster its own datacenter`,
  }
}

/** Explains why a call to another datacenter failed, although calls within both work. */
export async function adviseOnRemoteCall(here: StartedCluster, to: StartedCluster): Promise<Advice> {
  const found = await Promise.all([
    ...[to, here].map(adviseOnLoadBalancer),
    ...[to, here].map((each) => adviseOnInstallation(each)),
  ])
  return (
    found.find(Boolean) ?? {
      cause: `calls do not use the mesh gateways, or the gateways of ${to.settings.datacenter} cannot reach its pods`,
      hint: `set meshGateway.mode to "local" in the ProxyDefaults, and allow TCP port ${SIDECAR_PORTS.public} from the gateways to all pods`,
    }
  )
}

/** Explains why calls to a ClusterIP reached its own pods in spite of a split. */
export async function adviseOnIgnoredSplit(here: StartedCluster): Promise<Advice> {
  const isConfigured = (await checkSocketBalancer(here.tools)).length > 0
  const { cause, remedy: hint } = await socketBalancerAdvice(here.tools)
  return (isConfigured ? undefined : await adviseFromStatus(here)) ?? { cause, hint }
}
