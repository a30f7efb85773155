/**
 * Checks whether an address accepts new connections, with a TCP connection that sends nothing.
 *
 * A gateway waits for a ClientHello before it routes a connection, and a server for the first byte. So the probe needs no
 * certificate, is not a call on a draining gateway, and looks like a load balancer's health check at the other end.
 */
import { errorCodeOf, errorMessageOf, formatHostPort, type HostPort, systemClock } from '#base'
import { dialTcp, isLocalLimitError, netError } from '#net'
import { DIAL_TIMEOUT_MS } from './dialer.ts'

/** A load balancer without backends accepts a connection, and then closes it. Gateways wait at least five seconds. */
export const PROBE_HOLD_MS = 1_000

/** Why a new connection failed. */
export interface ProbeFailure {
  /** A #net error code. */
  readonly code: string
  readonly error: string
  /** Whether the connection was refused or closed, as opposed to getting no response. */
  readonly isRefusal: boolean
}

/** `untried` says nothing about the address, as when this server has no file descriptors left. */
export type ProbeResult = 'succeeded' | 'untried' | ProbeFailure

const isRefusalError = (error: unknown): boolean =>
  netError.is(error, 'DIAL_REFUSED') || (error instanceof Error && errorCodeOf(error.cause) === 'ECONNRESET')

/** Classifies the error of a dial. */
export function probeResultOf(error: unknown, isRefusal = isRefusalError(error)): ProbeResult {
  if (isLocalLimitError(error)) return 'untried'
  return { code: errorCodeOf(error) ?? '', error: errorMessageOf(error), isRefusal }
}

/** Succeeds if a new connection stays open for PROBE_HOLD_MS. */
export async function probeAddress(
  target: HostPort & { readonly proxy?: URL | undefined },
  signal: AbortSignal,
): Promise<ProbeResult> {
  try {
    const socket = await dialTcp({ ...target, timeoutMs: DIAL_TIMEOUT_MS, signal })
    const { promise: stayedOpen, resolve } = Promise.withResolvers<boolean>()
    const timer = systemClock.after(PROBE_HOLD_MS, () => resolve(true))
    socket.once('close', () => resolve(false)).resume()
    // The hold must not delay the exit of a stopping server.
    socket.unref()
    const isOpen = !socket.destroyed && (await stayedOpen)
    timer.cancel()
    socket.destroy()
    if (isOpen) return 'succeeded'
    const address = formatHostPort(target.host, target.port)
    const reason = 'accepted and then closed, as by a load balancer without backends'
    return probeResultOf(netError('DIAL_UNREACHABLE', { address, servername: '', reason }), true)
  } catch (error) {
    return probeResultOf(error)
  }
}
