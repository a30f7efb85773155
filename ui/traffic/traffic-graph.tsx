/**
 * The traffic graph. Nodes and edge labels are HTML links and buttons, layered over an SVG that draws the lines.
 */
import { Fragment } from 'preact'
import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks'
import { nameWithoutNamespace } from '../intentions/namespaces.ts'
import { HealthIcon } from '../parts/health.tsx'
import { pluralize } from '../parts/parts.tsx'
import {
  errorRate,
  formatCompactNumber,
  formatTrafficStats,
  formatTrafficVolume,
  latencyText,
  percentText,
  sumTrafficStats,
  trafficHealth,
} from '../parts/traffic-figures.ts'
import type { TrafficStats } from '../server/traffic.ts'
import { formatCallLabel, type ServicePairTraffic, severityRank, trafficSeverity, trafficVolume } from './calls.ts'
import type { GraphEdge, GraphNode, TrafficGraphData } from './graph.ts'
import { ARROW_WIDTH, type EdgePath, LABEL_WIDTH, type LayoutBox, layOutTrafficGraph, ROW_HEIGHT } from './layout.ts'
import { trafficPageUrl } from './links.ts'
import { wordsWithin } from './names.ts'

/** Minimum zoom factor. A graph that is still too wide at this scale scrolls horizontally. */
const MIN_ZOOM = 0.85
/** If the graph has more edges than this, edge labels include the caller's name, because lines become hard to trace. */
const MAX_PLAIN_EDGES = 12
/** The number of characters that fit in an edge's label. */
const LABEL_CHARACTERS = 13
/** A node taller than this many pixels shows its name at the top, since its middle may be off the screen. */
const MAX_CENTERED_HEIGHT = 400
/**
 * The border width of a datacenter's band plus its title's padding, in pixels. Used to align the title with the first
 * column.
 */
const BAND_TITLE_INSET = 5

interface TrafficGraphProps {
  readonly graph: TrafficGraphData
  readonly datacenters: readonly string[]
  /** Each service's total inbound traffic, keyed by `<datacenter>/<service>`. */
  readonly totals: ReadonlyMap<string, TrafficStats>
  readonly focus: string
  readonly onOpen: (call: ServicePairTraffic) => void
}

export function TrafficGraph({ graph, datacenters, totals, focus, onOpen }: TrafficGraphProps) {
  const frame = useRef<HTMLDivElement>(null)
  const [available, setAvailable] = useState(0)
  useLayoutEffect(() => {
    const measure = () => setAvailable(frame.current?.clientWidth ?? 0)
    measure()
    // Observe the element instead of the window, because the available width also changes when the page gets a scroll
    // bar.
    const observer = new ResizeObserver(() => requestAnimationFrame(measure))
    if (frame.current !== null) observer.observe(frame.current)
    return () => observer.disconnect()
  }, [])
  const { width, height, left, bands, boxes, routes } = useMemo(
    () => layOutTrafficGraph(graph, datacenters, available),
    [graph, datacenters.join('\n'), available],
  )
  // The key of the node or edge under the pointer or with the keyboard focus.
  const [pointed, setPointed] = useState('')
  const lit = new Set(graph.edges.filter(({ key, from, to }) => [key, from.key, to.key].includes(pointed)))
  const litKeys = new Set([...lit].flatMap(({ key, from, to }) => [key, from.key, to.key]))
  const pointing = (key: string) => {
    const [enter, leave] = [() => setPointed(key), () => setPointed('')]
    return { onPointerEnter: enter, onPointerLeave: leave, onFocus: enter, onBlur: leave, 'data-lit': litKeys.has(key) }
  }
  const nodes = new Map(graph.nodes.map((node) => [node.key, node]))
  const busiest = Math.max(1, ...graph.edges.map(({ figures }) => trafficVolume(figures)))
  // Sort the highlighted and most severe edges last, so that they are painted on top where lines cross.
  const lines = graph.edges.toSorted(
    (left, right) =>
      Number(lit.has(left)) - Number(lit.has(right)) || severityRank(right.figures) - severityRank(left.figures),
  )
  const namesCaller = graph.edges.length > MAX_PLAIN_EDGES
  const zoom = Math.max(MIN_ZOOM, Math.min(1, Math.floor((100 * available) / width) / 100))
  return (
    <div class="traffic-graph" ref={frame}>
      <div style={{ minWidth: `${width}px`, height: `${height}px`, zoom: String(zoom) }}>
        {bands.map(({ datacenter, top, height }) => (
          <div key={datacenter} class="band" style={{ top: `${top}px`, height: `${height}px` }}>
            <bdi style={{ marginLeft: `${left - BAND_TITLE_INSET}px` }}>{datacenter}</bdi>
          </div>
        ))}
        <svg width={width} height={height} aria-hidden="true">
          {lines.map((edge) => {
            const { path = '', x = 0, y = 0 } = routes.get(edge.key) ?? {}
            const state = lit.size === 0 ? '' : lit.has(edge) ? 'lit' : 'dimmed'
            return (
              <g key={edge.key} class={`${trafficSeverity(edge.figures)} ${state}`}>
                <path d={path} stroke-width={1.25 + 2.25 * Math.sqrt(trafficVolume(edge.figures) / busiest)} />
                <polygon points={`${x},${y} ${x - ARROW_WIDTH - 1},${y - 5} ${x - ARROW_WIDTH - 1},${y + 5}`} />
              </g>
            )
          })}
        </svg>
        {[...boxes].map(([key, box]) => {
          const node = nodes.get(key)
          if (node === undefined) return null
          const entering = graph.edges
            .flatMap((edge) => {
              const route = edge.to === node ? routes.get(edge.key) : undefined
              return route === undefined ? [] : [{ edge, route }]
            })
            .sort((left, right) => left.route.y - right.route.y)
          const isFocus = !node.isGroup && node.end.key === focus
          return (
            <Fragment key={key}>
              {entering.map(({ edge, route }) => (
                <EdgeLabel
                  key={edge.key}
                  {...{ edge, route, namesCaller }}
                  events={pointing(edge.key)}
                  onOpen={onOpen}
                />
              ))}
              <Node node={node} box={box} total={totals.get(node.end.key)} isFocus={isFocus} events={pointing(key)} />
            </Fragment>
          )
        })}
      </div>
    </div>
  )
}

type Events = Readonly<Record<'onPointerEnter' | 'onPointerLeave' | 'onFocus' | 'onBlur', () => void>> & {
  /** Whether the element is the caller, callee or label of a highlighted edge. */
  readonly 'data-lit': boolean
}

function styleOf({ left, top, width, height }: LayoutBox) {
  return { left: `${left}px`, top: `${top}px`, width: `${width}px`, height: `${height}px` }
}

/** A short label for the traffic's most severe problem, such as "3 denied"; empty if there is none. */
function problemText(figures: TrafficStats): string {
  if (trafficSeverity(figures) === 'denied') return `${formatCompactNumber(figures.Denied)} denied`
  const share = errorRate(figures)
  return share ? `${percentText(share)} errors` : ''
}

interface NodeProps {
  readonly node: GraphNode
  readonly box: LayoutBox
  readonly total: TrafficStats | undefined
  readonly isFocus: boolean
  readonly events: Events
}

function Node({ node, box, total, isFocus, events }: NodeProps) {
  const { end, label, datacenter, isGroup, services, received } = node
  const atTop = box.height > MAX_CENTERED_HEIGHT && { alignContent: 'start', paddingTop: '10px' }
  const common = { style: { ...styleOf(box), ...atTop }, title: label, ...events }
  if (end.service === '') {
    return (
      <span {...common} class="node hidden-callers" title="Services that your token cannot read">
        {label}
      </span>
    )
  }
  const where = <span class="unseen"> in {datacenter}, </span>
  if (isGroup) {
    // Check each call separately. In the namespace's total error rate, a busy service would mask the failures of a
    // low-traffic service.
    const troubled = received.filter(({ figures }) => trafficSeverity(figures) !== 'passing')
    const isCritical = troubled.some(({ figures }) => trafficSeverity(figures) !== 'warning')
    const count = new Set(troubled.map(({ to }) => to.key)).size
    const sum = sumTrafficStats(received.map(({ figures }) => figures))
    return (
      <a {...common} class="node group" href={trafficPageUrl({ namespace: label, datacenter })}>
        <bdi class="name">{label}</bdi>
        {where}
        <small>{pluralize(services.size, 'service')}</small>
        {count === 0 ? (
          <small>{formatTrafficVolume(sum)}</small>
        ) : (
          <small class={isCritical ? 'wrong' : 'doubtful'}>{count} with problems</small>
        )}
      </a>
    )
  }
  const health = total === undefined ? 'passing' : trafficHealth(total)
  const latency = total === undefined || total.P95Ms === null ? '' : `p95 ${latencyText(total.P95Ms)}`
  return (
    <a {...common} class="node" href={trafficPageUrl({ focus: end.key })} aria-current={isFocus ? 'true' : undefined}>
      <span>
        <bdi class="name">{nameWithoutNamespace(end.service, end.namespace)}</bdi>
        {health !== 'passing' && <HealthIcon health={health} />}
      </span>
      {where}
      <span>
        {end.namespace !== undefined && <small class="namespace">{end.namespace}</small>}
        {latency !== '' && <small>{latency}</small>}
      </span>
    </a>
  )
}

interface EdgeLabelProps {
  readonly edge: GraphEdge
  readonly route: EdgePath
  readonly namesCaller: boolean
  readonly events: Events
  readonly onOpen: (call: ServicePairTraffic) => void
}

/**
 * An edge's label: the request rate above the line, and a problem or the caller's name below it. A click opens the
 * details dialog or, if the edge combines several service pairs, a graph of just those pairs.
 */
function EdgeLabel({ edge, route: { x, y }, namesCaller, events, onOpen }: EdgeLabelProps) {
  const { from, to, calls, figures } = edge
  const description = `${formatCallLabel(edge)}: ${formatTrafficStats(figures)}`
  const common = {
    class: `edge ${trafficSeverity(figures)}`,
    style: styleOf({ left: x - LABEL_WIDTH, top: y - ROW_HEIGHT / 2, width: LABEL_WIDTH, height: ROW_HEIGHT }),
    title: description,
    ...events,
  }
  const problem = problemText(figures)
  const caller = from.isGroup ? from.label : nameWithoutNamespace(from.label, from.end.namespace)
  const content = (
    <>
      <span class="unseen">{formatCallLabel(edge)}: </span>
      <span>{formatTrafficVolume(figures)}</span>{' '}
      {problem === '' && namesCaller ? (
        <bdi aria-hidden="true">{wordsWithin(caller, LABEL_CHARACTERS)}</bdi>
      ) : (
        <strong>{problem}</strong>
      )}
    </>
  )
  const [call] = calls
  if (call !== undefined && calls.length === 1) {
    return (
      <button {...common} type="button" onClick={() => onOpen(call)}>
        {content}
      </button>
    )
  }
  const focus = [from, to].find(({ isGroup }) => !isGroup)?.end.key
  return (
    <a {...common} href={trafficPageUrl({ source: from.end.groupKey, destination: to.end.groupKey, focus })}>
      {content}
    </a>
  )
}
