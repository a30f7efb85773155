/**
 * Completes the injection for containers that a later mutating webhook has added: rewrites their probes and hooks, and
 * delays their shutdown. The API server reinvokes the injector after such a change. No I/O.
 */
import { SIDECAR_PORTS } from '#base'
import { POD_HOOK_KEY } from '#mesh'
import { AnnotationReader } from './annotations.ts'
import { plaintextAccessAnnotations } from './injected-pod.ts'
import type { InjectionSettings } from './injection-settings.ts'
import { findProbesAndHooksToRewrite, withRewrittenProbesAndHooks } from './kubelet-handlers.ts'
import { type PodMeshOptions, resolvePodMeshOptions } from './pod-options.ts'
import { type Container, INIT_CONTAINER_NAME, type InjectablePod } from './pods.ts'
import { appShutdownDelaySeconds, planShutdown, withShutdownDelay } from './termination.ts'

const isHookKey = (variable: object): variable is { readonly value?: string } =>
  'name' in variable && variable.name === POD_HOOK_KEY.variable

/**
 * Returns an injected pod with its new containers adapted. A second call changes nothing.
 * @throws ANNOTATION_INVALID
 */
export function adaptAddedContainers(pod: InjectablePod, settings: InjectionSettings): InjectablePod {
  const { metadata, spec } = pod
  const { initContainers = [] } = spec
  const init = initContainers.find(({ name }) => name === INIT_CONTAINER_NAME)
  const command = init?.['command']
  if (!Array.isArray(command)) return pod
  const options = resolvePodMeshOptions(pod, {}, settings)
  const hookKey = initContainers.flatMap(({ env = [] }) => env).find(isHookKey)?.value
  const handlers = unreachableHandlers(pod, options, settings, hookKey)
  const exposedPaths = handlers.flatMap(({ exposedPath }) => exposedPath ?? [])
  const listeners = handlers.flatMap(({ listener }) => listener ?? [])
  const flags = new Set(
    [...exposedPaths, ...listeners].map(({ listenerPort }) => `-exclude-inbound-port=${listenerPort}`),
  )
  const annotations = plaintextAccessAnnotations({
    exposedPaths: [...options.exposedPaths, ...exposedPaths],
    listeners: [...options.listeners, ...listeners],
  })
  const shutdown = planShutdown(pod, settings, hookKey)
  const rewritten = (container: Container) => withRewrittenProbesAndHooks(container, handlers)
  // Envoy's hook must not be added twice, so only containers without a hook may get it.
  const delayed = (container: Container) =>
    container.lifecycle?.preStop ? container : withShutdownDelay(container, shutdown)
  return {
    ...pod,
    metadata:
      handlers.length === 0 ? metadata : { ...metadata, annotations: { ...metadata.annotations, ...annotations } },
    spec: {
      ...spec,
      containers: spec.containers.map(rewritten).map(delayed),
      initContainers: initContainers.map((each) =>
        each === init ? { ...each, command: [...command, ...flags] } : rewritten(each),
      ),
    },
  }
}

/** Finds the probes and hooks that still use a port on which the sidecar requires mTLS. */
function unreachableHandlers(
  pod: InjectablePod,
  options: PodMeshOptions,
  settings: InjectionSettings,
  hookKey: string | undefined,
) {
  const annotations = new AnnotationReader(pod.metadata.annotations)
  if (!options.transparentProxy || !annotations.bool('transparent-proxy-overwrite-probes', settings.overwriteProbes))
    return []
  const used = [...options.exposedPaths, ...options.listeners].map(({ listenerPort }) => listenerPort)
  const ofSidecar = [SIDECAR_PORTS.public, SIDECAR_PORTS.ready, options.metrics.port]
  const directPorts = [...used, ...ofSidecar, ...options.excluded.inboundPorts]
  return findProbesAndHooksToRewrite(pod, {
    directPorts,
    hookKey,
    usedListenerPorts: used,
    drainSeconds: appShutdownDelaySeconds(pod, settings),
    exposesPreStop: annotations.bool('transparent-proxy-expose-prestop', true),
  })
}
