/**
 * Signal handling for the CLI process. Every terminating signal stops the command gracefully, so that no child process
 * is left behind.
 */

import { systemClock } from '#base'

/** Repeated signals within this time are debounced: a closing terminal and wrapper scripts send several at once. */
const SIGNAL_DEBOUNCE_MS = 1_000
const STATUS_INTERRUPTED = 130
const STOP_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGQUIT'] as const

interface HangupOptions {
  /**
   * Whether the command is a long-running daemon. A daemon treats SIGHUP as a reload request, even during startup, and
   * keeps running.
   */
  readonly isService: boolean
  /** Whether SIGHUP arrived before the signal handlers were installed. */
  readonly isHungUp: boolean
}

/**
 * Installs the signal handlers.
 *
 * @returns an AbortSignal that is aborted by the first stop signal. A second stop signal, at least one second later,
 *   exits the process.
 */
export function installSignalHandlers({ isService, isHungUp }: HangupOptions): AbortSignal {
  const abort = new AbortController()
  /** Whether `hanse up` started this process and controls its shutdown. */
  const started = process.env.HANSE_STOP_WITH_STDIN === '1'
  let sinceMs = 0
  const stop = (signal: string) => {
    if (!abort.signal.aborted) {
      sinceMs = systemClock.nowMs()
      abort.abort(new Error(`stopped by ${signal}`))
      return
    }
    // Under `hanse up`, Ctrl-C reaches the whole process group, and `hanse up` then signals this process again. That
    // second signal is not a request to exit immediately.
    if (!started && systemClock.nowMs() - sinceMs >= SIGNAL_DEBOUNCE_MS) process.exit(STATUS_INTERRUPTED)
  }
  for (const signal of STOP_SIGNALS) process.on(signal, () => stop(signal))
  process.on('SIGHUP', () => {
    if (!isService) stop('SIGHUP')
  })
  // Override Node's default for SIGUSR1, which opens a debugger port to all local users. Operators would trigger that
  // by accident, because in Consul this signal dumps metrics.
  process.on('SIGUSR1', () => {})
  if (started) {
    process.stdin.on('close', () => stop('the end of standard input'))
    process.stdin.resume()
  }
  if (isHungUp && !isService) stop('SIGHUP')
  return abort.signal
}

/** Keeps a command that has become a daemon running after SIGHUP. */
export function ignoreHangups(): void {
  const earlier = process.listeners('SIGHUP')
  // Without any listener, the signal would end the process.
  process.on('SIGHUP', () => {})
  for (const listener of earlier) process.off('SIGHUP', listener)
}

/** Whether the stop signal was SIGINT. */
export function wasInterrupted(signal: AbortSignal): boolean {
  return signal.reason instanceof Error && signal.reason.message === 'stopped by SIGINT'
}

/**
 * Whether an error is only the result of an interrupt: the signal's abort reason is the error itself or is in the
 * error's cause chain.
 */
export function isCausedByAbort(error: unknown, signal: AbortSignal): boolean {
  if (!signal.aborted) return false
  for (let cause = error; cause !== undefined; cause = cause instanceof Error ? cause.cause : undefined) {
    if (cause === signal.reason) return true
  }
  return false
}
