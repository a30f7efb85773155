/**
 * Renders observed traffic as tables, with notes about gaps in the data.
 */
import { splitQualifiedName } from '#base'
import type { TrafficCoverage, TrafficStats, TrafficSummary } from '#codec'
import { formatColumns } from '../columns.ts'
import { humanDuration } from '../human-duration.ts'

const EMPTY_CELL = '-'
const MAX_NAMES_SHOWN = 20
const FIGURE_TITLES = ['Req/s', 'Success', 'P50', 'P95', 'P99', 'Denied', 'Open', 'Failed', 'Sent/s', 'Received/s']
const BYTE_UNITS = ['B', 'kB', 'MB', 'GB', 'TB']

/** Formats a qualified service name in the CLI's syntax: `shop_api` becomes `shop/api`. */
export function displayServiceName(qualified: string): string {
  const { namespace, name } = splitQualifiedName(qualified)
  return name === qualified ? name : `${namespace}/${name}`
}

export const formatTimestamp = (ms: number): string => new Date(ms).toISOString().replace(/\.\d+Z$/, 'Z')

export const formatTimeRange = (startMs: number, endMs: number): string =>
  `${formatTimestamp(startMs)} to ${formatTimestamp(endMs)} (${humanDuration((endMs - startMs) / 1_000)})`

const threeDigits = (value: number): string => String(value >= 100 ? Math.round(value) : Number(value.toPrecision(3)))

function latencyText(ms: number | null): string {
  if (ms === null) return EMPTY_CELL
  return ms >= 1_000 ? `${threeDigits(ms / 1_000)}s` : `${threeDigits(ms)}ms`
}

function bytesText(bytes: number): string {
  if (bytes === 0) return EMPTY_CELL
  const unit = Math.min(Math.max(Math.floor(Math.log10(bytes) / 3), 0), BYTE_UNITS.length - 1)
  return `${threeDigits(bytes / 1_000 ** unit)}${BYTE_UNITS[unit]}`
}

/** Formats a success rate as a percentage. Rounds down, so that 100% means that no request failed. */
const successText = (rate: number | null): string =>
  rate === null ? EMPTY_CELL : `${Math.floor(rate * 10_000 + 1e-6) / 100}%`

function figureCells(figures: TrafficStats): readonly string[] {
  const seconds = Math.max(figures.DurationMs / 1_000, 1)
  return [
    figures.Requests === 0 ? EMPTY_CELL : threeDigits(figures.RequestsPerSecond),
    successText(figures.SuccessRate),
    ...[figures.P50Ms, figures.P95Ms, figures.P99Ms].map(latencyText),
    ...[figures.Denied, figures.OpenConnections, figures.FailedConnections].map(String),
    ...[figures.BytesSent, figures.BytesReceived].map((bytes) => bytesText(bytes / seconds)),
  ]
}

/** Returns notes that explain why some or all of a datacenter's traffic data is missing. */
function datacenterGaps({ Datacenter, Status, Detail, SilentServices, IsTruncated }: TrafficCoverage): string[] {
  const silent = (SilentServices ?? []).map(displayServiceName)
  const more = silent.length > MAX_NAMES_SHOWN ? ` and ${silent.length - MAX_NAMES_SHOWN} more` : ''
  const share = Status === 'partial' ? 'some calls' : 'the calls'
  return [
    ...(Status === 'ok'
      ? []
      : [`${Status}${Detail === '' ? '' : ` (${Detail})`}, so ${share} from this datacenter are missing`]),
    ...(IsTruncated ? ['a limit was reached, so some calls are missing'] : []),
    ...(silent.length === 0
      ? []
      : [
          `calls from these services are missing, because a proxy does not report its traffic: ${silent.slice(0, MAX_NAMES_SHOWN).join(', ')}${more}`,
        ]),
  ].map((text) => `${Datacenter}: ${text}`)
}

/** Returns notes that explain which calls are missing from a traffic summary, and why. */
export function describeTrafficDataGaps({ Datacenters }: TrafficSummary): string[] {
  const all = Datacenters ?? []
  const filtered = all.filter(({ IsFiltered }) => IsFiltered).map(({ Datacenter }) => Datacenter)
  const where = filtered.length < all.length ? ` in ${filtered.join(', ')}` : ''
  return [
    ...all.flatMap(datacenterGaps),
    ...(filtered.length === 0
      ? []
      : [`the token lacks permission to read some services${where}, so calls to those services are missing`]),
  ]
}

/**
 * A datacenter whose data covers only part of the queried period, because one of its servers did not start collecting
 * traffic data until `SinceMs`.
 */
export type PartialTrafficCoverage = Pick<TrafficCoverage, 'Datacenter' | 'SinceMs'>

/**
 * Lists the datacenters that started collecting traffic data partway through a summary's period. Removes the duplicates
 * that overlapping summaries produce.
 */
export function findPartialTrafficCoverage(summaries: readonly TrafficSummary[]): PartialTrafficCoverage[] {
  const starts = summaries.flatMap(({ Datacenters, StartMs }) =>
    (Datacenters ?? [])
      .filter(({ SinceMs }) => SinceMs > StartMs)
      .map(({ Datacenter, SinceMs }) => ({ Datacenter, SinceMs })),
  )
  return [...new Map(starts.map((each) => [JSON.stringify(each), each])).values()]
}

export const formatPartialTrafficCoverage = ({ Datacenter, SinceMs }: PartialTrafficCoverage): string =>
  `${Datacenter}: calls before ${formatTimestamp(SinceMs)} may be missing, because a server only started collecting traffic data at that time`

export function formatTrafficSummary(summary: TrafficSummary, view: 'services' | 'edges'): string {
  const { StartMs, EndMs } = summary
  const titles = view === 'edges' ? ['Source', 'From', 'Destination', 'To'] : ['Service', 'Datacenter']
  const rows =
    view === 'edges'
      ? (summary.Edges ?? []).map((edge) => [
          edge.Source === '' ? '(hidden)' : displayServiceName(edge.Source),
          edge.SourceDatacenter || EMPTY_CELL,
          displayServiceName(edge.Destination),
          edge.DestinationDatacenter || EMPTY_CELL,
          ...figureCells(edge.Figures),
        ])
      : (summary.Services ?? []).map(({ Service, Datacenter, Figures }) => [
          displayServiceName(Service),
          Datacenter || EMPTY_CELL,
          ...figureCells(Figures),
        ])
  // Sorting by name keeps each row in its place under -watch.
  const keyOf = (row: readonly string[]) => row.slice(0, titles.length).join('\0')
  rows.sort((a, b) => (keyOf(a) < keyOf(b) ? -1 : 1))
  const period = formatTimeRange(StartMs, EndMs)
  // An empty services table does not always mean that there is no traffic: the selected services may make calls but
  // receive none.
  const empty =
    (summary.Edges ?? []).length === 0
      ? `No calls from ${period}.`
      : `No calls received from ${period}. Use -edges to see outbound calls.`
  const table =
    rows.length === 0 ? empty : `Calls from ${period}\n\n${formatColumns([[...titles, ...FIGURE_TITLES], ...rows])}`
  const notes = [
    ...describeTrafficDataGaps(summary),
    ...findPartialTrafficCoverage([summary]).map(formatPartialTrafficCoverage),
  ]
  return notes.length === 0 ? table : `${table}\n\n${notes.join('\n')}`
}
