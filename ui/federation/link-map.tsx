/**
 * The federation map: datacenters with their mesh gateways, and a line between each pair. Each line has two halves. The
 * half next to a datacenter shows the health of that datacenter's outgoing connection.
 */
import type { RefObject } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import type { DatacenterStatus } from '#client'
import { pluralize } from '../parts/parts.tsx'
import {
  errorRate,
  formatTrafficStats,
  formatTrafficVolume,
  percentText,
  trafficHealth,
} from '../parts/traffic-figures.ts'
import { formatByteRate, formatMilliseconds } from '../parts/units.tsx'
import type { TrafficStats } from '../server/traffic.ts'
import { type DatacenterLink, linkCallStats, linkThroughput } from './directions.ts'
import { healthOfDatacenter, isUnknown } from './federation.ts'
import {
  buildLinkSvgPaths,
  chooseMapDimensions,
  type FederationMapDimensions,
  type LinkSvgPaths,
  layOutDatacenters,
  type Point,
} from './map-layout.ts'
import { tunnelRoleText } from './status-parts.tsx'
import { tunnelLabel } from './tunnels.tsx'

/** With more datacenters than this, the lines cross, so only the selected link is labeled. */
const MAX_LABELLED = 3

export interface FederationMapProps {
  /** Each datacenter with its best available status. */
  readonly datacenters: readonly { readonly name: string; readonly status: DatacenterStatus | undefined }[]
  /** The links between datacenters, least healthy first. */
  readonly links: readonly DatacenterLink[]
  readonly chosen: DatacenterLink | undefined
  readonly onLink: (link: DatacenterLink) => void
  readonly onDatacenter: ((name: string) => void) | undefined
}

/** Draws the federation. The adjacent list has the same information for keyboard and screen reader users. */
export function FederationMap({ datacenters, links, chosen, onLink, onDatacenter }: FederationMapProps) {
  const drawing = useRef<SVGSVGElement>(null)
  const sizes = chooseMapDimensions(datacenters.length, useWidth(drawing))
  const places = layOutDatacenters(datacenters.length, sizes)
  const placeOf = (name: string) => places[datacenters.findIndex((each) => each.name === name)] ?? [0, 0]
  const halvesOf = ({ directions: [{ from, to }] }: DatacenterLink) =>
    buildLinkSvgPaths(placeOf(from), placeOf(to), sizes, datacenters.length)
  const isLabelled = (link: DatacenterLink) => link === chosen || datacenters.length <= MAX_LABELLED
  return (
    <svg
      ref={drawing}
      class={datacenters.length > MAX_LABELLED ? 'map dense' : 'map'}
      viewBox={`0 0 ${sizes.width} ${sizes.height}`}
      aria-hidden="true"
    >
      {/* Reverse the order, so that the least healthy link is painted last and ends up on top. */}
      {links.toReversed().map((link) => (
        // biome-ignore lint/a11y: the list beside the map has a button for each link
        <g key={link.key} class={link === chosen ? 'link chosen' : 'link'} onClick={() => onLink(link)}>
          <title>{tooltipOf(link)}</title>
          <Line link={link} halves={halvesOf(link)} />
        </g>
      ))}
      {links.filter(isLabelled).map((link) => (
        <Label key={link.key} link={link} at={halvesOf(link).middle} />
      ))}
      {datacenters.map(({ name, status }) => (
        // biome-ignore lint/a11y: the selector above the list offers each datacenter
        <g key={name} onClick={() => onDatacenter?.(name)}>
          <title>{name}</title>
          <DatacenterBox name={name} status={status} at={placeOf(name)} sizes={sizes} />
        </g>
      ))}
    </svg>
  )
}

/** Tracks an element's content width in pixels. */
function useWidth(element: RefObject<Element | null>): number {
  const [width, setWidth] = useState(0)
  useEffect(() => {
    const observer = new ResizeObserver(([entry]) => setWidth(Math.round(entry?.contentRect.width ?? 0)))
    if (element.current !== null) observer.observe(element.current)
    return () => observer.disconnect()
  }, [element])
  return width
}

/** Returns a link's tooltip text. Tooltips are needed because a map with crossing lines has no room for labels. */
function tooltipOf({ directions, rttMs: tookMs }: DatacenterLink): string {
  const lines = directions.map(
    ({ from, to, words, calls }) =>
      `${from} → ${to}: ${words}${calls === undefined ? '' : `, ${formatTrafficStats(calls)}`}`,
  )
  return [
    ...lines,
    ...new Set(directions.flatMap((each) => tunnelLabel(each) ?? [])),
    ...(tookMs === undefined ? [] : [`round trip ${formatMilliseconds(tookMs)}`]),
  ].join('\n')
}

/** Line width on a log scale: one more pixel for each tenfold increase in throughput above 1 kB/s. */
const widthOf = (rate: number) => 1.5 + Math.min(5, Math.max(0, Math.log10(Math.max(rate, 1)) - 3))

function Line({ link, halves }: { readonly link: DatacenterLink; readonly halves: LinkSvgPaths }) {
  const [there, back] = link.directions
  const width = widthOf(linkThroughput(link) ?? 0)
  return (
    <>
      <path class="around" d={`${halves.from} ${halves.to}`} />
      <path class={`half ${there.health}`} stroke-width={width} d={halves.from} />
      <path class={`half ${back.health}`} stroke-width={width} d={halves.to} />
      {link.health === 'critical' && (
        <g transform={`translate(${halves.middle})`} class="cut">
          <circle r="9" />
          <path d="M-3.5-3.5l7 7M3.5-3.5l-7 7" />
        </g>
      )}
    </>
  )
}

/** Shows the tunnel and the round-trip time on the line, the service calls above it, and the throughput below it. */
function Label({ link, at: [x, y] }: { readonly link: DatacenterLink; readonly at: Point }) {
  const rate = linkThroughput(link)
  const tunnel = link.directions.map(tunnelLabel).find(Boolean)
  if (link.health === 'critical')
    return tunnel === undefined ? null : (
      <text class="label" x={x} y={y + 26}>
        {tunnel}
      </text>
    )
  const path = [tunnel, link.rttMs !== undefined && formatMilliseconds(link.rttMs)].filter(Boolean).join(', ')
  const calls = linkCallStats(link)
  return (
    <>
      {calls !== undefined && (
        <text class={`label calls ${trafficHealth(calls)}`} x={x} y={y - 14}>
          {callsText(calls)}
        </text>
      )}
      {path !== '' && (
        <text class="label" x={x} y={y + 4}>
          {path}
        </text>
      )}
      {rate !== undefined && (
        <text class="label rate" x={x} y={y + 22}>
          {formatByteRate(rate)}
        </text>
      )}
    </>
  )
}

/**
 * Formats a link's call volume and error rate. Denied calls are omitted to save space; they do not indicate a link
 * problem.
 */
function callsText(calls: TrafficStats): string {
  const share = errorRate(calls)
  return share ? `${formatTrafficVolume(calls)}, ${percentText(share)} errors` : formatTrafficVolume(calls)
}

interface DatacenterBoxProps {
  readonly name: string
  readonly status: DatacenterStatus | undefined
  readonly at: Point
  readonly sizes: FederationMapDimensions
}

function DatacenterBox({ name, status, at: [x, y], sizes: { box, letters } }: DatacenterBoxProps) {
  const [width, height] = box
  const gateways = status?.Gateways ?? []
  const healthy = gateways.filter((each) => each.Healthy && !isUnknown(each, 'Healthy')).length
  const isUnobserved = healthy === 0 && gateways.some((each) => isUnknown(each, 'Healthy'))
  const known =
    healthy === gateways.length
      ? pluralize(healthy, 'gateway')
      : `${healthy} of ${pluralize(gateways.length, 'gateway')}`
  const count = isUnobserved ? 'unknown' : known
  const role = tunnelRoleText(status)
  // The box has no room for the longer role beside the count.
  const words = role === 'hub' ? `${role}, ${count}` : (role ?? count)
  return (
    <g class={`place ${healthOfDatacenter(status)}`} transform={`translate(${x - width / 2} ${y - height / 2})`}>
      <rect width={width} height={height} rx="8" />
      <circle cx="15" cy={height / 2 - 7} r="4" />
      <text class="name" x="26" y={height / 2 - 2}>
        {name.length > letters ? `${name.slice(0, letters - 1)}…` : name}
      </text>
      <text class={healthy === gateways.length ? '' : healthy === 0 ? 'cut-off' : 'lacking'} x="26" y={height / 2 + 14}>
        {words}
      </text>
    </g>
  )
}
