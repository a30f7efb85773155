/**
 * The charts of the calls that a service received or made: rate, errors and latency, or connections and bytes for TCP.
 */
import { type ChartLine, LineChart } from '../parts/line-chart.tsx'
import {
  durationSeconds,
  errorRate,
  formatCompactNumber,
  latencyText,
  NO_VALUE_PLACEHOLDER,
  percentText,
  requestRateText,
} from '../parts/traffic-figures.ts'
import { formatByteRate } from '../parts/units.tsx'
import type { TrafficSeriesPoint, TrafficStats } from '../server/traffic.ts'

interface TrafficChartsProps {
  readonly steps: readonly TrafficSeriesPoint[]
  /** The metrics aggregated over the whole period. */
  readonly total: TrafficStats
  /** When traffic collection began. Earlier intervals have no data, so they are left blank instead of drawn as zero. */
  readonly sinceMs: number
}

type Reading = (figures: TrafficStats, seconds: number) => number | null

const orNoFigure = (format: (value: number) => string) => (value: number | null) =>
  value === null ? NO_VALUE_PLACEHOLDER : format(value)

/**
 * Shows charts of request rate, errors and latency. If there were no requests, shows charts of TCP connections and
 * throughput instead.
 */
export function TrafficCharts({ steps, total, sinceMs }: TrafficChartsProps) {
  const line = (name: string, look: ChartLine['look'], read: Reading): ChartLine => ({
    name,
    look,
    values: steps.map(({ EndMs, Figures }) => (EndMs <= sinceMs ? null : read(Figures, durationSeconds(Figures)))),
    overall: read(total, durationSeconds(total)),
  })
  const ifDenied = (read: Reading) => (total.Denied > 0 ? [line('denied', 'refused', read)] : [])
  if (total.Requests === 0) {
    const opened: Reading = ({ Connections }, length) => Connections / length
    const failed: Reading = ({ FailedConnections }, length) => FailedConnections / length
    return (
      <div class="charts">
        <LineChart
          title="New connections"
          steps={steps}
          lines={[
            line('all', 'main', opened),
            line('failed', 'bad', failed),
            ...ifDenied(({ Denied }, length) => Denied / length),
          ]}
          format={orNoFigure((value) => `${formatCompactNumber(value)}/s`)}
          emptyTop={1}
        />
        <LineChart
          title="Open connections"
          steps={steps}
          lines={[line('open', 'main', ({ OpenConnections }) => OpenConnections)]}
          format={orNoFigure(formatCompactNumber)}
          emptyTop={1}
        />
        <LineChart
          title="Throughput"
          steps={steps}
          lines={[
            line('to callee', 'main', ({ BytesSent }, length) => BytesSent / length),
            line('to caller', 'second', ({ BytesReceived }, length) => BytesReceived / length),
          ]}
          format={orNoFigure(formatByteRate)}
          emptyTop={1_000}
        />
      </div>
    )
  }
  return (
    <div class="charts">
      <LineChart
        title="Rate"
        steps={steps}
        lines={[line('requests', 'main', ({ RequestsPerSecond }) => RequestsPerSecond)]}
        format={orNoFigure(requestRateText)}
        emptyTop={1}
      />
      <LineChart
        title="Errors"
        steps={steps}
        lines={[
          line('failed', 'bad', (figures) => (figures.Requests === 0 ? null : errorRate(figures))),
          ...ifDenied(({ Denied, Requests }) => (Denied + Requests === 0 ? null : Denied / Math.max(Denied, Requests))),
        ]}
        format={percentText}
        emptyTop={0.01}
      />
      <LineChart
        title="Latency"
        steps={steps}
        lines={[
          line('p50', 'main', ({ P50Ms }) => P50Ms),
          line('p95', 'second', ({ P95Ms }) => P95Ms),
          line('p99', 'third', ({ P99Ms }) => P99Ms),
        ]}
        format={latencyText}
        emptyTop={1}
      />
    </div>
  )
}
