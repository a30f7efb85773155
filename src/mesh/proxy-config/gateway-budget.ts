/**
 * Keeps an ingress or API gateway's configuration bounded when its entries exceed the limit of a write, because they were
 * replicated, restored or stored by an earlier release, or name a wildcard.
 */
import { MIB, STORED_SIZE_FACTOR } from '../chains/size.ts'
import { MAX_GATEWAY_ROUTE_BYTES } from '../entries/gateway-size.ts'

const MAX_RENDERED_BYTES = STORED_SIZE_FACTOR * MAX_GATEWAY_ROUTE_BYTES

export const GATEWAY_TOO_LARGE = `the gateway's routes would take more than ${MAX_RENDERED_BYTES / MIB} MiB of configuration`

/** Returns the parts of a gateway that do not fit. The largest go first, so that one service cannot displace the others. */
export function selectOversized<T>(parts: readonly T[], bytesOf: (part: T) => number): ReadonlySet<T> {
  const sized = parts.map((part) => ({ part, bytes: bytesOf(part) })).sort((a, b) => a.bytes - b.bytes)
  let left = MAX_RENDERED_BYTES
  const oversized = new Set<T>()
  for (const { part, bytes } of sized) {
    left -= bytes
    if (left < 0) oversized.add(part)
  }
  return oversized
}
