/**
 * Estimated round-trip times between the nodes of this datacenter, for `?near=` sorting.
 *
 * Coordinates are read outside the query's transaction, so the query does not watch them. They change constantly, and
 * must not raise the index of a sorted list or wake its blocking queries.
 */
import type { Coordinate as CoordinateRecord, NodeCoordinate, QuerySource } from '#codec'
import { type Coordinate, coordinateDistanceSeconds } from '#gossip'
import type { State } from '#state'

/** Returns the round-trip time in seconds from the source node to a node, or infinity if the node has no coordinate. */
export type NodeRttEstimator = (node: string) => number

/**
 * Returns the distance function for a source node.
 *
 * @returns undefined if the source has no coordinate or is in another datacenter, in which case results stay unsorted
 */
export function createNodeRttEstimator(
  state: State,
  datacenter: string,
  source: QuerySource,
): NodeRttEstimator | undefined {
  if (source.Node === '' || source.DisableNode || (source.Datacenter !== '' && source.Datacenter !== datacenter))
    return undefined
  const sourceNode = source.Node.toLowerCase()
  const coordinates = state.read((tx) => {
    if (tx.coordinates.ofNode(source.Node).length === 0) return undefined
    return tx.coordinates.all()
  }).value
  if (coordinates === undefined) return undefined

  const origins = coordinates.filter(({ Node }) => Node.toLowerCase() === sourceNode)
  const distances = new Map<string, number>()
  for (const place of coordinates) {
    const away = Math.min(...origins.map((origin) => between(origin, place)))
    distances.set(place.Node, Math.min(away, distances.get(place.Node) ?? Number.POSITIVE_INFINITY))
  }
  return (node) => (node.toLowerCase() === sourceNode ? 0 : (distances.get(node) ?? Number.POSITIVE_INFINITY))
}

/**
 * Estimates the round-trip time in seconds. Returns infinity across network segments, whose coordinates are not
 * comparable.
 */
function between(a: NodeCoordinate, b: NodeCoordinate): number {
  if (a.Segment !== b.Segment || a.Coord === null || b.Coord === null) return Number.POSITIVE_INFINITY
  return coordinateDistanceSeconds(toGossipCoordinate(a.Coord), toGossipCoordinate(b.Coord))
}

/** Converts a stored coordinate to the type that the gossip layer uses. */
export function toGossipCoordinate(coordinate: CoordinateRecord): Coordinate {
  return { ...coordinate, Vec: coordinate.Vec ?? [] }
}
