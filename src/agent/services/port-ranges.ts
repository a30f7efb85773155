/**
 * The ranges from which an agent assigns ports to sidecars and to exposed checks.
 */

/** Both ends are included. As in Consul, a 0 at either end disables the assignment. */
export interface PortRange {
  readonly first: number
  readonly last: number
}

export interface AssignedPortRanges {
  /** For sidecars whose definition does not specify a port. */
  readonly sidecar: PortRange
  /** For checks that are exposed through a sidecar. */
  readonly expose: PortRange
}

export const DEFAULT_PORT_RANGES: AssignedPortRanges = {
  sidecar: { first: 21_000, last: 21_255 },
  expose: { first: 21_500, last: 21_755 },
}

export type TakenPorts = Pick<ReadonlySet<number>, 'has'>

export function lowestFreePort({ first, last }: PortRange, taken: TakenPorts): number | undefined {
  if (first === 0) return undefined
  for (let port = first; port <= last; port++) if (!taken.has(port)) return port
  return undefined
}
