/**
 * Estimates round-trip times between datacenters and between nodes from their network coordinates.
 */

/** A Vivaldi network coordinate; all values are in seconds. */
export interface Coordinate {
  readonly Vec: readonly number[]
  readonly Adjustment: number
  readonly Height: number
}

/** The servers of a datacenter with their coordinates. */
export interface DatacenterCoordinates {
  readonly Datacenter: string
  readonly Coordinates: readonly { readonly Coord: Coordinate }[] | null
}

/** The median round-trip time between the servers of two datacenters, in milliseconds; undefined if unknown. */
export function medianDatacenterRttMs(
  all: readonly DatacenterCoordinates[],
  from: string,
  to: string,
): number | undefined {
  const of = (name: string) => all.find(({ Datacenter }) => Datacenter === name)?.Coordinates ?? []
  const times = of(from)
    .flatMap((one) => of(to).map((other) => coordinateRttMs(one.Coord, other.Coord)))
    .sort((left, right) => left - right)
  return times[Math.floor(times.length / 2)]
}

/** The round-trip time between two coordinates, in milliseconds. */
export function coordinateRttMs(one: Coordinate, other: Coordinate): number {
  const straight = Math.hypot(...one.Vec.map((value, index) => value - (other.Vec[index] ?? 0)))
  const seconds = straight + one.Height + other.Height
  const adjusted = seconds + one.Adjustment + other.Adjustment
  return (adjusted > 0 ? adjusted : seconds) * 1_000
}
