/**
 * Where the application beside a sidecar listens: at a port, or on a Unix socket.
 */
import type { Socket } from 'node:net'
import type { Clock } from '#base'
import { HeaderModifiers } from '#codec'
import type { LocalApp } from '#mesh'
import { type DialOptions, dialSocket, dialTcp } from '#net'
import { type Destination, UNCHANGED } from './destination.ts'

export type AppAddress = { readonly host: string; readonly port: number } | { readonly socketPath: string }

/** How long the application may take, in milliseconds: for a whole answer, 0 for no limit, and to take a connection. */
export interface AppLimits {
  readonly timeoutMs: number
  readonly connectTimeoutMs: number
}

/** What a caller gets when the application does not answer. */
export const APP_FAILURE = { status: 502, text: 'the application does not answer' }

/** Returns where the ruleset says that the application listens. */
export function appAddress({ Address, Port, SocketPath }: LocalApp): AppAddress {
  return SocketPath === '' ? { host: Address, port: Port } : { socketPath: SocketPath }
}

/** Connects to the application. @throws as dialTcp() */
export function dialApp(app: AppAddress, options: Omit<DialOptions, 'host' | 'port'>): Promise<Socket> {
  return 'socketPath' in app ? dialSocket(app.socketPath, options) : dialTcp({ ...options, ...app })
}

/** The application as the destination of a request. @param removedHeaders - the only change on the way there */
export function appDestination(
  app: AppAddress,
  target: string,
  { timeoutMs, connectTimeoutMs, clock }: AppLimits & { readonly clock: Clock },
  removedHeaders: readonly string[],
): Destination {
  const dial = (signal: AbortSignal) => dialApp(app, { timeoutMs: connectTimeoutMs, clock, signal })
  const requestHeaders = removedHeaders.length === 0 ? [] : [HeaderModifiers.of({ Remove: removedHeaders })]
  return { ...UNCHANGED, name: JSON.stringify(app), dial, target, timeoutMs, requestHeaders }
}
