/**
 * Graceful shutdown of injected pods. Callers learn of the termination a little later than the pod, so the application
 * keeps serving for `drainSeconds` before its own shutdown begins. No I/O.
 */
import { basename } from 'node:path'
import { AnnotationReader } from './annotations.ts'
import type { InjectionSettings } from './injection-settings.ts'
import type { Container, InjectablePod, ProbeOrHookHandler } from './pods.ts'

const DEFAULT_GRACE_SECONDS = 30
const SHELLS: ReadonlySet<string> = new Set(['sh', 'bash', 'ash', 'dash'])

const graceSecondsOf = ({ spec }: InjectablePod): number => spec.terminationGracePeriodSeconds ?? DEFAULT_GRACE_SECONDS

/** Returns the delay before the application's shutdown; 0 if the pod's `terminationGracePeriodSeconds` is 0. */
export const appShutdownDelaySeconds = (pod: InjectablePod, { drainSeconds }: InjectionSettings): number =>
  graceSecondsOf(pod) > 0 ? drainSeconds : 0

/**
 * Adds the shutdown delay to `terminationGracePeriodSeconds`, so that the application still gets its full grace period.
 */
export const extendedGracePeriod = (pod: InjectablePod, seconds: number) =>
  seconds === 0 ? {} : { terminationGracePeriodSeconds: graceSecondsOf(pod) + seconds }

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
export function withShutdownDelay(container: Container, seconds: number): Container {
  const preStop = seconds === 0 ? undefined : delayed(container.lifecycle?.preStop, seconds)
  return preStop === undefined ? container : { ...container, lifecycle: { ...container.lifecycle, preStop } }
}

/**
 * Returns the annotated shutdown grace period for an Envoy that is not a native sidecar; undefined if the annotation is
 * missing or invalid. Earlier releases ignored the annotation, so an invalid value does not reject the pod.
 */
export function sidecarShutdownSeconds({ metadata }: InjectablePod): number | undefined {
  const text = new AnnotationReader(metadata.annotations).text('sidecar-proxy-lifecycle-shutdown-grace-period-seconds')
  return /^\d{1,9}$/.test(text) ? Number(text) : undefined
}

/**
 * Returns the sidecar's preStop hook, which makes Envoy ask its callers to close their connections. All listeners stay
 * open, because the application may call and be called until its grace period ends. On an image without a shell the
 * hook fails harmlessly.
 */
export function buildSidecarPreStopHook(
  pod: InjectablePod,
  admin: number,
  settings: InjectionSettings,
): ProbeOrHookHandler {
  const request =
    'POST /drain_listeners?graceful&inboundonly&skip_exit HTTP/1.1\\r\\nHost: pod\\r\\nContent-Length: 0\\r\\nConnection: close\\r\\n\\r\\n'
  const drain = `exec 3<>/dev/tcp/127.0.0.1/${admin} && printf '${request}' >&3 && cat <&3`
  // Sleep only if Envoy is a regular container, which the kubelet stops as soon as the hook returns. A native sidecar
  // is stopped after the application anyway.
  const seconds = settings.nativeSidecars ? 0 : (sidecarShutdownSeconds(pod) ?? 0)
  return { exec: { command: ['bash', '-c', seconds === 0 ? drain : `${drain}; sleep ${seconds}`] } }
}
