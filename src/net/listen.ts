/**
 * Starts listening on a TCP port, with errors that name the address and the setting to change.
 */
import { once } from 'node:events'
import { createServer, type Server } from 'node:net'
import { errorCodeOf, errorMessageOf, formatHostPort } from '#base'
import { netError } from './errors.ts'

/** The address to listen on, and the setting to name in errors. */
export interface ListenOptions {
  readonly host: string
  /** 0 lets the OS choose a port. */
  readonly port: number
  /** The setting that configures the port, as the user wrote it. */
  readonly setting: string
  /** The accept backlog. Defaults to Node's own limit. */
  readonly backlog?: number
  /**
   * Whether other sockets of this process may listen on the same port (SO_REUSEPORT), if the OS can balance connections
   * between them.
   */
  readonly isShared?: boolean
}

/** The errors from listening on "::" on a host without IPv6. */
const NO_IPV6: ReadonlySet<string | undefined> = new Set(['EAFNOSUPPORT', 'EADDRNOTAVAIL'])

/**
 * Resolves when `server` is listening. The host "::" means all IPv6 and IPv4 addresses, or only IPv4 on a host without
 * IPv6.
 *
 * @throws LISTEN_IN_USE, LISTEN_FAILED
 */
export async function listenOn(server: Server, options: ListenOptions): Promise<void> {
  const { host, backlog, isShared = false } = options
  // SO_REUSEPORT would also share the port with other processes of the same OS user, so first bind an exclusive socket
  // to check that the port is free.
  const port = isShared ? await freePort(options) : options.port
  server.listen({ host, port, reusePort: isShared, ...(backlog === undefined ? {} : { backlog }) })
  try {
    await once(server, 'listening')
  } catch (error) {
    if (host === '::' && NO_IPV6.has(errorCodeOf(error))) return await listenOn(server, { ...options, host: '0.0.0.0' })
    // Retry without SO_REUSEPORT, which not every OS supports.
    if (isShared) return await listenOn(server, { ...options, isShared: false })
    throw toListenError(error, options)
  }
}

/** Verifies that nothing is listening on the port, and returns the port number. @throws LISTEN_IN_USE, LISTEN_FAILED */
async function freePort(options: ListenOptions): Promise<number> {
  const probe = createServer()
  await listenOn(probe, { ...options, isShared: false })
  const port = listeningAddress(probe)?.port ?? options.port
  await new Promise((resolve) => probe.close(resolve))
  return port
}

/** Converts a listen error from any kind of socket to a coded error. */
export function toListenError(error: unknown, { host, port, setting }: ListenOptions): Error {
  const address = formatHostPort(host, port)
  if (errorCodeOf(error) === 'EADDRINUSE') return netError('LISTEN_IN_USE', { address, setting }, error)
  return netError('LISTEN_FAILED', { address, setting, reason: errorMessageOf(error) }, error)
}

/** Returns a server's bound address, including an OS-assigned port, or undefined if it is not listening on a port. */
export function listeningAddress(server: Server): { readonly host: string; readonly port: number } | undefined {
  const address = server.address()
  return address === null || typeof address === 'string' ? undefined : { host: address.address, port: address.port }
}
