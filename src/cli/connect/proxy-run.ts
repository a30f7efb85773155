/** What the runs of both built-in proxies share: the log, and an end that callers hear of. */
import {
  type Logger,
  type LogLevel,
  LogSink,
  messageOf,
  outliveFailures,
  parseLogLevel,
  sleep,
  systemClock,
} from '#base'
import { limitedLogger } from '#net'
import type { CommandContext, Flags } from '../command.ts'
import { cliError } from '../errors.ts'
import { logOutput } from '../log-output.ts'

/** How long connections under way may go on after the signal to stop, unless a flag says otherwise. */
export const DRAIN_MS = 10_000
/** After the catalog knows that a proxy stops, callers need a moment to hear of it: until then it takes connections. */
const HEARD_MS = 1_000

function logLevel(flags: Flags): LogLevel {
  const text = flags.string('log-level') ?? 'info'
  const level = parseLogLevel(text)
  if (!level)
    throw cliError('FLAG_VALUE', { flag: 'log-level', value: text, wanted: 'trace, debug, info, warn or error' })
  return level
}

/** Makes the log of a proxy, which goes to standard output. @throws FLAG_VALUE */
export function logOf({ flags, stdout }: CommandContext, component: string): Logger {
  const log = new LogSink({ level: logLevel(flags), write: logOutput(stdout) }).logger(component)
  const failures = limitedLogger(log)
  outliveFailures((what, thrown) => failures.error(what, { error: messageOf(thrown) }), { holdsData: false })
  return log
}

/** Lets callers hear that a proxy stops, then connections under way end. */
export async function stopped(timeoutMs: number, drain: (timeoutMs: number) => Promise<void>): Promise<void> {
  const heardMs = Math.min(HEARD_MS, timeoutMs)
  await sleep(systemClock, heardMs)
  await drain(timeoutMs - heardMs)
}
