/**
 * Listens on an address that the host may acquire only later, such as a floating IP or a tunnel address. Node cannot
 * set IP_FREEBIND, so binding is retried. Once bound, the socket survives the address being removed and added again.
 */
import type { Server } from 'node:net'
import {
  errorCodeOf,
  formatHostPort,
  type HostPort,
  type Logger,
  type RetryDependencies,
  RetryLoop,
  type RetryPolicy,
} from '#base'
import { listenOn } from '#net'

const RETRY: RetryPolicy = { name: 'gateway_listener', minMs: 250, maxMs: 1_000 }

interface Dependencies extends RetryDependencies {
  readonly log: Logger
  readonly signal: AbortSignal
}

/** Resolves when the server is listening or the signal aborts. Logs each distinct failure once. */
export async function listenWithRetry(
  server: Server,
  at: HostPort & { readonly setting: string },
  { log, signal, ...dependencies }: Dependencies,
): Promise<void> {
  const address = formatHostPort(at.host, at.port)
  const attempt = async (): Promise<'done'> => {
    await listenOn(server, at)
    if (signal.aborted) server.close()
    else log.info('mesh gateway listening', { address })
    return 'done'
  }
  await new RetryLoop(RETRY, dependencies).run(signal, attempt, ({ error, reason, isRepeated }) => {
    if (isRepeated) return
    // The host does not have the address, which is usual behind a load balancer or NAT.
    const isAbsent = error instanceof Error && errorCodeOf(error.cause) === 'EADDRNOTAVAIL'
    if (isAbsent)
      log.info(
        'the listen address is not assigned to this host; the gateway will bind to the address once it is assigned',
        { address },
      )
    else log.warn('cannot listen on the address, retrying', { address, error: reason })
  })
}
