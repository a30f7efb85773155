/**
 * Begins to listen, or says which address and which setting stood in the way.
 */
import { once } from 'node:events'
import { createServer, type Server } from 'node:net'
import { codeOf, formatHostPort, messageOf } from '#base'
import { netError } from './errors.ts'

/** Where to listen, and the setting that errors name so that the user knows what to change. */
export interface ListenOptions {
  readonly host: string
  /** 0: the system chooses. */
  readonly port: number
  /** The setting that chose the port, as the user wrote it. */
  readonly setting: string
  /** Most connections that wait to be taken; without it the runtime's own limit. */
  readonly backlog?: number
  /** Whether other sockets of this process may listen there, too, where the system can give each its share of connections. */
  readonly isShared?: boolean
}

/** The errors of listening at "::" on a machine without IPv6. */
const NO_IPV6: ReadonlySet<string | undefined> = new Set(['EAFNOSUPPORT', 'EADDRNOTAVAIL'])

/**
 * Resolves when `server` listens. The host "::" is every address of the machine, of IPv4 as well, and those alone where it has
 * no IPv6.
 *
 * @throws LISTEN_IN_USE, LISTEN_FAILED
 */
export async function listenOn(server: Server, options: ListenOptions): Promise<void> {
  const { host, backlog, isShared = false } = options
  // Another process of this user could share the port: one that has it already is found out by who does not share.
  const port = isShared ? await freePort(options) : options.port
  server.listen({ host, port, reusePort: isShared, ...(backlog === undefined ? {} : { backlog }) })
  try {
    await once(server, 'listening')
  } catch (error) {
    if (host === '::' && NO_IPV6.has(codeOf(error))) return await listenOn(server, { ...options, host: '0.0.0.0' })
    // Not every system lets sockets share a port.
    if (isShared) return await listenOn(server, { ...options, isShared: false })
    throw listenError(error, options)
  }
}

/** The port, once it is known that nobody listens there. @throws LISTEN_IN_USE, LISTEN_FAILED */
async function freePort(options: ListenOptions): Promise<number> {
  const probe = createServer()
  await listenOn(probe, { ...options, isShared: false })
  const port = listeningAddress(probe)?.port ?? options.port
  await new Promise((resolve) => probe.close(resolve))
  return port
}

/** Says why a socket of any kind could not listen. */
export function listenError(error: unknown, { host, port, setting }: ListenOptions): Error {
  const address = formatHostPort(host, port)
  if (codeOf(error) === 'EADDRINUSE') return netError('LISTEN_IN_USE', { address, setting }, error)
  return netError('LISTEN_FAILED', { address, setting, reason: messageOf(error) }, error)
}

/** Where a server listens, with the port that the system chose for 0; undefined when it does not. */
export function listeningAddress(server: Server): { readonly host: string; readonly port: number } | undefined {
  const address = server.address()
  return address === null || typeof address === 'string' ? undefined : { host: address.address, port: address.port }
}
