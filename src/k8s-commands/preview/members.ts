/**
 * The pods that the preview examines: those with a sidecar, and those that a dry run has given one. No I/O.
 */
import { hash } from 'node:crypto'
import {
  type DesiredCatalogModel,
  hasSelector,
  INJECTED_METADATA_KEYS,
  type InjectionSettings,
  isServiceIgnored,
  type MeshPod,
  mapServicePorts,
  matchesLabelSelector,
  type PlannedServiceInstance,
  type PodMeshOptions,
  type PodServiceMatch,
  PROBE_KINDS,
  ROLLOUT_HASH_LABEL,
  resolveContainerPort,
  resolvePodMeshOptions,
  type ServicePortSpec,
  tcpPortsOf,
  workloadNameOf,
  workloadOwnerOf,
} from '#kubernetes'
import type { Finding } from '../cluster/finding.ts'

/** A pod with its sidecar. */
export interface Member {
  readonly pod: MeshPod
  readonly namespace: string
  readonly options: PodMeshOptions
  /** The first is the pod's identity. */
  readonly instances: readonly [PlannedServiceInstance, ...PlannedServiceInstance[]]
  /** Includes the Services that the mesh ignores, since their callers reach the sidecar too. */
  readonly ports: readonly ServedPort[]
}

/** A Service's port, and the pod's port behind it. */
export interface ServedPort {
  readonly service: PodServiceMatch['service']
  readonly spec: ServicePortSpec
  readonly target: number
}

/** Whether a pod has been injected. */
export const hasSidecar = ({ metadata }: MeshPod): boolean =>
  Boolean(metadata.annotations?.[INJECTED_METADATA_KEYS.status])

/** Names a pod's workload, such as "Deployment shop/web". */
export function describeWorkload(pod: MeshPod): string {
  const { namespace, labels } = pod.metadata
  const owner = workloadOwnerOf(pod)
  const name = workloadNameOf(pod)
  if (owner === undefined || owner.name === name) return `${owner?.kind ?? 'Pod'} ${namespace}/${name}`
  if (owner.kind === 'Job') return `CronJob ${namespace}/${name}`
  return `${labels?.[ROLLOUT_HASH_LABEL] ? 'Rollout' : 'Deployment'} ${namespace}/${name}`
}

/** Network plugins write each pod's addresses to these annotations. */
const CNI_ANNOTATION = /^(?:cni\.projectcalico\.org|k8s\.v1\.cni\.cncf\.io|k8s\.ovn\.org)\//

/** Pods with the same key get the same findings. The address tells apart the pods that the controller cannot plan yet. */
export function replicaKeyOf(pod: MeshPod): string {
  const { metadata, spec, status } = pod
  const ports = spec.containers.map((container) => container.ports)
  const annotations = Object.entries(metadata.annotations ?? {}).filter(([key]) => !CNI_ANNOTATION.test(key))
  const traits = [describeWorkload(pod), metadata.labels, annotations, spec.serviceAccountName, ports]
  return hash('sha256', JSON.stringify([...traits, status?.phase, Boolean(status?.podIP)]), 'base64')
}

/** Keeps one of each group of equal replicas. */
export const withoutReplicas = (pods: readonly MeshPod[]): readonly MeshPod[] => [
  ...new Map(pods.map((pod) => [replicaKeyOf(pod), pod])).values(),
]

/** Returns the pods that the controller registers. */
export function membersOf(
  pods: readonly MeshPod[],
  model: DesiredCatalogModel,
  settings: InjectionSettings,
): readonly Member[] {
  const ignored = [...model.services.keys()]
    .flatMap((key) => model.services.get(key) ?? [])
    .filter(isServiceIgnored)
    .filter(hasSelector)
  return pods.flatMap((pod): Member[] => {
    const { namespace = '', uid = '', labels = {} } = pod.metadata
    const [identity, ...others] = model.planOf(uid)?.instances ?? []
    if (identity === undefined) return []
    const more = ignored.filter(
      ({ metadata, spec }) =>
        metadata.namespace === namespace && matchesLabelSelector({ matchLabels: spec?.selector ?? {} }, labels),
    )
    const ports = [...model.services.selecting(pod), ...more.map((service) => ({ service }))].flatMap((selection) =>
      servedPorts(selection, pod),
    )
    return [
      { pod, namespace, options: resolvePodMeshOptions(pod, {}, settings), instances: [identity, ...others], ports },
    ]
  })
}

function servedPorts(selection: PodServiceMatch, pod: MeshPod): readonly ServedPort[] {
  const { service } = selection
  const mappings = mapServicePorts(selection, pod)
  return tcpPortsOf(service).flatMap((spec) => {
    const target = mappings.find(({ name }) => name === (spec.name || String(spec.port)))?.target
    return target ? [{ service, spec, target }] : []
  })
}

/** The ports of a pod that its probes call. */
export function probedPorts({ spec }: MeshPod): readonly { readonly port: number; readonly isHttps: boolean }[] {
  const containers = [...spec.containers, ...(spec.initContainers ?? [])]
  return containers.flatMap((container) =>
    PROBE_KINDS.flatMap((kind) => {
      const { httpGet, tcpSocket, grpc } = container[kind] ?? {}
      const action = httpGet ?? tcpSocket ?? grpc
      if (action === undefined || ('host' in action && action.host)) return []
      return {
        port: resolveContainerPort([container, ...containers], action.port),
        isHttps: httpGet?.scheme === 'HTTPS' || grpc?.mode === 'TLS',
      }
    }),
  )
}

/** Whether connections to a port of the pod reach its sidecar instead of the application. */
export const isIntercepted = ({ options }: Member, port: number): boolean =>
  options.transparentProxy && !options.excluded.inboundPorts.includes(port)

/** Removes the repetitions that a workload's replicas cause. */
export const distinctFindings = (findings: readonly Finding[]): readonly Finding[] => [
  ...new Map(findings.map((each) => [`${each.what}: ${each.text}`, each])).values(),
]
