/**
 * Reports whether the pods of a Helm release are ready. For each unready pod, includes the reason that Kubernetes
 * gives.
 */

import { isPodReady, type Pod } from '#kubernetes'
import type { Finding } from '../cluster/finding.ts'

/** A Kubernetes Event. */
export interface KubeEvent {
  readonly type: string
  readonly reason?: string
  readonly message: string
  readonly firstTimestamp?: string | null
  readonly lastTimestamp?: string | null
  readonly source?: { readonly component?: string }
  readonly involvedObject: {
    readonly kind?: string
    readonly namespace?: string
    readonly name?: string
    readonly uid?: string
  }
}

interface NamedPort {
  readonly name?: string
  readonly hostPort?: number
}

/** A Deployment, a StatefulSet or a DaemonSet. */
export interface Workload {
  readonly kind: string
  readonly metadata: { readonly name: string; readonly annotations?: Labels }
  readonly spec: {
    readonly replicas?: number
    readonly selector: { readonly matchLabels?: Labels }
    readonly template?: {
      readonly metadata?: { readonly annotations?: Labels }
      readonly spec: { readonly containers: readonly { readonly ports?: readonly NamedPort[] }[] }
    }
  }
  /** The number of nodes that should run a DaemonSet's pod. */
  readonly status?: { readonly desiredNumberScheduled?: number }
}

/** Event prefix for a missing Secret or volume. The kubelet retries the mount with exponential backoff. */
const MOUNT_FAILURE_PREFIX = 'MountVolume'
const OUT_OF_MEMORY = 'OOMKilled'

/** The code of a workload's missing or unready pods, by component. */
const POD_DOWN_CODES: Labels = {
  server: 'SERVER_POD_DOWN',
  controller: 'CONTROLLER_POD_DOWN',
  'dns-proxy': 'DNS_PROXY_POD_DOWN',
}

type Labels = Readonly<Record<string, string>>

/** Returns one finding per pod, plus one per workload that has too few pods or inconsistent host ports. */
export function checkPodsAndWorkloads(
  workloads: readonly Workload[],
  pods: readonly Pod[],
  events: readonly KubeEvent[],
): readonly Finding[] {
  // A replaced gateway can wait for its connections for a day, and takes no new ones.
  const staying = pods.filter(({ metadata }) => metadata.deletionTimestamp === undefined)
  const hasGateway = staying.some((pod) => pod.metadata.labels?.component === 'mesh-gateway' && isPodReady(pod))
  const codes: Labels = { ...POD_DOWN_CODES, ...(!hasGateway && { 'mesh-gateway': 'NO_GATEWAY_READY' }) }
  const coded = (finding: Finding, labels: Labels | undefined): Finding => {
    const code = finding.level === 'problem' ? codes[labels?.component ?? ''] : undefined
    return code === undefined ? finding : { ...finding, code }
  }
  const missing = workloads.flatMap(({ kind, metadata: { name, annotations }, spec, status }): readonly Finding[] => {
    const { replicas = status?.desiredNumberScheduled ?? 1, selector } = spec
    const own = Object.entries(selector.matchLabels ?? {})
    const counted = kind === 'Deployment' ? staying : pods
    const there = counted.filter(({ metadata }) => own.every(([key, value]) => metadata.labels?.[key] === value))
    if (replicas > 0 && there.length >= replicas) return []
    const object = `${kind.toLowerCase()}/${name}`
    const text = replicas === 0 ? 'scaled to 0' : `${there.length} of ${replicas} pods exist`
    // Upgrades with Helm 4 would keep any other number. The chart records its own only there.
    const configured = Number(annotations?.['hanse/replicas']) || '<count in the Helm values>'
    const hint =
      replicas === 0
        ? `run kubectl scale ${object} --replicas=${configured}, or raise the replica count in the Helm values`
        : `kubectl describe ${object}`
    return [coded({ level: 'problem', what: `${kind} ${name}`, text, hint }, selector.matchLabels)]
  })
  return [
    ...missing,
    ...pods.map((pod) => coded(podFinding(pod, events), pod.metadata.labels)),
    ...workloads.flatMap(checkGossipHostPort),
  ]
}

/** Names the image that the mesh gateways have kept from an earlier upgrade (templates/_kept-image.tpl). */
export function checkKeptImages(workloads: readonly Workload[], releaseImage: string): readonly Finding[] {
  return workloads.flatMap(({ kind, metadata, spec }): readonly Finding[] => {
    const image = spec.template?.metadata?.annotations?.['hanse/init-image'] ?? releaseImage
    const text = `keeps the image ${image} for its init container, so that image must stay in the registry; meshGateway.initImage replaces it`
    return image === releaseImage ? [] : [{ level: 'ok', what: `${kind} ${metadata.name}`, text }]
  })
}

/** A patch identifies a container's port by its number alone, so it changes the TCP gossip port but not the UDP one. */
function checkGossipHostPort({ kind, metadata, spec }: Workload): readonly Finding[] {
  const ports = spec.template?.spec.containers[0]?.ports ?? []
  const [tcp, udp] = ['serflan-tcp', 'serflan-udp'].map((name) => ports.find((each) => each.name === name)?.hostPort)
  if (tcp === udp) return []
  const hint = `run kubectl delete ${kind.toLowerCase()} ${metadata.name} --cascade=orphan, and apply the chart again`
  return [
    { level: 'warning', what: `${kind} ${metadata.name}`, text: 'the TCP and UDP host ports for gossip differ', hint },
  ]
}

function podFinding(pod: Pod, events: readonly KubeEvent[]): Finding {
  const { name, namespace = '', creationTimestamp, deletionTimestamp } = pod.metadata
  const what = `pod ${name}`
  if (deletionTimestamp !== undefined) return { level: 'ok', what, text: 'terminating' }
  if (isPodReady(pod)) return { level: 'ok', what, text: 'ready' }
  const since = pod.status?.conditions?.find(({ type }) => type === 'Ready')?.lastTransitionTime ?? creationTimestamp
  const why = reasonOf(pod) ?? lastWarning(name, events)
  const isOnlyUnready =
    pod.status?.phase === 'Running' && (why === undefined || /^(?:Readiness|Startup) probe/.test(why))
  return {
    ...(isOnlyUnready && { data: { Reason: 'only-unready' } }),
    level: 'problem',
    what,
    text: `${pod.status?.phase ?? 'unknown'}, not ready${why === undefined ? '' : `: ${why}`}`,
    hint: why?.includes(OUT_OF_MEMORY)
      ? "raise the memory limit in the component's `resources` in the Helm values; see docs/reference/sizing.md"
      : why?.startsWith(MOUNT_FAILURE_PREFIX)
        ? `once the Secret or volume exists, the pod starts within two minutes; to start the pod immediately, run: kubectl delete pod ${name} --namespace ${namespace}`
        : `to find the cause, run kubectl describe pod ${name} --namespace ${namespace}; kubectl logs ${name} --namespace ${namespace}`,
    ...(since === undefined ? {} : { since }),
  }
}

/** The container's waiting reason, ignoring normal startup states. */
function reasonOf({ status }: Pod): string | undefined {
  for (const { name, state, lastState } of status?.containerStatuses ?? []) {
    const isKilled = (state?.terminated ?? lastState?.terminated)?.reason === OUT_OF_MEMORY
    if (isKilled && !state?.running) return `container "${name}" ran out of memory (${OUT_OF_MEMORY})`
    const { reason, message } = state?.waiting ?? {}
    if (reason === undefined || reason === 'ContainerCreating' || reason === 'PodInitializing') continue
    const exit = lastState?.terminated?.exitCode
    return `${reason}${exit === undefined ? '' : `, exit code ${exit}`}${message === undefined ? '' : `: ${message}`}`
  }
  return undefined
}

function lastWarning(name: string, events: readonly KubeEvent[]): string | undefined {
  const own = events.filter(
    ({ type, involvedObject }) => type === 'Warning' && involvedObject.kind === 'Pod' && involvedObject.name === name,
  )
  const [last] = own.sort((a, b) => (b.lastTimestamp ?? '').localeCompare(a.lastTimestamp ?? ''))
  return last?.message.replaceAll(/\s+/g, ' ').trim()
}
