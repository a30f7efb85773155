/**
 * Logging setup and graceful shutdown, shared by the built-in sidecar and mesh gateway.
 */
import {
  errorMessageOf,
  type Logger,
  type LogLevel,
  LogSink,
  parseLogLevel,
  sleep,
  surviveUncaughtErrors,
  systemClock,
} from '#base'
import { rateLimitedLogger } from '#net'
import type { CommandContext, Flags } from '../command.ts'
import { cliError } from '../errors.ts'
import { createLogWriter } from '../log-output.ts'

/** Timeout for the logout request at shutdown. */
export const LOGOUT_TIMEOUT_MS = 2_000
/** Default for -drain-timeout: how long open connections may continue after the stop signal. */
export const DEFAULT_DRAIN_TIMEOUT_MS = 10_000
/**
 * Time for downstream proxies to learn that this proxy was deregistered. This proxy still accepts connections during
 * the delay.
 */
const PROPAGATION_DELAY_MS = 1_000

function logLevel(flags: Flags): LogLevel {
  const text = flags.string('log-level') ?? 'info'
  const level = parseLogLevel(text)
  if (!level)
    throw cliError('FLAG_VALUE', { flag: 'log-level', value: text, wanted: 'trace, debug, info, warn or error' })
  return level
}

/** Creates a proxy's logger, which writes to standard output. @throws FLAG_VALUE */
export function proxyLogger({ flags, stdout }: CommandContext, component: string): Logger {
  const log = new LogSink({ level: logLevel(flags), write: createLogWriter(stdout) }).logger(component)
  const failures = rateLimitedLogger(log)
  surviveUncaughtErrors((what, thrown) => failures.error(what, { error: errorMessageOf(thrown) }), { holdsData: false })
  return log
}

/** Waits until downstream proxies have had time to see this proxy's deregistration, then drains open connections. */
export async function drainGracefully(timeoutMs: number, drain: (timeoutMs: number) => Promise<void>): Promise<void> {
  const heardMs = Math.min(PROPAGATION_DELAY_MS, timeoutMs)
  await sleep(systemClock, heardMs)
  await drain(timeoutMs - heardMs)
}
