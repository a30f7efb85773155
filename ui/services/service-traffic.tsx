/**
 * The traffic tab: charts of the calls that a service received and made, and the metrics of each caller and callee.
 */
import { type NamespaceLookup, useNamespaces } from '../intentions/namespaces.ts'
import { Notice, QueryResultView } from '../parts/parts.tsx'
import { calledServiceUrl, pageUrl } from '../parts/router.ts'
import { FilterSelect, type ListFilter, selectedFilterValue } from '../parts/search.tsx'
import { MissingTrafficBanner, NonReportingServicesNotice } from '../parts/traffic-coverage.tsx'
import { hasOnlyConnections, TRAFFIC_WINDOW_FILTER } from '../parts/traffic-figures.ts'
import { withQueryParams } from '../server/request.ts'
import { type TrafficSeries, type TrafficSummary, useTraffic, useTrafficSeries } from '../server/traffic.ts'
import { EgressCalls } from './egress-calls.tsx'
import { FiguresTable } from './figures-table.tsx'
import {
  filterNonReportingServices,
  findCallersAndCallees,
  type ServiceRef,
  type TrafficPeer,
} from './observed-calls.ts'
import { OutsideCallers } from './outside-callers.tsx'
import { ServiceName } from './service-name.tsx'
import { TcpPorts } from './tcp-ports.tsx'
import { TrafficCharts } from './traffic-charts.tsx'

/** The time window options, without "last minute", which has too few data points for a chart. */
const PERIOD: ListFilter = {
  ...TRAFFIC_WINDOW_FILTER,
  options: Object.fromEntries(Object.entries(TRAFFIC_WINDOW_FILTER.options).filter(([value]) => value !== '1m')),
}

/** Shows the traffic of a service's instances in one datacenter. */
export function ServiceTraffic({ datacenter, service }: { readonly datacenter: string; readonly service: string }) {
  const period = selectedFilterValue(PERIOD)
  const query = { service, datacenter, window: period }
  const [series, summary] = [useTrafficSeries(query), useTraffic({ ...query, pods: 'true' })]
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
      {callers.length + callees.length === 0 && !summary.Instances && !summary.OutsideCallers && !summary.Egress && (
        <Notice title={`No calls in the ${period}`}>
          <p>Sidecars and gateways report the calls that go through the mesh, every few seconds.</p>
        </Notice>
      )}
      <TcpPorts
        datacenter={service.datacenter}
        service={service.name}
        hasOnlyConnections={hasOnlyConnections(series.InboundTotal)}
      />
      {callers.length > 0 && (
        <section aria-labelledby="inbound-heading">
          <h2 id="inbound-heading">Calls received</h2>
          <TrafficCharts steps={series.Inbound ?? []} total={series.InboundTotal} sinceMs={sinceMs} />
          <PeerTable heading="Caller" peers={callers} {...table} />
        </section>
      )}
      <Pods summary={summary} datacenter={service.datacenter} />
      <OutsideCallers callers={summary.OutsideCallers ?? []} />
      {callees.length > 0 && (
        <section aria-labelledby="outbound-heading">
          <h2 id="outbound-heading">Calls made</h2>
          <TrafficCharts steps={series.Outbound ?? []} total={series.OutboundTotal} sinceMs={sinceMs} />
          <PeerTable heading="Callee" peers={callees} {...table} />
        </section>
      )}
      <EgressCalls calls={summary.Egress ?? []} datacenters={coverage} />
      <NonReportingServicesNotice datacenters={filterNonReportingServices(coverage, [service, ...callers])} />
    </>
  )
}

function Pods({ summary, datacenter }: { readonly summary: TrafficSummary; readonly datacenter: string }) {
  const instances = summary.Instances ?? []
  if (instances.length === 0) return null
  // Outside Kubernetes, instances on different nodes often have the same ID.
  const needsNodes = new Set(instances.map(({ Instance }) => Instance)).size < instances.length
  const rows = instances.map(({ Node, Instance, Figures }) => ({
    key: `${Instance}/${Node}`,
    name: <bdi>{needsNodes ? `${Instance} on ${Node}` : Instance}</bdi>,
    figures: Figures,
  }))
  return (
    <section aria-labelledby="instances-heading">
      <h2 id="instances-heading">Calls to each instance</h2>
      <FiguresTable heading="Instance" rows={rows} without="Denied" />
      {summary.Datacenters?.some((each) => each.Datacenter === datacenter && each.LacksInstances) && (
        <p class="soft">Some instances are missing, because a server reached a limit.</p>
      )}
    </section>
  )
}

interface PeerTableProps {
  readonly heading: string
  readonly datacenter: string
  readonly peers: readonly TrafficPeer[]
  readonly namespaceOf: NamespaceLookup
}

function PeerTable({ heading, datacenter, peers, namespaceOf }: PeerTableProps) {
  const rows = peers.map(({ name, datacenter: where, figures }) => ({
    key: `${name}/${where}`,
    figures,
    name: (
      <>
        {name === '' ? (
          <span class="soft">services that your token cannot read</span>
        ) : (
          <a href={calledServiceUrl(where, name, 'traffic')}>
            <ServiceName name={name} namespace={namespaceOf(name)} />
          </a>
        )}{' '}
        {where !== datacenter && where !== '' && <bdi class="badge">{where}</bdi>}
      </>
    ),
  }))
  return <FiguresTable heading={heading} rows={rows} />
}
