/**
 * Handling of uncaught exceptions. A server process reports and survives two kinds: exceptions from timer tasks, and
 * errors from connections (no error listener, or an invalid value passed to the connection).
 *
 * Any other uncaught exception exits the process, as Node.js does by default, because in-memory data may be left
 * inconsistent.
 */
import { inspect } from 'node:util'
import { isMainThread } from 'node:worker_threads'
import { setTimerErrorHandler } from './clock.ts'
import { errorCodeOf } from './errors.ts'

/** Receives a description of what failed and the thrown value. */
export type FailureReporter = (what: string, thrown: unknown) => void

/** Error codes of sockets, TLS and HTTP, for both invalid values and connection failures. */
const CONNECTION_ERROR_CODES =
  /^(?:ERR_(?:SOCKET|SSL|TLS|HTTP2?|STREAM)_.+|ERR_(?:INVALID_(?:CHAR|HTTP_TOKEN|IP_ADDRESS|PROTOCOL|URL)|UNESCAPED_CHARACTERS)|HPE_.+|E(?:CONNRESET|CONNABORTED|NOTCONN|PIPE|TIMEDOUT))$/
/** System calls that only sockets make, so any of their errors is a connection error. */
const SOCKET_SYSCALLS: ReadonlySet<unknown> = new Set(['connect', 'getaddrinfo', 'recvmsg', 'send', 'shutdown'])

/**
 * Makes this thread report uncaught exceptions from timer tasks and connections, and keep running.
 *
 * @param options.holdsData - false if the thread has no data that could be left inconsistent; it then survives every
 *   exception
 */
export function surviveUncaughtErrors(report: FailureReporter, { holdsData }: { readonly holdsData: boolean }): void {
  setTimerErrorHandler((thrown) => report('uncaught exception in a timer task', thrown))
  process.on('uncaughtException', (thrown: unknown) => {
    if (holdsData && !isConnectionError(thrown)) crash(thrown)
    report('unhandled connection error', thrown)
  })
}

/**
 * Exits the process as Node.js would, or terminates this worker thread. Rethrowing from the uncaught exception handler
 * would skip the `exit` event, which is needed to kill child processes.
 */
function crash(thrown: unknown): never {
  if (!isMainThread) throw thrown
  process.stderr.write(`${inspect(thrown)}\n`)
  process.exit(1)
}

function isConnectionError(thrown: unknown): boolean {
  // Check every inner error: a failed connection to a host name with several addresses has one error per address.
  if (thrown instanceof AggregateError && thrown.errors.length > 0) return thrown.errors.every(isConnectionError)
  const call = typeof thrown === 'object' && thrown !== null && 'syscall' in thrown ? thrown.syscall : undefined
  return CONNECTION_ERROR_CODES.test(errorCodeOf(thrown) ?? '') || SOCKET_SYSCALLS.has(call)
}
