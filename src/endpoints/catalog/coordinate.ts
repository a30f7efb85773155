/**
 * Coordinate.*: network coordinates of nodes and datacenters, used to estimate round-trip times.
 */
import {
  CoordinateUpdateRequest,
  DatacenterMap,
  DCSpecificRequest,
  Empty,
  IndexedCoordinates,
  list,
  NodeSpecificRequest,
} from '#codec'
import { isValidCoordinate } from '#gossip'
import { endpointError } from '../errors.ts'
import { defineCallOperation, defineReadOperation, defineWriteOperation } from '../operation.ts'
import { filterVisibleItems } from '../permissions.ts'
import { toGossipCoordinate } from './distances.ts'

/**
 * Stores a node's coordinate. An update for a node that is not in the catalog yet is dropped, since the node will send
 * another update later.
 */
export const update = defineWriteOperation({
  name: 'Coordinate.Update',
  args: CoordinateUpdateRequest,
  reply: Empty,
  scope: 'datacenter',
  authorize: ({ Node }, permissions) => permissions.need(permissions.allows.nodeWrite(Node), 'node:write', Node),
  async run({ state }, { Node, Segment, Coord }) {
    if (Coord === null || !isValidCoordinate(toGossipCoordinate(Coord))) {
      throw endpointError('INVALID_REQUEST', { text: 'incompatible coordinate' })
    }
    await state.write((tx) => {
      const node = tx.nodes.get(Node)
      if (node !== undefined) tx.putCoordinate({ Node: node.Node, Segment, Partition: '', Coord })
    })
    return Empty.of()
  },
})

export const listNodes = defineReadOperation({
  name: 'Coordinate.ListNodes',
  args: DCSpecificRequest,
  reply: IndexedCoordinates,
  scope: 'datacenter',
  query: (tx) => IndexedCoordinates.of({ Coordinates: tx.coordinates.all() }),
  filter(reply, { allows }) {
    const { items: Coordinates, filtered } = filterVisibleItems(reply.Coordinates, ({ Node }) => allows.nodeRead(Node))
    return { reply: { ...reply, Coordinates }, filtered }
  },
})

/** Returns a node's coordinates, one per network segment. */
export const node = defineReadOperation({
  name: 'Coordinate.Node',
  args: NodeSpecificRequest,
  reply: IndexedCoordinates,
  scope: 'datacenter',
  check(args) {
    if (args.Node === '') throw endpointError('INVALID_REQUEST', { text: 'Must provide node' })
  },
  authorize: ({ Node }, permissions) => permissions.need(permissions.allows.nodeRead(Node), 'node:read', Node),
  query: (tx, args) => IndexedCoordinates.of({ Coordinates: tx.coordinates.ofNode(args.Node) }),
})

/** Lists the servers of every datacenter with their WAN coordinates. */
export const listDatacenters = defineCallOperation({
  name: 'Coordinate.ListDatacenters',
  args: Empty,
  reply: list(DatacenterMap),
  scope: 'here',
  publicReason: 'every member of the WAN pool already knows the coordinates of the servers',
  run: async ({ router }) => [...router.datacenterMaps()],
})
