/**
 * The geometry of the traffic graph, in pixels: a horizontal band for each datacenter, and columns from callers to
 * callees.
 *
 * The layout reserves space so that nothing overlaps. Each node has one row per inbound edge, with room for the edge's
 * label. An edge that crosses a column runs through a lane, which is a gap reserved between that column's nodes.
 * Positions depend only on which nodes and edges exist, so they do not move when the metrics change.
 */
import { nameWithoutNamespace } from '../intentions/namespaces.ts'
import { assignGraphColumns, balanceGraphColumns } from './columns.ts'
import type { GraphEdge, GraphNode, TrafficGraphData } from './graph.ts'
import { lineLengthFor } from './names.ts'

/** The width of the edge label area to the left of a node, and the height of one label's row. */
export const [LABEL_WIDTH, ROW_HEIGHT] = [88, 42]
export const ARROW_WIDTH = 7
const [MIN_NODE_WIDTH, MAX_NODE_WIDTH] = [136, 320]
/** A generous average for a character of a name, and the room for a node's padding and health icon. */
const [CHARACTER_WIDTH, NODE_INSET] = [7.8, 42]
const [NODE_HEIGHT, TALL_NODE_HEIGHT, LANE_HEIGHT] = [46, 64, 2]
/** The vertical distance between parallel edges that cross a column together. */
const TRACK_GAP = 6
/** A service name longer than this may wrap, so it gets a taller node. */
const CHARACTERS_PER_LINE = 12
/** Minimum and maximum width of the gap between columns, where edges curve. */
const [MIN_BEND, MAX_BEND] = [42, 200]
/**
 * The shape of the U-turns in edges that run backwards. `MIN_SWING` is the minimum horizontal bulge of a U-turn. A
 * U-turn taller than `LONG_TURN` bulges across most of the gap between columns.
 */
const [MIN_SWING, LONG_TURN] = [22, 500]
const [PADDING, BAND_TITLE, BAND_GAP, SPACING] = [16, 36, 10, 12]
/** The layout may always use this many columns, even if the graph must then scroll horizontally. */
const MIN_COLUMNS = 4

export interface LayoutBox {
  readonly left: number
  readonly top: number
  readonly width: number
  readonly height: number
}

/** An edge's SVG path, and the point at which it enters its callee. */
export interface EdgePath {
  readonly path: string
  readonly x: number
  readonly y: number
}

export interface TrafficGraphLayout {
  readonly width: number
  readonly height: number
  /**
   * The x position of the first column. Datacenter titles are placed here, because edges run only horizontally within a
   * column and so cannot cross a title.
   */
  readonly left: number
  readonly bands: readonly { readonly datacenter: string; readonly top: number; readonly height: number }[]
  /** Each node's bounding box, by node key. Ordered by datacenter, then column, then row. */
  readonly boxes: ReadonlyMap<string, LayoutBox>
  /** Each edge's path, by edge key. */
  readonly routes: ReadonlyMap<string, EdgePath>
}

/** Vertical space in a column, reserved for either a node or a lane (a gap through which edges cross the column). */
interface Slot {
  readonly datacenter: string
  readonly column: number
  height: number
  readonly neighbours: Slot[]
  /** If this slot is a lane: the destination node of each edge that passes through the lane. */
  readonly callees: Slot[]
  /** The vertical centre. */
  y: number
}

/**
 * Lays out a graph.
 * @param datacenters - the datacenter names, in top-to-bottom order
 * @param available - the width to fill; the result is wider if the columns do not fit
 */
export function layOutTrafficGraph(
  graph: TrafficGraphData,
  datacenters: readonly string[],
  available: number,
): TrafficGraphLayout {
  const pitch = MIN_BEND + LABEL_WIDTH + MIN_NODE_WIDTH
  const links = graph.edges.map(({ from, to }) => ({ from: from.key, to: to.key }))
  const bandOfNode = new Map(graph.nodes.map(({ key, datacenter }) => [key, datacenter]))
  const visibleColumns = 1 + Math.floor((available - 2 * PADDING - MIN_NODE_WIDTH) / pitch)
  const byCalls = assignGraphColumns([...bandOfNode.keys()], links, Math.max(MIN_COLUMNS, visibleColumns))
  const columns = balanceGraphColumns(byCalls, links, bandOfNode, visibleColumns)
  const { slots, nodeSlots, chains } = slotsOf(graph, columns)
  const count = Math.max(0, ...columns.values()) + 1
  const widths = Array.from({ length: count }, (_, column) => {
    const own = graph.nodes.filter(({ key }) => columns.get(key) === column)
    return Math.min(MAX_NODE_WIDTH, Math.max(MIN_NODE_WIDTH, ...own.map(widthFor)))
  })
  const widthOf = ({ column }: Slot) => widths[column] ?? MIN_NODE_WIDTH
  const widthBefore = (column: number) => widths.slice(0, column).reduce((sum, width) => sum + width, 0)
  const bands = arrange(slots, datacenters, count)

  // Add a left margin for edge labels only if an edge ends in the first column. Add a right margin for U-turns only if
  // an edge starts in the last column.
  const before = graph.edges.some(({ to }) => columns.get(to.key) === 0) ? LABEL_WIDTH + MIN_BEND / 2 : 0
  const after = graph.edges.some(({ from }) => columns.get(from.key) === count - 1) ? MIN_BEND / 2 : 0
  const fixed = 2 * PADDING + before + after + widthBefore(count) + (count - 1) * LABEL_WIDTH
  const bend = Math.max(MIN_BEND, Math.min(MAX_BEND, Math.floor((available - fixed) / Math.max(1, count - 1))))
  const leftOf = ({ column }: Slot) => PADDING + before + widthBefore(column) + column * (bend + LABEL_WIDTH)
  const roomAfter = (column: number) => (column < 0 || column === count - 1 ? MIN_BEND / 2 + PADDING : bend)

  const boxes = new Map<string, LayoutBox>()
  const routes = new Map<string, EdgePath>()
  const bandOf = (slot: Slot) => bands.findIndex(({ datacenter }) => datacenter === slot.datacenter)
  const inReadingOrder = [...nodeSlots].sort(
    ([, left], [, right]) => bandOf(left) - bandOf(right) || left.column - right.column || left.y - right.y,
  )
  for (const [node, slot] of inReadingOrder) {
    boxes.set(node.key, {
      left: leftOf(slot),
      top: slot.y - slot.height / 2,
      width: widthOf(slot),
      height: slot.height,
    })
    const entering = [...chains]
      .filter(([edge]) => edge.to === node)
      .sort(([, left], [, right]) => (left.at(-2)?.y ?? 0) - (right.at(-2)?.y ?? 0))
    for (const [row, [edge, chain]] of entering.entries()) {
      const y = slot.y + (row - (entering.length - 1) / 2) * ROW_HEIGHT
      routes.set(edge.key, { path: pathOf(chain, y, leftOf, roomAfter, widthOf), x: leftOf(slot), y })
    }
  }
  const last = bands.at(-1)
  const height = last ? last.top + last.height : 0
  return { width: fixed + (count - 1) * bend, height, left: PADDING + before, bands, boxes, routes }
}

/** The width at which a node's name breaks only between words. A namespace shares its line with the latency. */
function widthFor({ isGroup, label, end: { service, namespace } }: GraphNode): number {
  const characters = isGroup
    ? label.length
    : Math.max(lineLengthFor(nameWithoutNamespace(service, namespace)), (namespace?.length ?? 0) + 5)
  return Math.ceil(characters * CHARACTER_WIDTH) + NODE_INSET
}

function newSlot(datacenter: string, column: number, height: number): Slot {
  return { datacenter, column, height, neighbours: [], callees: [], y: 0 }
}

/**
 * Creates a slot for each node and lane. Also lists the slots that each edge visits: the caller, a lane in each column
 * that the edge crosses, and the callee.
 */
function slotsOf({ nodes, edges }: TrafficGraphData, columns: ReadonlyMap<string, number>) {
  const nodeSlots = new Map<GraphNode, Slot>()
  for (const node of nodes) {
    const rows = edges.filter(({ to }) => to === node).length
    const isTall =
      node.isGroup || nameWithoutNamespace(node.end.service, node.end.namespace).length > CHARACTERS_PER_LINE
    const height = Math.max(isTall ? TALL_NODE_HEIGHT : NODE_HEIGHT, rows * ROW_HEIGHT)
    nodeSlots.set(node, newSlot(node.datacenter, columns.get(node.key) ?? 0, height))
  }
  const lanes = new Map<string, Slot>()
  const chains = new Map<GraphEdge, readonly Slot[]>()
  for (const edge of edges) {
    const [from, to] = [nodeSlots.get(edge.from), nodeSlots.get(edge.to)]
    if (from === undefined || to === undefined) continue
    const isForward = to.column > from.column
    const passed = isForward
      ? Array.from({ length: to.column - from.column - 1 }, (_, step) => from.column + 1 + step)
      : Array.from({ length: from.column - to.column + 1 }, (_, step) => from.column - step)
    // The edges of one caller run side by side in one lane, which keeps the graph small.
    const between = passed.map((column) => {
      const key = `${column} ${edge.from.key}`
      const lane = lanes.get(key) ?? newSlot(from.datacenter, column, LANE_HEIGHT)
      lanes.set(key, lane)
      lane.height = LANE_HEIGHT + lane.callees.length * TRACK_GAP
      lane.callees.push(to)
      return lane
    })
    let previous = from
    for (const slot of [...between, to]) {
      previous.neighbours.push(slot)
      slot.neighbours.push(previous)
      previous = slot
    }
    chains.set(edge, [from, ...between, to])
  }
  return { slots: [...nodeSlots.values(), ...lanes.values()], nodeSlots, chains }
}

/** Sets the vertical positions: each slot moves towards its neighbours, which removes most crossings. */
function arrange(slots: readonly Slot[], order: readonly string[], count: number): TrafficGraphLayout['bands'] {
  const byDatacenter = Map.groupBy(slots, ({ datacenter }) => datacenter)
  let top = 0
  const bands = [...new Set([...order, ...byDatacenter.keys()])].flatMap((datacenter) => {
    const own = byDatacenter.get(datacenter)
    if (own === undefined) return []
    const stacks = Array.from({ length: count }, (_, column) => own.filter((slot) => slot.column === column))
    const height = BAND_TITLE + Math.max(...stacks.map(heightOf)) + SPACING
    const band = { datacenter, top, height, stacks }
    top += height + BAND_GAP
    return [band]
  })
  const sweep = (direction: 1 | -1, isFirst = false) => {
    for (let step = 0; step < count; step++) {
      const column = direction === 1 ? step : count - 1 - step
      for (const { top, height, stacks } of bands) {
        const [start, end] = [top + BAND_TITLE, top + height - SPACING]
        const wanted = (stacks[column] ?? []).map((slot) => {
          const placed = slot.neighbours.filter((other) => (column - other.column) * direction >= (isFirst ? 1 : 0))
          const mean = placed.reduce((sum, other) => sum + other.y, 0) / placed.length
          return { slot, y: placed.length > 0 ? mean : isFirst ? (start + end) / 2 : slot.y }
        })
        stack(wanted, start, end)
      }
    }
  }
  sweep(1, true)
  for (const direction of [-1, 1, -1, 1] as const) sweep(direction)
  return bands.map(({ datacenter, top, height }) => ({ datacenter, top, height }))
}

function heightOf(slots: readonly Slot[]): number {
  return slots.reduce((sum, { height }) => sum + height + SPACING, -SPACING)
}

/**
 * Places a column's slots as close as possible to their preferred y positions. Slots that would overlap are stacked
 * into a block, centred on their mean preferred position.
 */
function stack(wanted: readonly { slot: Slot; y: number }[], start: number, end: number): void {
  const blocks: { slots: Slot[]; sum: number; top: number }[] = []
  for (const { slot, y } of wanted.toSorted((left, right) => left.y - right.y)) {
    const block = { slots: [slot], sum: y, top: 0 }
    for (;;) {
      const height = heightOf(block.slots)
      block.top = Math.round(Math.max(start, Math.min(end - height, block.sum / block.slots.length - height / 2)))
      const above = blocks.at(-1)
      if (above === undefined || above.top + heightOf(above.slots) + SPACING <= block.top) break
      blocks.pop()
      block.slots.unshift(...above.slots)
      block.sum += above.sum
    }
    blocks.push(block)
  }
  for (let { slots, top } of blocks) {
    for (const slot of slots) {
      slot.y = top + slot.height / 2
      top += slot.height + SPACING
    }
  }
}

/**
 * Returns the y position at which the edge to `callee` runs through a lane. Edges in a lane have the same vertical
 * order as their callees.
 */
function trackOf({ y, callees }: Slot, callee: Slot): number {
  const track = callees.toSorted((left, right) => left.y - right.y).indexOf(callee)
  return y + (track - (callees.length - 1) / 2) * TRACK_GAP
}

/**
 * Builds an edge's SVG path through the slots in `chain`. If the callee is not to the right of the caller, the path
 * makes a U-turn, runs left, and makes a second U-turn into the callee.
 */
function pathOf(
  chain: readonly Slot[],
  endY: number,
  leftOf: (slot: Slot) => number,
  roomAfter: (column: number) => number,
  widthOf: (slot: Slot) => number,
): string {
  const [from, ...rest] = chain
  const callee = rest.at(-1)
  if (from === undefined || callee === undefined) return ''
  let [x, y, previous, heading] = [leftOf(from) + widthOf(from), from.y, from, 1]
  let path = `M${x} ${y}`
  for (const [index, slot] of rest.entries()) {
    const isLast = index === rest.length - 1
    const isTurn = slot.column === previous.column
    if (isTurn) heading = -heading
    const [left, right] = [
      leftOf(slot) - LABEL_WIDTH,
      isLast ? leftOf(slot) - ARROW_WIDTH : leftOf(slot) + widthOf(slot),
    ]
    const [entry, exit] = heading === 1 ? [left, right] : [right, left]
    const nextY = isLast ? endY : trackOf(slot, callee)
    // Make taller U-turns wider, so that U-turns between the same two columns nest instead of overlapping.
    const room = roomAfter(heading === 1 ? slot.column - 1 : slot.column)
    const swing = Math.round(MIN_SWING + (room - MIN_SWING) * Math.tanh(Math.abs(nextY - y) / LONG_TURN))
    const control = isTurn ? x - heading * swing : (x + entry) / 2
    path += `C${control} ${y} ${control} ${nextY} ${entry} ${nextY}H${exit}`
    ;[x, y, previous] = [exit, nextY, slot]
  }
  return path
}
