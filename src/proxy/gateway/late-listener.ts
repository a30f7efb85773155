/**
 * Listens on an address that the host may acquire only later, such as a floating IP or a tunnel address. Node cannot
 * set IP_FREEBIND, so binding is retried. Once bound, the socket survives the address being removed and added again.
 */
import type { Server } from 'node:net'
import { type Clock, errorCodeOf, errorMessageOf, formatHostPort, type HostPort, type Logger, sleep } from '#base'
import { listenOn } from '#net'

const RETRY_MS = 1_000

interface Dependencies {
  readonly clock: Clock
  readonly log: Logger
  readonly signal: AbortSignal
}

/** Resolves when the server is listening or the signal aborts. Logs each distinct failure once. */
export async function listenWithRetry(
  server: Server,
  at: HostPort & { readonly setting: string },
  { clock, log, signal }: Dependencies,
): Promise<void> {
  const address = formatHostPort(at.host, at.port)
  let logged = ''
  while (!signal.aborted) {
    try {
      await listenOn(server, at)
      if (signal.aborted) server.close()
      else log.info('mesh gateway listening', { address })
      return
    } catch (error) {
      const reason = errorMessageOf(error)
      // The host does not have the address, which is usual behind a load balancer or NAT.
      const isAbsent = error instanceof Error && errorCodeOf(error.cause) === 'EADDRNOTAVAIL'
      if (reason !== logged) {
        if (isAbsent)
          log.info(
            'the listen address is not assigned to this host; the gateway will bind to the address once it is assigned',
            { address },
          )
        else log.warn('cannot listen on the address, retrying', { address, error: reason })
      }
      logged = reason
    }
    await sleep(clock, RETRY_MS, signal).catch(() => undefined)
  }
}
