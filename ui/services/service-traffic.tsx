/**
 * The traffic tab: charts of the calls that a service received and made, and the metrics of each caller and callee.
 */
import { useState } from 'preact/hooks'
import { type NamespaceLookup, useNamespaces } from '../intentions/namespaces.ts'
import { Notice, QueryResultView } from '../parts/parts.tsx'
import { pageUrl } from '../parts/router.ts'
import { FilterSelect, type ListFilter, selectedFilterValue } from '../parts/search.tsx'
import { MissingTrafficBanner, NonReportingServicesNotice } from '../parts/traffic-coverage.tsx'
import {
  errorRate,
  formatCompactNumber,
  formatTrafficVolume,
  latencyText,
  NO_VALUE_PLACEHOLDER,
  percentText,
  TRAFFIC_WINDOW_FILTER,
} from '../parts/traffic-figures.ts'
import { withQueryParams } from '../server/request.ts'
import {
  type TrafficSeries,
  type TrafficStats,
  type TrafficSummary,
  useTraffic,
  useTrafficSeries,
} from '../server/traffic.ts'
import {
  filterNonReportingServices,
  findCallersAndCallees,
  type ServiceRef,
  type TrafficPeer,
} from './observed-calls.ts'
import { ServiceName } from './service-name.tsx'
import { TrafficCharts } from './traffic-charts.tsx'

/** The time window options, without "last minute", which has too few data points for a chart. */
const PERIOD: ListFilter = {
  ...TRAFFIC_WINDOW_FILTER,
  options: Object.fromEntries(Object.entries(TRAFFIC_WINDOW_FILTER.options).filter(([value]) => value !== '1m')),
}
/** Number of callers or callees shown, busiest first, until the user expands the table. */
const INITIAL_PEER_COUNT = 10

/** Shows the traffic of a service's instances in one datacenter. */
export function ServiceTraffic({ datacenter, service }: { readonly datacenter: string; readonly service: string }) {
  const period = selectedFilterValue(PERIOD)
  const query = { service, datacenter, window: period }
  const [series, summary] = [useTrafficSeries(query), useTraffic(query)]
  const error = series.error ?? summary.error
  const live = {
    ...(series.value && summary.value && { value: { series: series.value, summary: summary.value } }),
    ...(error && { error }),
    isPartial: summary.isPartial === true,
  }
  return (
    <>
      <div class="search period">
        <FilterSelect filter={PERIOD} />
        <a href={withQueryParams(pageUrl(datacenter, 'traffic'), { focus: `${datacenter}/${service}` })}>
          Show in the traffic graph
        </a>
      </div>
      <QueryResultView live={live} needs={`service:read on ${service}`}>
        {(value) => (
          <Figures service={{ name: service, datacenter }} period={PERIOD.options[period] ?? ''} {...value} />
        )}
      </QueryResultView>
    </>
  )
}

interface FiguresProps {
  readonly service: ServiceRef
  readonly period: string
  readonly series: TrafficSeries
  readonly summary: TrafficSummary
}

function Figures({ service, period, series, summary }: FiguresProps) {
  const { callers, callees } = findCallersAndCallees(summary, service)
  const namespaceOf = useNamespaces([...callers, ...callees].map(({ name }) => name))
  const coverage = summary.Datacenters ?? []
  const starts = coverage.map(({ SinceMs }) => SinceMs).filter((ms) => ms > 0)
  const sinceMs = starts.length === 0 ? 0 : Math.min(...starts)
  const table = { datacenter: service.datacenter, namespaceOf }
  return (
    <>
      <MissingTrafficBanner datacenters={coverage} />
      {callers.length + callees.length === 0 && (
        <Notice title={`No calls in the ${period}`}>
          <p>Sidecars and gateways report the calls that go through the mesh, every few seconds.</p>
        </Notice>
      )}
      {callers.length > 0 && (
        <section aria-labelledby="inbound-heading">
          <h2 id="inbound-heading">Calls received</h2>
          <TrafficCharts steps={series.Inbound ?? []} total={series.InboundTotal} sinceMs={sinceMs} />
          <PeerTable heading="Caller" peers={callers} {...table} />
        </section>
      )}
      {callees.length > 0 && (
        <section aria-labelledby="outbound-heading">
          <h2 id="outbound-heading">Calls made</h2>
          <TrafficCharts steps={series.Outbound ?? []} total={series.OutboundTotal} sinceMs={sinceMs} />
          <PeerTable heading="Callee" peers={callees} {...table} />
        </section>
      )}
      <NonReportingServicesNotice datacenters={filterNonReportingServices(coverage, [service, ...callers])} />
    </>
  )
}

const COLUMNS: Readonly<Record<string, (figures: TrafficStats) => string>> = {
  Volume: (figures) => formatTrafficVolume(figures) || NO_VALUE_PLACEHOLDER,
  Errors: (figures) => percentText(errorRate(figures)),
  Denied: ({ Denied }) => formatCompactNumber(Denied),
  p50: ({ P50Ms }) => latencyText(P50Ms),
  p95: ({ P95Ms }) => latencyText(P95Ms),
  p99: ({ P99Ms }) => latencyText(P99Ms),
}

interface PeerTableProps {
  readonly heading: string
  readonly datacenter: string
  readonly peers: readonly TrafficPeer[]
  readonly namespaceOf: NamespaceLookup
}

function PeerTable({ heading, datacenter, peers, namespaceOf }: PeerTableProps) {
  const [isAll, setAll] = useState(false)
  const weightOf = ({ figures }: TrafficPeer) => figures.Requests || figures.Connections + figures.Denied
  const shown = peers
    .toSorted((left, right) => weightOf(right) - weightOf(left) || left.name.localeCompare(right.name))
    .slice(0, isAll ? undefined : INITIAL_PEER_COUNT)
  return (
    <>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: a wide table must be scrollable by keyboard */}
      <div class="scrolled" tabIndex={0}>
        <table class="peers" aria-label={`${heading}s`}>
          <thead>
            <tr>
              {[heading, ...Object.keys(COLUMNS)].map((name) => (
                <th scope="col" key={name}>
                  {name}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {shown.map(({ name, datacenter: where, figures }) => (
              <tr key={`${where}/${name}`}>
                <th scope="row">
                  {name === '' ? (
                    <span class="soft">services that your token cannot read</span>
                  ) : (
                    <a href={pageUrl(where, 'services', name, 'traffic')}>
                      <ServiceName name={name} namespace={namespaceOf(name)} />
                    </a>
                  )}{' '}
                  {where !== datacenter && where !== '' && <bdi class="badge">{where}</bdi>}
                </th>
                {Object.entries(COLUMNS).map(([column, text]) => (
                  <td key={column}>{text(figures)}</td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {peers.length > shown.length && (
        <button type="button" onClick={() => setAll(true)}>
          Show {peers.length - shown.length} more
        </button>
      )}
    </>
  )
}
