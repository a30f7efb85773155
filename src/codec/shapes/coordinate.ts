/**
 * Network coordinates (Vivaldi) of nodes and of datacenters.
 */
import { float, jsonOmitEmpty, list, pointer, string, struct } from '../schema/schema.ts'
import { queryMeta } from './common.ts'

/** A network coordinate. All dimensions are in seconds. */
export const Coordinate = struct('Coordinate', { Vec: list(float), Error: float, Adjustment: float, Height: float })
export type Coordinate = ReturnType<typeof Coordinate.of>

/** The coordinate of a node, as its agent last reported it. */
export const NodeCoordinate = struct('NodeCoordinate', {
  Node: string,
  Segment: string,
  Partition: jsonOmitEmpty(string),
  Coord: pointer(Coordinate),
})
export type NodeCoordinate = ReturnType<typeof NodeCoordinate.of>

/** Reports the coordinate of a node to the servers. */
export const CoordinateUpdateRequest = struct('CoordinateUpdateRequest', {
  Datacenter: string,
  Node: string,
  Segment: string,
  Coord: pointer(Coordinate),
  Token: string,
})
export type CoordinateUpdateRequest = ReturnType<typeof CoordinateUpdateRequest.of>

/** Response with node coordinates. */
export const IndexedCoordinates = struct('IndexedCoordinates', { Coordinates: list(NodeCoordinate), ...queryMeta })
export type IndexedCoordinates = ReturnType<typeof IndexedCoordinates.of>

/** The WAN pool coordinates of one datacenter's servers. */
export const DatacenterMap = struct('DatacenterMap', {
  Datacenter: string,
  AreaID: string,
  Coordinates: list(NodeCoordinate),
})
export type DatacenterMap = ReturnType<typeof DatacenterMap.of>
