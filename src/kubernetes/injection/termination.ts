/**
 * Graceful shutdown of injected pods. Callers learn of the termination a little later than the pod, so the application
 * keeps serving for `drainSeconds` before its own shutdown begins. Where possible Envoy serves the hooks, and then also
 * covers callers that learn too late (xds/bootstrap/termination-hooks.ts). No I/O.
 */
import { basename } from 'node:path'
import { SIDECAR_PORTS } from '#base'
import { MAX_SHUTDOWN_HOLD_SECONDS, POD_HOOK_KEY, TERMINATION_HOOK_PATHS } from '#mesh'
import { AnnotationReader } from './annotations.ts'
import type { InjectionSettings } from './injection-settings.ts'
import type { Container, InjectablePod, ProbeOrHookHandler } from './pods.ts'

const DEFAULT_GRACE_SECONDS = 30
/** A longer preStop sleep outlasts a slow control plane by itself, and stays as written. */
const MAX_REPLACED_SLEEP_SECONDS = 29
const SHELLS: ReadonlySet<string> = new Set(['sh', 'bash', 'ash', 'dash'])

const graceSecondsOf = ({ spec }: InjectablePod): number => spec.terminationGracePeriodSeconds ?? DEFAULT_GRACE_SECONDS

/** Returns the delay before the application's shutdown; 0 if the pod's `terminationGracePeriodSeconds` is 0. */
export const appShutdownDelaySeconds = (pod: InjectablePod, { drainSeconds }: InjectionSettings): number =>
  graceSecondsOf(pod) > 0 ? drainSeconds : 0

/** How the shutdown of a pod's application containers is delayed. */
export interface ShutdownPlan {
  readonly delaySeconds: number
  /** Set if the containers wait for Envoy instead of sleeping. */
  readonly hold?: { readonly seconds: number; readonly key: string }
}

const envoyHook = (path: string, index: number, value: string): ProbeOrHookHandler => ({
  httpGet: { path, port: SIDECAR_PORTS.ready + index, httpHeaders: [{ name: POD_HOOK_KEY.header, value }] },
})

/** How long a container's preStop hook sleeps; NaN if it does anything else. */
function sleepSecondsOf({ lifecycle }: Container): number {
  if (lifecycle?.preStop === undefined) return 0
  const { sleep, httpGet } = lifecycle.preStop
  // A manifest that was copied from a running pod has Envoy's hook, with that pod's key.
  const copied = httpGet?.port === SIDECAR_PORTS.ready ? httpGet.path : undefined
  return sleep?.seconds ?? Number(copied?.split(TERMINATION_HOOK_PATHS.application)[1])
}

/**
 * Lets Envoy hold the containers' shutdown if they would all stop at the same time. Different hooks express an order,
 * which holding some of the containers could reverse.
 */
export function planShutdown(pod: InjectablePod, settings: InjectionSettings, key: string | undefined): ShutdownPlan {
  const delaySeconds = appShutdownDelaySeconds(pod, settings)
  const delays = new Set(pod.spec.containers.map((each) => Math.max(sleepSecondsOf(each), delaySeconds)))
  const [seconds = 0] = delays
  const holds = key && delaySeconds > 0 && delays.size === 1 && seconds <= MAX_REPLACED_SLEEP_SECONDS
  return holds ? { delaySeconds, hold: { seconds, key } } : { delaySeconds }
}

/**
 * Adds the shutdown delay to `terminationGracePeriodSeconds`, so that the application still gets its full grace period.
 */
export const extendedGracePeriod = (pod: InjectablePod, { delaySeconds, hold }: ShutdownPlan) =>
  delaySeconds === 0
    ? {}
    : { terminationGracePeriodSeconds: graceSecondsOf(pod) + delaySeconds + (hold ? MAX_SHUTDOWN_HOLD_SECONDS : 0) }

/** Whether a hook begins by sleeping for at least this long. */
function waitsAlready({ sleep, exec }: ProbeOrHookHandler, seconds: number): boolean {
  const [program = '', ...words] = exec?.command ?? []
  const script = SHELLS.has(basename(program)) ? words.at(-1) : [program, ...words].join(' ')
  return (sleep?.seconds ?? Number(/^\s*(?:\S*\/)?sleep (\d+)/.exec(script ?? '')?.[1] ?? 0)) >= seconds
}

/**
 * Prepends a sleep to a preStop hook; undefined if that is not possible. An exec hook is wrapped only if it already
 * runs a shell, which proves that the image contains one.
 */
function delayed(hook: ProbeOrHookHandler | undefined, seconds: number): ProbeOrHookHandler | undefined {
  if (hook !== undefined && waitsAlready(hook, seconds)) return hook
  if (hook === undefined || hook.sleep !== undefined) return { sleep: { seconds } }
  const command = hook.exec?.command ?? []
  const [shell = ''] = command
  if (!SHELLS.has(basename(shell))) return undefined
  return { exec: { command: [shell, '-c', `sleep ${seconds}; exec "$@"`, shell, ...command] } }
}

/** Whether `withShutdownDelay` can delay a container's shutdown. */
export const canDelayShutdown = ({ lifecycle }: Container, seconds: number): boolean =>
  seconds === 0 || delayed(lifecycle?.preStop, seconds) !== undefined

/**
 * Delays an application container's shutdown with its preStop hook. An `httpGet` hook is left unchanged, because Envoy
 * delays that request instead.
 */
export function withShutdownDelay(container: Container, { delaySeconds, hold }: ShutdownPlan): Container {
  if (delaySeconds === 0) return container
  const preStop = hold
    ? envoyHook(TERMINATION_HOOK_PATHS.application + hold.seconds, 0, hold.key)
    : delayed(container.lifecycle?.preStop, delaySeconds)
  return preStop === undefined ? container : { ...container, lifecycle: { ...container.lifecycle, preStop } }
}

/** Returns the annotated shutdown grace period for an Envoy that is not a native sidecar. @throws ANNOTATION_INVALID */
const sidecarShutdownSeconds = ({ metadata }: InjectablePod): number =>
  new AnnotationReader(metadata.annotations).int('sidecar-proxy-lifecycle-shutdown-grace-period-seconds', 0, {
    max: 999_999_999,
  })

/**
 * Returns the sidecar's preStop hook, which makes Envoy ask its callers to close their connections. All listeners stay
 * open, because the application may call and be called until its grace period ends. Without a key, the hook
 * needs a shell, and fails harmlessly on an image that has none.
 *
 * @param index - the position of the Envoy in the pod
 */
export function buildSidecarPreStopHook(
  pod: InjectablePod,
  index: number,
  settings: InjectionSettings,
  key: string | undefined,
): ProbeOrHookHandler {
  if (key)
    return envoyHook(TERMINATION_HOOK_PATHS.sidecar + (planShutdown(pod, settings, key).hold?.seconds ?? 0), index, key)
  const request =
    'POST /drain_listeners?graceful&inboundonly&skip_exit HTTP/1.1\\r\\nHost: pod\\r\\nContent-Length: 0\\r\\nConnection: close\\r\\n\\r\\n'
  const drain = `exec 3<>/dev/tcp/127.0.0.1/${SIDECAR_PORTS.admin + index} && printf '${request}' >&3 && cat <&3`
  // Sleep only if Envoy is a regular container, which the kubelet stops as soon as the hook returns. A native sidecar
  // is stopped after the application anyway.
  const seconds = settings.nativeSidecars ? 0 : sidecarShutdownSeconds(pod)
  return { exec: { command: ['bash', '-c', seconds === 0 ? drain : `${drain}; sleep ${seconds}`] } }
}
