/**
 * Assigns the nodes of a call graph to columns, so that most calls go from left to right.
 */

/** An edge between two nodes, by their keys. */
export interface LayoutEdge {
  readonly from: string
  readonly to: string
}

/**
 * The number of columns beyond `maxColumns` that the graph may use to keep its calls running from left to right. That
 * layout is easier to read, even if it needs some scrolling.
 */
const EXTRA_COLUMNS = 2

/**
 * Puts each node to the right of its callers, except where a call closes a cycle. If that takes too many columns,
 * each node is put to the right of its nearest caller only, and nodes that would fall beyond `maxColumns` go in the
 * last column.
 *
 * @returns each node's zero-based column index; no column is left empty
 */
export function assignGraphColumns(
  nodes: readonly string[],
  links: readonly LayoutEdge[],
  maxColumns: number,
): Map<string, number> {
  const callees = Map.groupBy(
    links.filter(({ from, to }) => from !== to),
    ({ from }) => from,
  )
  const calleesOf = (node: string) => (callees.get(node) ?? []).map(({ to }) => to)
  const called = new Set(nodes.flatMap(calleesOf))
  // Start the traversal at nodes that have no callers. A cycle may have no such node; then start at the node with the
  // most callees.
  const starts = nodes.toSorted(
    (left, right) =>
      Number(called.has(left)) - Number(called.has(right)) || calleesOf(right).length - calleesOf(left).length,
  )
  const longest = byLongestPath(starts, calleesOf)
  if (Math.max(0, ...longest.values()) < maxColumns + EXTRA_COLUMNS) return longest
  const columns = new Map(starts.filter((node) => !called.has(node)).map((node) => [node, 0]))
  for (const start of starts) {
    if (!columns.has(start)) columns.set(start, 0)
    // A map's iterator also visits the entries that are added on the way, which makes this a breadth-first search.
    for (const [node, column] of columns)
      for (const callee of calleesOf(node))
        if (!columns.has(callee)) columns.set(callee, Math.min(column + 1, maxColumns - 1))
  }
  return columns
}

/**
 * Once a column has more than this many nodes from one datacenter, additional nodes are moved to emptier columns if
 * possible.
 */
const COLUMN_SOFT_LIMIT_NODES = 6

/**
 * Shifts each connected component of the graph to the right if the columns there are emptier. For a large mesh, only
 * the most severe edges are drawn. Those edges are mostly unconnected, so without this step they would all start in the
 * first column.
 *
 * @param bands - each node's datacenter, which is drawn as a horizontal band
 * @param fitting - the number of columns that fit without scrolling
 */
export function balanceGraphColumns(
  columns: ReadonlyMap<string, number>,
  links: readonly LayoutEdge[],
  bands: ReadonlyMap<string, string>,
  fitting: number,
): Map<string, number> {
  const last = Math.max(fitting - 1, ...columns.values())
  const placed = new Map<string, number>()
  const loadAt = (node: string, column: number) =>
    [...placed].filter(([other, at]) => at === column && bands.get(other) === bands.get(node)).length
  for (const group of connectedGroups([...columns.keys()], links).sort((left, right) => right.length - left.length)) {
    const own = group.map((node) => [node, columns.get(node) ?? 0] as const)
    const costs = Array.from({ length: 1 + last - Math.max(...own.map(([, column]) => column)) }, (_, shift) =>
      Math.max(COLUMN_SOFT_LIMIT_NODES, ...own.map(([node, column]) => loadAt(node, column + shift))),
    )
    const shift = costs.indexOf(Math.min(...costs))
    for (const [node, column] of own) placed.set(node, column + shift)
  }
  return placed
}

function connectedGroups(nodes: readonly string[], links: readonly LayoutEdge[]): string[][] {
  const left = new Set(nodes)
  const groups: string[][] = []
  for (const start of left) {
    const group = new Set([start])
    for (const node of group) {
      left.delete(node)
      for (const { from, to } of links) if (from === node || to === node) group.add(from).add(to)
    }
    groups.push([...group])
  }
  return groups
}

function byLongestPath(starts: readonly string[], calleesOf: (node: string) => readonly string[]): Map<string, number> {
  const seen = new Set<string>()
  const callersFirst: string[] = []
  const visit = (node: string) => {
    if (seen.has(node)) return
    seen.add(node)
    for (const callee of calleesOf(node)) visit(callee)
    callersFirst.unshift(node)
  }
  for (const start of starts) visit(start)
  const columns = new Map<string, number>()
  const done = new Set<string>()
  for (const node of callersFirst) {
    const column = columns.get(node) ?? 0
    columns.set(node, column)
    done.add(node)
    for (const callee of calleesOf(node))
      if (!done.has(callee)) columns.set(callee, Math.max(columns.get(callee) ?? 0, column + 1))
  }
  return columns
}
