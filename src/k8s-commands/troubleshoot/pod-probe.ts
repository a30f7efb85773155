/**
 * Makes a call from inside a pod, with the user's own Kubernetes rights: runs `hanse troubleshoot probe` in an ephemeral
 * container, because the application's image may have no tools, and the sidecar's own traffic is not redirected.
 */
import { errorMessageOf, SIDECAR_PORTS, sleep, systemClock } from '#base'
import { type CallDiagnosis, CallDiagnosisHop, CallProbe } from '#client'
import { type ControllerSettings, type MeshPod, resolvePodMeshOptions } from '#kubernetes'
import { explainRejection, isInjectorUnavailable } from '../admission/admission-rejections.ts'
import { IMAGE_USER, UNPRIVILEGED_CONTEXT } from '../admission/own-containers.ts'
import type { ClusterTools } from '../cluster/cluster-tools.ts'

/** A call for a pod to make. */
export interface PodProbe extends Pick<CallDiagnosis, 'Protocol' | 'Targets'> {
  readonly address: string
  /** Whether the address is the listener of an explicit upstream. */
  readonly isListener: boolean
  /** The path to GET. */
  readonly path: string | undefined
}

interface ContainerStatus {
  readonly name: string
  readonly state?: { readonly terminated?: object; readonly waiting?: { reason?: string; message?: string } }
}

/** Allows for pulling the image. */
const TIMEOUT_MS = 90_000
const POLL_INTERVAL_MS = 500
const CONTAINER_PREFIX = 'hanse-probe-'
/** Each probe stays in the pod's spec and status, and a pod that outgrows etcd's limit can no longer be updated. */
const MAX_PROBES = 50
const CANNOT_START = /^(?:ErrImage|ImagePull|InvalidImage|Create)/

/** Returns the application's user, whose traffic the pod treats alike. Never root, which Pod Security may forbid. */
function userOf(pod: MeshPod, { injection }: ControllerSettings): number {
  const { containers, securityContext } = pod.spec
  const application = containers.find(({ name }) => !name.startsWith('envoy-sidecar'))
  const own = application?.securityContext?.runAsUser ?? securityContext?.runAsUser
  if (own) return own
  const { userIds } = resolvePodMeshOptions(pod, {}, injection).excluded
  let user = IMAGE_USER
  while (userIds.includes(user)) user++
  return user
}

function probeContainer(pod: MeshPod, probe: PodProbe, settings: ControllerSettings) {
  const { address, isListener, path, Protocol, Targets } = probe
  const taken = new Set(pod.spec.ephemeralContainers?.map(({ name }) => name))
  let number = 1
  while (taken.has(`${CONTAINER_PREFIX}${number}`)) number++
  const words = [
    ...['hanse', 'troubleshoot', 'probe', `-listener=${isListener}`, `-http=${Protocol !== 'tcp'}`],
    ...(path === undefined ? [] : [`-path=${path}`]),
    ...(Targets.length > 0 ? [`-envoy-admin-endpoint=127.0.0.1:${SIDECAR_PORTS.admin}`] : []),
    ...Targets.map(({ Service, Datacenter }) => `-target=${Service}@${Datacenter}`),
    ...['--', address],
  ]
  return {
    name: `${CONTAINER_PREFIX}${number}`,
    image: settings.injection.image,
    imagePullPolicy: settings.injection.imagePullPolicy,
    // The kubelet would expand `$(NAME)`.
    command: words.map((word) => word.replaceAll('$', () => '$$')),
    securityContext: { runAsUser: userOf(pod, settings), ...UNPRIVILEGED_CONTEXT },
  }
}

async function addContainer(pod: readonly string[], container: object, tools: ClusterTools): Promise<void> {
  const patch = JSON.stringify({ spec: { ephemeralContainers: [container] } })
  try {
    await tools.kubectl(['patch', 'pod', ...pod, '--subresource', 'ephemeralcontainers', '--patch', patch])
  } catch (error) {
    // An older kubectl patches only the subresources `status` and `scale`.
    if (!/invalid subresource value/.test(errorMessageOf(error))) throw error
    const current = await tools.get<MeshPod>(['pod', ...pod])
    if (current === undefined) throw new Error('the pod was deleted')
    const { metadata, spec } = current
    const ephemeralContainers = [...(spec.ephemeralContainers ?? []), container]
    const path = `/api/v1/namespaces/${metadata.namespace}/pods/${metadata.name}/ephemeralcontainers`
    const input = JSON.stringify({ ...current, spec: { ...spec, ephemeralContainers } })
    await tools.kubectl(['replace', '--raw', path, '--filename', '-'], { input })
  }
}

async function awaitExit(pod: readonly string[], container: string, tools: ClusterTools): Promise<void> {
  const endMs = systemClock.nowMs() + TIMEOUT_MS
  while (systemClock.nowMs() < endMs) {
    const found = await tools.get<{ status?: { ephemeralContainerStatuses?: ContainerStatus[] } }>(['pod', ...pod])
    if (found === undefined) throw new Error('the pod was deleted')
    const { terminated, waiting } =
      found.status?.ephemeralContainerStatuses?.find(({ name }) => name === container)?.state ?? {}
    if (terminated) return
    if (CANNOT_START.test(waiting?.reason ?? '')) throw new Error(`${waiting?.reason}: ${waiting?.message}`)
    await sleep(systemClock, POLL_INTERVAL_MS, tools.signal)
  }
  throw new Error(`the container ${container} did not finish within ${TIMEOUT_MS / 1_000} s`)
}

/** The hop that stands for a live call that could not be made. */
export const unprobedHop = (why: string, Hint: string): CallDiagnosisHop =>
  CallDiagnosisHop.of({
    Name: 'connect',
    State: 'unknown',
    Text: `live: the call was not observed: ${why}`,
    Hint,
    Evidence: 'inferred',
  })

/** Returns the hops of the call. The finished container stays in the pod's spec, because Kubernetes cannot remove it. */
export async function probeFromPod(
  pod: MeshPod,
  probe: PodProbe,
  settings: ControllerSettings,
  tools: ClusterTools,
): Promise<readonly CallDiagnosisHop[]> {
  const earlier = pod.spec.ephemeralContainers?.filter(({ name }) => name.startsWith(CONTAINER_PREFIX)) ?? []
  if (earlier.length >= MAX_PROBES)
    return [unprobedHop(`the pod already has ${MAX_PROBES} probe containers`, 'use another pod, or recreate this one')]
  const container = probeContainer(pod, probe, settings)
  const own = [pod.metadata.name, '--namespace', pod.metadata.namespace ?? '']
  try {
    await addContainer(own, container, tools)
    await awaitExit(own, container.name, tools)
    const lines = (await tools.kubectl(['logs', ...own, '--container', container.name, '--tail', '20'])).split('\n')
    const result = lines.find((line) => line.startsWith('{'))
    if (result === undefined) throw new Error(`the container ${container.name} printed: ${lines[0]}`)
    return CallProbe.fromJson(JSON.parse(result), '', { unknownKeys: 'skip' }).Hops
  } catch (error) {
    tools.signal.throwIfAborted()
    const message = errorMessageOf(error)
    const hint = isInjectorUnavailable(message)
      ? `the controller (Deployment ${settings.name}-controller) must admit the probe's container: ${explainRejection(message).remedy}`
      : "-live needs the rights to patch or update pods/ephemeralcontainers and to get pods/log, and the pod must be able to pull Hanse's image"
    return [unprobedHop(message, hint)]
  }
}
