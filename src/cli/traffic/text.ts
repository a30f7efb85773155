/**
 * Renders observed traffic as tables, with notes about gaps in the data.
 */
import { joinLines, splitQualifiedName } from '#base'
import type { EgressCall, TrafficCoverage, TrafficEdge, TrafficStats, TrafficSummary } from '#codec'
import { formatColumns } from '../columns.ts'
import { humanDuration } from '../human-duration.ts'
import type { TcpPort } from './tcp-ports.ts'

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
  const share = Status === 'partial' ? 'some calls' : 'the calls'
  return [
    ...(Status === 'ok'
      ? []
      : [`${Status}${Detail === '' ? '' : ` (${Detail})`}, so ${share} from this datacenter are missing`]),
    ...(IsTruncated ? ['a limit was reached, so some calls are missing'] : []),
    ...(silent.length === 0
      ? []
      : [`calls from these services are missing, because a proxy does not report its traffic: ${namesText(silent)}`]),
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

/** The tables of `hanse traffic`. */
export type TrafficView = 'services' | 'edges' | 'pods' | 'outside' | 'egress'

/** What `formatTrafficSummary` shows. */
export interface TrafficTextOptions {
  readonly view: TrafficView
  readonly showsCodes: boolean
  readonly tcpPorts: readonly TcpPort[]
}

const NAME_TITLES = {
  services: ['Service', 'Datacenter'],
  edges: ['Source', 'From', 'Destination', 'To'],
  pods: ['Service', 'Datacenter', 'Pod', 'Node'],
}
const OUTSIDE_TITLES = [
  'Service',
  'Datacenter',
  'Port',
  'Address',
  'Caller',
  'Connections',
  'Result',
  'First seen',
  'Last seen',
]
const EGRESS_TITLES = [
  'Caller',
  'Datacenter',
  'Destination',
  'Port',
  'Connections',
  'Result',
  'First seen',
  'Last seen',
]
const ORIGINS: Readonly<Record<string, string>> = { joining: '(no sidecar yet)', mesh: '(hidden)' }

const serviceCells = (service: string, datacenter: string): string[] => [
  service === '' ? '(hidden)' : displayServiceName(service),
  datacenter || EMPTY_CELL,
]

const statusesText = ({ Statuses }: TrafficStats): string =>
  Object.entries(Statuses ?? {})
    .map(([status, count]) => `${status}:${count}`)
    .join(',') || EMPTY_CELL

const egressCells = (row: EgressCall): string[] => [
  ...serviceCells(row.Service, row.Datacenter),
  row.RouteBackend ? `route:${displayServiceName(row.RouteBackend)}` : row.ServerName || row.Address || '(others)',
  ...[row.Port || EMPTY_CELL, row.Connections].map(String),
  row.IsBlocked ? 'blocked' : 'passed',
  ...[row.FirstMs, row.LastMs].map(formatTimestamp),
]

/** Sorting by name keeps each row in its place under -watch. */
const sorted = (rows: readonly string[][]) => rows.toSorted((a, b) => (a.join('\0') < b.join('\0') ? -1 : 1))

/** Returns the start of the table of `-egress`, which is shown below the mesh's own calls. */
function egressSection({ Egress }: TrafficSummary): string[] {
  const rows = sorted((Egress ?? []).map(egressCells))
  const more =
    rows.length > MAX_NAMES_SHOWN ? `\nand ${rows.length - MAX_NAMES_SHOWN} more; use -egress to see all` : ''
  return [`Calls that leave the mesh\n\n${formatColumns([EGRESS_TITLES, ...rows.slice(0, MAX_NAMES_SHOWN)])}${more}`]
}

/** Names the datacenters that dropped records of egress. */
export const describeEgressGaps = ({ Datacenters }: TrafficSummary): string[] =>
  (Datacenters ?? [])
    .filter(({ IsEgressTruncated }) => IsEgressTruncated)
    .map(({ Datacenter }) => `${Datacenter}: a limit was reached, so some calls that leave the mesh are missing`)

function rowsOf(summary: TrafficSummary, { view, showsCodes }: TrafficTextOptions): string[][] {
  const cells = (figures: TrafficStats) => [...figureCells(figures), ...(showsCodes ? [statusesText(figures)] : [])]
  switch (view) {
    case 'services':
      return (summary.Services ?? []).map((row) => [
        ...serviceCells(row.Service, row.Datacenter),
        ...cells(row.Figures),
      ])
    case 'edges':
      return (summary.Edges ?? []).map((row) => [
        ...serviceCells(row.Source, row.SourceDatacenter),
        ...serviceCells(row.Destination, row.DestinationDatacenter),
        ...cells(row.Figures),
      ])
    case 'pods':
      return (summary.Instances ?? []).map((row) => [
        ...serviceCells(row.Service, row.Datacenter),
        row.Instance,
        row.Node,
        // A denied call never reaches the pod, so 0 would mislead.
        ...cells(row.Figures).with(FIGURE_TITLES.indexOf('Denied'), EMPTY_CELL),
      ])
    case 'egress':
      return (summary.Egress ?? []).map(egressCells)
    case 'outside':
      return (summary.OutsideCallers ?? []).map((row) => [
        ...serviceCells(row.Service, row.Datacenter),
        String(row.Port),
        row.Address || '(others)',
        displayServiceName(row.Caller) || (ORIGINS[row.Origin] ?? EMPTY_CELL),
        String(row.Connections),
        row.IsRefused ? 'refused' : 'admitted',
        ...[row.FirstMs, row.LastMs].map(formatTimestamp),
      ])
  }
}

function emptyText({ Edges }: TrafficSummary, view: TrafficView, period: string): string {
  if (view === 'outside') return `No sidecar reported a caller without mTLS from ${period}.`
  if (view === 'egress')
    return `No sidecar reported a call that leaves the mesh from ${period}. Sidecars report them if their namespace has the label hanse/egress.`
  if (view === 'pods') return `No Envoy sidecar passed a call to its application from ${period}.`
  // An empty services table does not always mean that there is no traffic: the selected services may make calls but
  // receive none.
  return Edges?.length
    ? `No calls received from ${period}. Use -edges to see outbound calls.`
    : `No calls from ${period}.`
}

function namesText(all: readonly string[]): string {
  const names = [...new Set(all)]
  const more = names.length > MAX_NAMES_SHOWN ? ` and ${names.length - MAX_NAMES_SHOWN} more` : ''
  return `${names.slice(0, MAX_NAMES_SHOWN).join(', ')}${more}`
}

/** Names each caller whose own sidecar closed its connections, because they were not HTTP. */
export const describeProtocolErrors = (edges: readonly TrafficEdge[]): string[] =>
  edges
    .filter(({ Source, Figures }) => Source !== '' && Figures.ProtocolErrors > 0)
    .map(
      ({ Source, Destination }) =>
        `connections from ${displayServiceName(Source)} to ${displayServiceName(Destination)} failed with protocol errors: the caller sent TLS or other non-HTTP bytes to an HTTP or gRPC port; set that port's protocol to tcp`,
    )

/** Names the callers whose requests a rate limit has rejected. A service's total is shown if no caller is known. */
function describeRateLimited({ RateLimited }: TrafficSummary): string[] {
  const nameOf = (service: string, datacenter: string) => `${displayServiceName(service)} in ${datacenter}`
  const byService = Map.groupBy(RateLimited ?? [], ({ Service, Datacenter }) => nameOf(Service, Datacenter))
  return [...byService].map(([service, rows]) => {
    const callers = rows
      .filter(({ Caller }) => Caller !== '')
      .sort((a, b) => b.Requests - a.Requests)
      .map(({ Caller, CallerDatacenter }) => nameOf(Caller, CallerDatacenter))
    const last = formatTimestamp(Math.max(...rows.map(({ LastMs }) => LastMs)))
    return `${service}: a rate limit rejected requests from ${namesText(callers) || 'its clients'}, last at ${last}`
  })
}

/** Says what a table of figures leaves out. */
function omissions({ Edges, OutsideCallers, Datacenters }: TrafficSummary, tcpPorts: readonly TcpPort[]): string[] {
  const portsText = (rows: readonly Pick<TcpPort, 'Service' | 'Port'>[]) =>
    namesText(rows.map(({ Service, Port }) => `${displayServiceName(Service)}:${Port}`))
  const byResult = Map.groupBy(OutsideCallers ?? [], ({ IsRefused }) =>
    IsRefused ? 'refused connections without mTLS' : 'also called from outside the mesh',
  )
  const byCause = Map.groupBy(tcpPorts, ({ Reason, Fix }) => `${Reason}; ${Fix}`)
  return [
    ...new Set(describeProtocolErrors(Edges ?? []).slice(0, MAX_NAMES_SHOWN)),
    ...[...byCause].map(([cause, ports]) => `${portsText(ports)}: treated as TCP, because ${cause}`),
    ...[...byResult].map(([result, rows]) => `${portsText(rows)}: ${result}; use -outside to see the callers`),
    ...(Datacenters ?? [])
      .filter(({ LacksInstances }) => LacksInstances)
      .map(({ Datacenter }) => `${Datacenter}: some pods are missing, because a server reached a limit`),
  ]
}

/** Renders one table, and the notes below it. */
export function formatTrafficSummary(summary: TrafficSummary, options: TrafficTextOptions): string {
  const { view, showsCodes, tcpPorts } = options
  const hasFigures = view !== 'outside' && view !== 'egress'
  const titles = hasFigures
    ? [...NAME_TITLES[view], ...FIGURE_TITLES, ...(showsCodes ? ['Codes'] : [])]
    : { outside: OUTSIDE_TITLES, egress: EGRESS_TITLES }[view]
  const rows = sorted(rowsOf(summary, options))
  const period = formatTimeRange(summary.StartMs, summary.EndMs)
  const table =
    rows.length === 0 ? emptyText(summary, view, period) : `Calls from ${period}\n\n${formatColumns([titles, ...rows])}`
  // `MeshDestinationsOnly` blocks calls without any label, and must not change the output that its users' scripts read.
  const appendsEgress = hasFigures && (summary.Egress ?? []).some(({ IsBlocked }) => !IsBlocked)
  const notes = [
    ...(hasFigures ? [...describeRateLimited(summary), ...omissions(summary, tcpPorts)] : []),
    ...(appendsEgress || view === 'egress' ? describeEgressGaps(summary) : []),
    ...describeTrafficDataGaps(summary),
    ...findPartialTrafficCoverage([summary]).map(formatPartialTrafficCoverage),
  ]
  return [table, ...(appendsEgress ? egressSection(summary) : []), joinLines(notes)].filter(Boolean).join('\n\n')
}
