/**
 * The drain warnings for an update of a Gateway. No I/O.
 */
import { isDeepStrictEqual } from 'node:util'
import { drainWarning, selectClientAddressMeta } from '#mesh'
import { isPassthroughListener, listenerTlsVersions } from '../../gateway-api/listeners.ts'
import type { Gateway } from '../../gateway-api/objects.ts'

/** Returns each listener's settings that Envoy cannot change without a drain. */
const listenerKeys = ({ spec: { listeners, tls } }: Gateway): string[] =>
  listeners.map((listener) => {
    const { port, protocol, hostname } = listener
    if (!listener.tls) return JSON.stringify([port, protocol])
    if (isPassthroughListener(listener)) return JSON.stringify([port, protocol, hostname])
    const clients = tls?.frontend?.perPort?.find((each) => each.port === port)?.tls ?? tls?.frontend?.default
    return JSON.stringify([port, protocol, hostname, listenerTlsVersions(listener), clients?.validation])
  })

const clientAddressOf = ({ metadata }: Gateway) => selectClientAddressMeta(metadata.annotations).meta

/** Returns the warnings for kubectl to print. A Gateway of another class gets none. */
export function gatewayDrainWarnings(before: Gateway, after: Gateway, className: string): string[] {
  if (before.spec.gatewayClassName !== className) return []
  const kept = new Set(listenerKeys(after))
  return [
    ...(listenerKeys(before).every((key) => kept.has(key)) ? [] : ['Changing or removing a gateway listener']),
    ...(isDeepStrictEqual(clientAddressOf(before), clientAddressOf(after))
      ? []
      : ['Changing client address detection']),
  ].map(drainWarning)
}
