/**
 * The Traffic page: the calls between the services of all datacenters, as a graph and as a table.
 */
import { useMemo, useRef, useState } from 'preact/hooks'
import { useDatacenters } from '../federation/federation.ts'
import { ANY_NAMESPACE, buildNamespaceFilter, useNamespaces } from '../intentions/namespaces.ts'
import { formatCountOfTotal, Notice, Page, QueryResultView } from '../parts/parts.tsx'
import { calledServiceUrl, currentRoute } from '../parts/router.ts'
import { type ListFilter, NothingFound, SearchBar, searchText, selectedFilterValue } from '../parts/search.tsx'
import { TrafficText } from '../parts/traffic-cells.tsx'
import { MissingTrafficBanner, NonReportingServicesNotice } from '../parts/traffic-coverage.tsx'
import { TRAFFIC_WINDOW_FILTER } from '../parts/traffic-figures.ts'
import { type TrafficStats, type TrafficSummary, useTraffic } from '../server/traffic.ts'
import { EgressCalls } from '../services/egress-calls.tsx'
import { OutsideCallers } from '../services/outside-callers.tsx'
import { CallDetailsDialog } from './call-dialog.tsx'
import { CALL_SORT_OPTIONS, CallTable } from './call-table.tsx'
import {
  type CallFilter,
  edgesToServicePairTraffic,
  filterCalls,
  filterOutsideCalls,
  type ServicePairTraffic,
} from './calls.ts'
import { buildTrafficGraph, type TrafficGraphData } from './graph.ts'
import { trafficPageUrl } from './links.ts'
import { TrafficGraph } from './traffic-graph.tsx'

const ONLY: ListFilter = {
  name: 'only',
  label: 'Calls',
  options: { all: 'all', errors: 'with errors', denied: 'denied', remote: 'across datacenters' },
}
const GROUPING: ListFilter = {
  name: 'group',
  label: 'Group',
  options: { auto: 'if large', services: 'never', namespaces: 'by namespace' },
}

export function TrafficPage({ datacenter }: { readonly datacenter: string }) {
  const live = useTraffic({ window: selectedFilterValue(TRAFFIC_WINDOW_FILTER) })
  const edges = live.value?.Edges
  const outside = live.value?.OutsideCallers ?? []
  const egress = live.value?.Egress ?? []
  const namespaceOf = useNamespaces(
    [
      ...(edges ?? []).flatMap(({ Source, Destination }) => [Source, Destination]),
      ...[...outside, ...egress].map(({ Service }) => Service),
    ],
    { infersUnlisted: true },
  )
  const calls = useMemo(() => edgesToServicePairTraffic(edges ?? [], namespaceOf), [edges, namespaceOf])
  const datacenters = useDatacenters()
  const { filter, choices } = filterOf(calls, datacenters)
  const isDenied = live.isPartial === true && calls.length === 0
  // Store the dialog's state at page level, so that the dialog stays open even if all calls age out of the time window
  // and the graph unmounts.
  const [opened, setOpened] = useState<ServicePairTraffic>()
  return (
    <Page title="Traffic" datacenter={datacenter}>
      <SearchBar label="Search by service" choices={choices} />
      {!isDenied && <MissingTrafficBanner datacenters={live.value?.Datacenters ?? null} />}
      <QueryResultView
        live={live}
        needs="service:read"
        isEmpty={() => calls.length === 0}
        empty={<NoTraffic summary={live.value} />}
      >
        {(summary) => <Calls datacenter={datacenter} {...{ datacenters, summary, calls, filter }} onOpen={setOpened} />}
      </QueryResultView>
      <OutsideCallers callers={filterOutsideCalls(outside, filter, namespaceOf)} />
      <EgressCalls
        calls={filterOutsideCalls(egress, filter, namespaceOf)}
        datacenters={live.value?.Datacenters ?? []}
      />
      {calls.length > 0 && live.value !== undefined && <LateStart summary={live.value} />}
      <NonReportingServicesNotice datacenters={live.value?.Datacenters ?? null} />
      {opened !== undefined && (
        <CallDetailsDialog
          key={opened.key}
          datacenter={datacenter}
          call={calls.find(({ key }) => key === opened.key) ?? opened}
          onClose={() => setOpened(undefined)}
        />
      )}
    </Page>
  )
}

/**
 * Reads the filters from the URL. A selected namespace or datacenter stays in its dropdown even if it has no traffic.
 */
function filterOf(calls: readonly ServicePairTraffic[], datacenters: readonly string[]) {
  const parameter = (name: string) => currentRoute.value.query.get(name) ?? ''
  const namespace = parameter('namespace').replace(ANY_NAMESPACE, '')
  const datacenter = parameter('datacenter')
  const filter: CallFilter = {
    text: searchText(),
    namespace,
    datacenter,
    focus: parameter('focus'),
    source: parameter('source'),
    destination: parameter('destination'),
    only: selectedFilterValue(ONLY),
  }
  const namespaces = buildNamespaceFilter([
    namespace || undefined,
    ...calls.flatMap(({ from, to }) => [from.namespace, to.namespace]),
  ])
  const names = [...new Set([...datacenters, datacenter || (datacenters[0] ?? '')])]
  const where: ListFilter = {
    name: 'datacenter',
    label: 'Datacenter',
    options: Object.fromEntries([['*', 'any'], ...names.map((name) => [name, name])]),
  }
  const choices = [
    TRAFFIC_WINDOW_FILTER,
    names.length > 1 ? where : undefined,
    namespaces,
    ONLY,
    namespaces && GROUPING,
    CALL_SORT_OPTIONS,
  ]
  return { filter, choices: choices.filter((choice) => choice !== undefined) }
}

/**
 * Warns if a server started collecting traffic data partway through the time window. This happens after a restart,
 * which discards the server's traffic data.
 */
function LateStart({ summary: { Datacenters, StartMs } }: { readonly summary: TrafficSummary }) {
  const late = (Datacenters ?? []).filter(({ SinceMs }) => SinceMs > StartMs).map(({ Datacenter }) => Datacenter)
  if (late.length === 0) return null
  return (
    <p class="soft said">
      Servers of <bdi>{late.join(', ')}</bdi> started to collect traffic data during this period, so earlier calls may
      be missing.
    </p>
  )
}

function NoTraffic({ summary }: { readonly summary: TrafficSummary | undefined }) {
  const isReported = summary?.Datacenters?.some(({ Proxies }) => Proxies > 0)
  const isFiltered = summary?.Datacenters?.some(({ IsFiltered }) => IsFiltered)
  return (
    <Notice title={`No traffic in the ${TRAFFIC_WINDOW_FILTER.options[selectedFilterValue(TRAFFIC_WINDOW_FILTER)]}`}>
      <p>
        {isReported ? '' : 'No proxy is reporting. '}A call through the mesh appears here within a few seconds
        {isFiltered ? ', if your token can read the destination service' : ''}.
      </p>
    </Notice>
  )
}

interface CallsProps {
  readonly datacenter: string
  readonly datacenters: readonly string[]
  readonly summary: TrafficSummary
  readonly calls: readonly ServicePairTraffic[]
  readonly filter: CallFilter
  readonly onOpen: (call: ServicePairTraffic) => void
}

function Calls({ datacenter, datacenters, summary, calls, filter, onOpen }: CallsProps) {
  const grouping = selectedFilterValue(GROUPING)
  const view = JSON.stringify([filter, grouping])
  const selected = useMemo(() => filterCalls(calls, filter), [calls, view])
  const drawn = useRef({ view, keys: new Set<string>() })
  const graph = useMemo(() => {
    const next = buildTrafficGraph(
      selected,
      filter,
      grouping,
      drawn.current.view === view ? drawn.current.keys : new Set(),
    )
    drawn.current = { view, keys: new Set(next.edges.map(({ key }) => key)) }
    return next
  }, [selected])
  const totals = useMemo(
    () =>
      new Map(
        (summary.Services ?? []).map(({ Datacenter, Service, Figures }) => [`${Datacenter}/${Service}`, Figures]),
      ),
    [summary],
  )
  // Draw the selected service's datacenter at the top, so that callers in other datacenters cannot push the service off
  // the screen.
  const bands = [...new Set([filter.focus.split('/')[0] ?? '', ...datacenters])]
  return (
    <>
      <Selection filter={filter} calls={calls} totals={totals} />
      {selected.length === 0 ? (
        <NothingFound />
      ) : (
        <>
          <section class="traffic" aria-label="Graph">
            <p class="soft">
              {captionOf(graph)} <SkipToTable />
            </p>
            <TrafficGraph {...{ graph, totals }} datacenters={bands} focus={filter.focus} onOpen={onOpen} />
          </section>
          <section class="traffic">
            <h2 id="calls" tabIndex={-1}>
              {formatCountOfTotal(selected.length, calls.length, 'edge')}
            </h2>
            <CallTable key={view} datacenter={datacenter} calls={selected} onOpen={onOpen} />
          </section>
        </>
      )}
    </>
  )
}

function captionOf({ nodes, edges, omitted }: TrafficGraphData): string {
  const hint = nodes.some(({ isGroup }) => isGroup)
    ? 'Services are grouped by namespace: select a namespace to see its services.'
    : 'Select a service to see only its calls.'
  if (omitted === 0) return hint
  return `${hint} The graph shows ${edges.length} of ${edges.length + omitted} edges: problems first, then the busiest.`
}

function SkipToTable() {
  return (
    <button type="button" class="small" onClick={() => document.getElementById('calls')?.focus()}>
      Go to the table
    </button>
  )
}

interface SelectionProps {
  readonly filter: CallFilter
  readonly calls: readonly ServicePairTraffic[]
  readonly totals: ReadonlyMap<string, TrafficStats>
}

/** Shows the filters that the user set by clicking in the graph, since the search bar does not show them. */
function Selection({ filter: { focus, source, destination }, calls, totals }: SelectionProps) {
  if (focus + source + destination === '') return null
  const split = (key: string) => [key.slice(0, key.indexOf('/')), key.slice(key.indexOf('/') + 1)] as const
  const group = (key: string) => `${split(key)[1] || 'hidden callers'} in ${split(key)[0]}`
  const [datacenter, service] = split(focus)
  const label = calls.flatMap(({ from, to }) => [from, to]).find(({ key }) => key === focus)?.label ?? service
  const total = totals.get(focus)
  return (
    <div class="traffic-selection">
      <p>
        Calls
        {service !== '' && (
          <>
            {' of '}
            <a href={calledServiceUrl(datacenter, service)}>
              <bdi>{label}</bdi> in <bdi>{datacenter}</bdi>
            </a>
          </>
        )}
        {source !== '' && ` from ${group(source)}`}
        {destination !== '' && ` to ${group(destination)}`}
        {total !== undefined && (
          <span class="soft">
            {' '}
            · receives <TrafficText figures={total} />
          </span>
        )}
      </p>
      <a href={trafficPageUrl()}>Show all services</a>
    </div>
  )
}
