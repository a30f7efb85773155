/**
 * The table on the Traffic page. It lists every pair of caller and callee, including the pairs that the graph groups or
 * omits.
 */

import { useMemo, useState } from 'preact/hooks'
import { useOffer } from '../parts/permissions.tsx'
import { type ListFilter, selectedFilterValue } from '../parts/search.tsx'
import { deniedClass, errorClass } from '../parts/traffic-cells.tsx'
import {
  errorRate,
  formatCompactNumber,
  formatTrafficVolume,
  latencyText,
  NO_VALUE_PLACEHOLDER,
  percentText,
} from '../parts/traffic-figures.ts'
import { ServiceName } from '../services/service-name.tsx'
import { type CallParticipant, formatCallLabel, type ServicePairTraffic, severityRank, trafficVolume } from './calls.ts'
import { trafficPageUrl } from './links.ts'

export const CALL_SORT_OPTIONS: ListFilter = {
  name: 'sort',
  label: 'Sort',
  options: { problems: 'problems first', name: 'by name', volume: 'busiest first', latency: 'slowest first' },
}
/** The sort key for each sort option. The input is already sorted by name, so ties stay in name order. */
const ORDERS: Readonly<Record<string, (call: ServicePairTraffic) => number>> = {
  problems: ({ figures }) => severityRank(figures),
  volume: ({ figures }) => -trafficVolume(figures),
  latency: ({ figures }) => -(figures.P95Ms ?? -1),
}
const ROWS_AT_ONCE = 50

interface CallTableProps {
  readonly datacenter: string
  readonly calls: readonly ServicePairTraffic[]
  readonly onOpen: (call: ServicePairTraffic) => void
}

export function CallTable({ datacenter, calls, onOpen }: CallTableProps) {
  const [limit, setLimit] = useState(ROWS_AT_ONCE)
  const order = ORDERS[selectedFilterValue(CALL_SORT_OPTIONS)]
  const sorted = useMemo(
    () => (order === undefined ? calls : calls.toSorted((left, right) => order(left) - order(right))),
    [calls, order],
  )
  return (
    <>
      <table class="card traffic-table" aria-labelledby="calls">
        <thead>
          <tr>
            {['Caller', 'Callee', 'Rate', 'Errors', 'p50', 'p95', 'p99', 'Denied'].map((title) => (
              <th key={title} scope="col">
                {title}
              </th>
            ))}
            <th scope="col">
              <span class="unseen">Action</span>
            </th>
          </tr>
        </thead>
        <tbody>
          {sorted.slice(0, limit).map((call) => (
            <Row key={call.key} datacenter={datacenter} call={call} onOpen={onOpen} />
          ))}
        </tbody>
      </table>
      {calls.length > limit && (
        <button type="button" onClick={() => setLimit(limit + ROWS_AT_ONCE)}>
          Show {Math.min(ROWS_AT_ONCE, calls.length - limit)} more
        </button>
      )}
    </>
  )
}

function DeniedCallAction({ datacenter, callee }: { readonly datacenter: string; readonly callee: string }) {
  return <>{useOffer({ datacenter, right: 'intention:write', on: callee }) ? 'Allow…' : 'Details'}</>
}

function Row({ datacenter, call, onOpen }: Omit<CallTableProps, 'calls'> & { readonly call: ServicePairTraffic }) {
  const { from, to, figures } = call
  const isDenied = figures.Denied > 0
  return (
    <tr>
      <End title="Caller" end={from} />
      <End title="Callee" end={to} />
      <td data-label="Rate">{formatTrafficVolume(figures) || NO_VALUE_PLACEHOLDER}</td>
      <td data-label="Errors" class={errorClass(figures)}>
        {percentText(errorRate(figures))}
      </td>
      <td data-label="p50">{latencyText(figures.P50Ms)}</td>
      <td data-label="p95">{latencyText(figures.P95Ms)}</td>
      <td data-label="p99">{latencyText(figures.P99Ms)}</td>
      <td data-label="Denied" class={deniedClass(figures)}>
        {formatCompactNumber(figures.Denied)}
      </td>
      <td>
        <button type="button" class="small" onClick={() => onOpen(call)}>
          {isDenied && from.service !== '' ? (
            <DeniedCallAction datacenter={datacenter} callee={to.service} />
          ) : (
            'Details'
          )}
          <span class="unseen"> {formatCallLabel(call)}</span>
        </button>
      </td>
    </tr>
  )
}

function End({ title, end }: { readonly title: string; readonly end: CallParticipant }) {
  return (
    <td data-label={title} class="end">
      {end.service === '' ? (
        <span class="soft">{end.label}</span>
      ) : (
        <a href={trafficPageUrl({ focus: end.key })}>
          <ServiceName name={end.service} namespace={end.namespace} />
        </a>
      )}{' '}
      <bdi class="badge">{end.datacenter}</bdi>
    </td>
  )
}
