/**
 * Layout of the federation map: sizes, positions and link paths.
 */

/** Sizes in SVG units, which equal pixels unless the map is scaled down. */
export interface FederationMapDimensions {
  readonly width: number
  readonly height: number
  /** Width and height of a datacenter's box. */
  readonly box: readonly [number, number]
  /** Number of characters of a datacenter's name that fit in the box. */
  readonly letters: number
}

/**
 * Lines are bent if there are at least this many datacenters, because a straight line could then pass behind another
 * datacenter's box.
 */
const MIN_COUNT_FOR_BEND = 7
/** How far a bent line's midpoint is pulled toward the map's center, from 0 to 1. */
const BEND = 0.18

/** Minimum width of the map with two datacenters side by side. */
const MIN_WIDTH = 460

/**
 * Chooses sizes by the number of datacenters.
 * @param room - the available width in pixels
 */
export function chooseMapDimensions(count: number, room: number): FederationMapDimensions {
  if (count === 2) return { width: Math.max(MIN_WIDTH, room), height: 64, box: [190, 60], letters: 19 }
  if (count <= 6) return { width: 600, height: 300, box: [160, 56], letters: 15 }
  return { width: 780, height: 560, box: [142, 48], letters: 13 }
}

/** A position on the map: [x, y]. */
export type Point = readonly [number, number]

/** Places datacenters on an ellipse that touches all sides of the map. */
export function layOutDatacenters(count: number, { width, height, box }: FederationMapDimensions): readonly Point[] {
  const start = count === 2 ? Math.PI : -Math.PI / 2
  const points = Array.from({ length: count }, (_, index): Point => {
    const angle = start + (2 * Math.PI * index) / count
    return [Math.cos(angle), Math.sin(angle)]
  })
  const spread = (axis: 0 | 1, size: number, margin: number) => {
    const values = points.map((point) => point[axis])
    const [least, most] = [Math.min(...values), Math.max(...values)]
    const isLine = most - least < 0.01
    return (value: number) =>
      isLine ? size / 2 : Math.round(margin + ((size - 2 * margin) * (value - least)) / (most - least))
  }
  const across = spread(0, width, box[0] / 2 + 1)
  const down = spread(1, height, box[1] / 2 + 1)
  return points.map(([x, y]): Point => [across(x), down(y)])
}

/** A line between two datacenters, as one path for each half. */
export interface LinkSvgPaths {
  readonly middle: Point
  readonly from: string
  readonly to: string
}

/**
 * Builds the line between two points. With many datacenters, the line is bent to pass between the other datacenters'
 * boxes.
 */
export function buildLinkSvgPaths(
  from: Point,
  to: Point,
  { width, height }: FederationMapDimensions,
  count: number,
): LinkSvgPaths {
  const bend = count < MIN_COUNT_FOR_BEND ? 0 : BEND
  const between = ([x1, y1]: Point, [x2, y2]: Point, share: number): Point => [
    x1 + (x2 - x1) * share,
    y1 + (y2 - y1) * share,
  ]
  const straight = between(from, to, 0.5)
  const centre: Point = [width / 2, height / 2]
  const middle = between(straight, centre, bend)
  // A quadratic curve's control point is twice as far out as the curve's apex.
  const pull = between(straight, centre, 2 * bend)
  const half = (end: Point) => `M${end} Q${between(end, pull, 0.5)} ${middle}`
  return { middle, from: half(from), to: half(to) }
}
