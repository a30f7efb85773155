/**
 * Connects to a sidecar's local application, on a port or a Unix socket.
 */
import type { Socket } from 'node:net'
import { type Clock, hostAddresses, ObjectIdentityMemo } from '#base'
import { HeaderModifiers } from '#codec'
import { type LocalApp, localSourceAddress, REFUSED_HEADER } from '#mesh'
import { type DialOptions, dialTcp, dialUnixSocket } from '#net'
import { DESTINATION_DEFAULTS, type RequestDestination } from './destination.ts'

export type AppAddress = Pick<DialOptions, 'host' | 'port' | 'localAddress'> | { readonly socketPath: string }

/** Timeouts for the application in milliseconds: for the complete response (0 for none), and for connecting. */
export interface AppTimeouts {
  readonly timeoutMs: number
  readonly connectTimeoutMs: number
}

/** The response to a downstream client when the application is unreachable. */
export const APP_UNREACHABLE_REPLY = { status: 502, text: 'the application is not responding' }
/** The response to a caller's sidecar if the application has not accepted the request's connection. */
export const APP_REFUSED_REPLY = { ...APP_UNREACHABLE_REPLY, headers: { [REFUSED_HEADER]: 'unreachable' } }

/** Listing the host's addresses is too slow for each request. */
const addresses = new ObjectIdentityMemo<AppAddress>()

/** Returns the application's address from the proxy config. */
export function appAddress(app: LocalApp): AppAddress {
  return addresses.get([app], () => {
    const { Address, Port: port, SocketPath, AdvertisedAddress } = app
    if (SocketPath !== '') return { socketPath: SocketPath }
    const own = AdvertisedAddress ? hostAddresses() : []
    const localAddress = localSourceAddress(app, { addresses: own, hasLoopbackRange: process.platform === 'linux' })
    if (!localAddress) return { host: Address, port }
    // The name could resolve to the other IP family.
    return { host: Address === 'localhost' ? '127.0.0.1' : Address, port, localAddress }
  })
}

/**
 * Connects to the application.
 *
 * @throws the same errors as dialTcp()
 */
export function dialApp(app: AppAddress, options: Omit<DialOptions, 'host' | 'port'>): Promise<Socket> {
  return 'socketPath' in app ? dialUnixSocket(app.socketPath, options) : dialTcp({ ...options, ...app })
}

/**
 * Returns the application as a request destination.
 *
 * @param removedHeaders - headers to remove; the request is otherwise unchanged
 */
export function appDestination(
  app: AppAddress,
  target: string,
  { timeoutMs, connectTimeoutMs, clock }: AppTimeouts & { readonly clock: Clock },
  removedHeaders: readonly string[],
): RequestDestination {
  const dial = (signal: AbortSignal) => dialApp(app, { timeoutMs: connectTimeoutMs, clock, signal })
  const requestHeaders = removedHeaders.length === 0 ? [] : [HeaderModifiers.of({ Remove: removedHeaders })]
  return { ...DESTINATION_DEFAULTS, name: JSON.stringify(app), dial, target, timeoutMs, requestHeaders }
}
