/**
 * How an injected pod ends. Callers learn of the termination a little later than the pod, so the application keeps
 * serving for `drainSeconds` before its own shutdown begins. No I/O.
 */
import { basename } from 'node:path'
import { Annotations } from './annotations.ts'
import type { InjectionSettings } from './injection-settings.ts'
import type { Container, Handler, InjectablePod } from './pods.ts'

const DEFAULT_GRACE_SECONDS = 30
const SHELLS: ReadonlySet<string> = new Set(['sh', 'bash', 'ash', 'dash'])

const graceSecondsOf = ({ spec }: InjectablePod): number => spec.terminationGracePeriodSeconds ?? DEFAULT_GRACE_SECONDS

/** Returns the delay before the application's shutdown. A pod without a grace period asks to be killed at once. */
export const drainSecondsOf = (pod: InjectablePod, { drainSeconds }: InjectionSettings): number =>
  graceSecondsOf(pod) > 0 ? drainSeconds : 0

/** Extends the grace period by the delay, so that the application keeps all the time that it asked for. */
export const extendedGracePeriod = (pod: InjectablePod, seconds: number) =>
  seconds === 0 ? {} : { terminationGracePeriodSeconds: graceSecondsOf(pod) + seconds }

/** Whether a hook begins by sleeping for at least this long. */
function waitsAlready({ sleep, exec }: Handler, seconds: number): boolean {
  const [program = '', ...words] = exec?.command ?? []
  const script = SHELLS.has(basename(program)) ? words.at(-1) : [program, ...words].join(' ')
  return (sleep?.seconds ?? Number(/^\s*(?:\S*\/)?sleep (\d+)/.exec(script ?? '')?.[1] ?? 0)) >= seconds
}

/**
 * Returns the hook with the delay in front; undefined if the injector cannot add one. An image may have no shell, so
 * a command is only wrapped in the shell that it already names.
 */
function delayed(hook: Handler | undefined, seconds: number): Handler | undefined {
  if (hook !== undefined && waitsAlready(hook, seconds)) return hook
  if (hook === undefined || hook.sleep !== undefined) return { sleep: { seconds } }
  const command = hook.exec?.command ?? []
  const [shell = ''] = command
  if (!SHELLS.has(basename(shell))) return undefined
  return { exec: { command: [shell, '-c', `sleep ${seconds}; exec "$@"`, shell, ...command] } }
}

/** Whether `withDrain` can delay a container's shutdown. */
export const canDelayShutdown = ({ lifecycle }: Container, seconds: number): boolean =>
  seconds === 0 || delayed(lifecycle?.preStop, seconds) !== undefined

/** Delays an application container's shutdown with its preStop hook. Envoy delays an `httpGet` hook. */
export function withDrain(container: Container, seconds: number): Container {
  const preStop = seconds === 0 ? undefined : delayed(container.lifecycle?.preStop, seconds)
  return preStop === undefined ? container : { ...container, lifecycle: { ...container.lifecycle, preStop } }
}

/**
 * Returns how long an Envoy that is a regular container keeps running; undefined if the annotation names no such time.
 * Earlier releases ignored the annotation, so an invalid value does not reject the pod.
 */
export function sidecarShutdownSeconds({ metadata }: InjectablePod): number | undefined {
  const text = new Annotations(metadata.annotations).text('sidecar-proxy-lifecycle-shutdown-grace-period-seconds')
  return /^\d{1,9}$/.test(text) ? Number(text) : undefined
}

/**
 * Returns the sidecar's preStop hook, which makes Envoy ask its callers to close their connections. All listeners stay
 * open, because the application may call and be called until its grace period ends. On an image without a shell the
 * hook fails harmlessly.
 */
export function sidecarPreStop(pod: InjectablePod, admin: number, settings: InjectionSettings): Handler {
  const request =
    'POST /drain_listeners?graceful&inboundonly&skip_exit HTTP/1.1\\r\\nHost: pod\\r\\nContent-Length: 0\\r\\nConnection: close\\r\\n\\r\\n'
  const drain = `exec 3<>/dev/tcp/127.0.0.1/${admin} && printf '${request}' >&3 && cat <&3`
  // The kubelet stops a regular container as soon as its hook returns, but a native sidecar after the application.
  const seconds = settings.nativeSidecars ? 0 : (sidecarShutdownSeconds(pod) ?? 0)
  return { exec: { command: ['bash', '-c', seconds === 0 ? drain : `${drain}; sleep ${seconds}`] } }
}
