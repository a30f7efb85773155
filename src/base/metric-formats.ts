/**
 * Formats metrics as Consul's JSON and as Prometheus text.
 *
 * Counters and samples accumulate from the agent's start, and rates are per second over that period.
 */
import { SECOND_MS } from './durations.ts'
import type { MetricLabels, Metrics } from './metrics.ts'

interface Series {
  readonly name: string
  readonly labels: MetricLabels
}

function byName(left: Series, right: Series): number {
  if (left.name !== right.name) return left.name < right.name ? -1 : 1
  return JSON.stringify(left.labels) < JSON.stringify(right.labels) ? -1 : 1
}

function stampOf(wallMs: number): string {
  return `${new Date(wallMs).toISOString().slice(0, 19).replace('T', ' ')} +0000 UTC`
}

/** Formats the metrics for `/v1/agent/metrics`. @param uptimeMs - the period for computing rates */
export function metricsJson(metrics: Metrics, wallMs: number, uptimeMs: number): unknown {
  const { gauges, counters, samples } = metrics.exported()
  const seconds = Math.max(1, uptimeMs / SECOND_MS)
  return {
    Timestamp: stampOf(wallMs),
    Gauges: gauges.sort(byName).map(({ name, labels, value }) => ({ Name: name, Value: value, Labels: labels })),
    Points: [],
    Counters: counters.sort(byName).map(({ name, labels, count, sum }) => ({
      Name: name,
      Count: count,
      Rate: sum / seconds,
      Sum: sum,
      Min: count === 0 ? 0 : sum / count,
      Max: count === 0 ? 0 : sum / count,
      Mean: count === 0 ? 0 : sum / count,
      Stddev: 0,
      Labels: labels,
    })),
    Samples: samples.sort(byName).map((series) => ({
      Name: series.name,
      Count: series.count,
      Rate: series.sum / seconds,
      Sum: series.sum,
      Min: series.min,
      Max: series.max,
      Mean: series.sum / series.count,
      Stddev: deviation(series.count, series.sum, series.sumOfSquares),
      Labels: series.labels,
    })),
  }
}

function deviation(count: number, sum: number, sumOfSquares: number): number {
  if (count < 2) return 0
  return Math.sqrt(Math.max(0, (count * sumOfSquares - sum * sum) / (count * (count - 1))))
}

/**
 * Formats the metrics dump that the agent writes to standard error when it receives a signal: one line per metric, with
 * the label values in its name.
 */
export function formatMetricsDump(metrics: Metrics, wallMs: number): string {
  const { gauges, counters, samples } = metrics.exported()
  const line = (kind: string, { name, labels }: Series, values: string) =>
    `[${stampOf(wallMs)}][${kind}] '${[name, ...Object.values(labels)].join('.')}': ${values}`
  const number = (value: number) => value.toFixed(3)
  return [
    ...gauges.sort(byName).map((each) => line('G', each, number(each.value))),
    ...counters.sort(byName).map((each) => line('C', each, `Count: ${each.count} Sum: ${number(each.sum)}`)),
    ...samples.sort(byName).map((each) => {
      const { count, sum, min, max, sumOfSquares } = each
      const [low, mean, high] = [min, sum / count, max].map(number)
      const spread = number(deviation(count, sum, sumOfSquares))
      return line(
        'S',
        each,
        `Count: ${count} Min: ${low} Mean: ${mean} Max: ${high} Stddev: ${spread} Sum: ${number(sum)}`,
      )
    }),
  ].join('\n')
}

/** The same quantiles as Consul, which dashboards rely on. */
const QUANTILES = ['0.5', '0.9', '0.99']

/** Formats the metrics in the Prometheus text exposition format, version 0.0.4. */
export function formatPrometheusMetrics(metrics: Metrics): string {
  const { gauges, counters, samples } = metrics.exported()
  const lines: string[] = []
  const typed = new Set<string>()
  const head = (series: Series, type: string) => {
    const name = series.name.replace(/^\d|[^a-zA-Z0-9_:]/g, '_')
    if (!typed.has(name)) lines.push(`# HELP ${name} ${name}`, `# TYPE ${name} ${type}`)
    typed.add(name)
    return name
  }
  for (const series of gauges.sort(byName)) {
    lines.push(`${head(series, 'gauge')}${labelText(series.labels)} ${series.value}`)
  }
  for (const series of counters.sort(byName)) {
    lines.push(`${head(series, 'counter')}${labelText(series.labels)} ${series.sum}`)
  }
  for (const series of samples.sort(byName)) {
    const name = head(series, 'summary')
    const labels = labelText(series.labels)
    for (const quantile of QUANTILES) {
      const value = series.quantile(Number(quantile))
      lines.push(`${name}${labelText({ ...series.labels, quantile })} ${value}`)
    }
    lines.push(`${name}_sum${labels} ${series.sum}`, `${name}_count${labels} ${series.count}`)
  }
  return `${lines.join('\n')}\n`
}

function labelText(labels: MetricLabels): string {
  const pairs = Object.entries(labels).map(([name, value]) => {
    const escaped = value.replace(/[\\"\n]/g, (char) => (char === '\n' ? '\\n' : `\\${char}`))
    return `${name.replace(/[^a-zA-Z0-9_]/g, '_')}="${escaped}"`
  })
  return pairs.length === 0 ? '' : `{${pairs.join(',')}}`
}
