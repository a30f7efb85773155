/**
 * Generates docs/reference/metrics.md. The names come from the source code, the descriptions from metric-table.ts.
 */
import { formatPrometheusMetrics, Metrics } from '#base'
import { TRAFFIC_METRICS } from '#traffic'
import {
  BUILT_IN_PROXY_METRICS,
  METRIC_SECTIONS,
  type Metric,
  type MetricType,
  TUNNEL_AGENT_METRICS,
} from './metric-table.ts'
import { code, findDocMismatches, page, type ReferencePage, readSourceFiles, table } from './reference.ts'

/**
 * Matches a string literal that is a metric name. If the literal is an argument of a call such as `count()` or
 * `gauge()`, also captures the method and the labels.
 */
const NAME =
  /(?:\b(count|gauge|sample|samplesOf)\()?['`]((?:consul|hanse)\.(?:[\w.-]|\$\{[^}]+\})+)['`](?:,[^{};']*?, \{([^{}]*)\},?\s*\))?/g
/** Matches strings that only look like metric names: Envoy's stats tags, the CRDs' API group, filters and metadata. */
const NOT_METRICS =
  /^consul\.(?:(?:source|destination|upstream|hashicorp)\.|TYPE$)|^hanse\.(?:request_readings|traffic_reports|unused|instance|lane_caller|caller_ip|destination_host)$/
const TYPES: Readonly<Record<string, MetricType>> = {
  count: 'counter',
  gauge: 'gauge',
  sample: 'summary',
  samplesOf: 'summary',
}

/** A metric's name in the source code. The type and labels are known only where the registry is called directly. */
export interface MetricUse {
  readonly name: string
  readonly type: MetricType | undefined
  readonly labels: readonly string[] | undefined
}

/** Finds the metrics that a source file records. A variable in a name becomes `TYPE`. */
export function metricsIn(source: string): readonly MetricUse[] {
  const uses = [...source.replaceAll(/^\s*(?:\/?\*|\/\/).*$/gm, '').matchAll(NAME)].map(
    ([, method = '', name = '', labels]) => ({
      name: name.replaceAll(/\$\{[^}]+\}/g, 'TYPE'),
      type: TYPES[method],
      labels: method === '' ? undefined : labels?.match(/(?<=(?:^|,)\s*)\w+/g)?.sort(),
    }),
  )
  return uses.filter(({ name }) => !NOT_METRICS.test(name))
}

/** Compares the names, types and labels in the code with their descriptions. */
export function metricProblems(uses: readonly MetricUse[], described: Readonly<Record<string, Metric>>): string[] {
  const mismatches = uses.flatMap(({ name, type, labels }) => {
    const metric = described[name]
    if (metric === undefined) return []
    return [
      ...(type === undefined || type === metric[0] ? [] : [`${name} is a ${type}, not a ${metric[0]}`]),
      ...(labels === undefined
        ? []
        : findDocMismatches(labels, metric[1]).map((problem) => `${name}: label ${problem}`)),
    ]
  })
  const names = uses.map(({ name }) => name)
  return [...findDocMismatches(names, Object.keys(described)), ...mismatches]
}

/** Returns a metric's Prometheus name. Uses the server's formatter, so that the page matches the real output. */
function prometheusName(name: string): string {
  const metrics = new Metrics()
  metrics.gauge(name, 0)
  return /^# TYPE (\S+)/m.exec(formatPrometheusMetrics(metrics))?.[1] ?? ''
}

const AFTER_THE_TABLES = `The Prometheus format also has \`process_cpu_seconds_total\`, \`process_resident_memory_bytes\`, \`process_open_fds\`, \`process_max_fds\` and
\`process_start_time_seconds\`.

## Names and filters

These settings in \`telemetry\` apply to JSON, Prometheus and statsd, except for the \`process_\` series and the traffic between services.

| Setting | Effect |
|---|---|
| \`metrics_prefix\` | Replaces \`consul\` at the start of a name |
| \`disable_hostname\` | Unless it is set, a gauge's name has the host name after the prefix, as in \`consul.web-1.runtime.sys_bytes\`. This applies to plain statsd and to the HTTP API, which also keeps the plain name. The chart and \`hanse init\` set it |
| \`prefix_filter\`, \`filter_default\` | Allow or block the resulting names. The longest prefix decides. A change needs a restart |

## Consul's metrics that Hanse lacks

An alert on a metric that is not on this page never fires. These are the common ones:

| Consul's metric | Use instead |
|---|---|
| \`consul.raft.leader.lastContact\`, \`consul.raft.state.candidate\` | \`consul.raft.state.leader\`, \`consul.autopilot.healthy\`, \`hanse.server.outdated\` |
| Other \`consul.raft.*\`, \`consul.fsm.*\`, \`consul.leader.barrier\` and \`reconcile\` | \`consul.raft.commitTime\`, \`hanse.store.*\` |
| \`consul.http.*\`, \`consul.client.api.*\`, \`consul.catalog.service.*\`, \`consul.health.service.*\` | \`consul.api.http\`, which has no service names |
| \`consul.client.rpc\` on a server | \`consul.api.http\`, \`consul.rpc.request\` |
| \`consul.rpc.accept_conn\`, \`consul.grpc.*\` | \`hanse.server_port.accepted\`, \`hanse.grpc.calls\` |
| \`consul.cache.*\`, \`consul.dns.stale_queries\` | \`hanse.agent.cache.*\` |
| Other \`consul.memberlist.*\` and \`consul.serf.*\` | \`consul.memberlist.health.score\`, \`consul.serf.member.failed\` |
| \`go_*\`, and other \`consul.runtime.*\` | The \`process_\` series |
| \`consul.client.rpc.exceeded\`, \`consul.rpc.request_error\`, \`consul.rpc.server.call\`, \`consul.acl.ResolveToken\`, \`consul.acl.blocked.*\`, \`consul.session_ttl.*\`, \`consul.host.*\` | No equivalent |`

export function metricReference(): ReferencePage {
  const cells = ([type, labels, meaning]: Metric) => [type, labels.map(code).join(', '), meaning]
  const scraped = (metrics: Readonly<Record<string, Metric>>) =>
    table(
      ['Metric', 'Prometheus name', 'Type', 'Labels', 'Meaning'],
      Object.entries(metrics).map(([name, metric]) => [code(name), code(prometheusName(name)), ...cells(metric)]),
    )
  const text = page('Metrics', 'metric-table.ts', [
    `Each agent serves its metrics at \`/v1/agent/metrics\`, as JSON or in the Prometheus format. To set up scraping, statsd or the Grafana dashboard, see
[Metrics](../operations/monitoring.md#scrape-the-metrics). The servers also export the [traffic between services](#traffic-between-services); [Envoy](envoy-metrics.md) has more detail for each proxy.`,
    `- Names that start with \`consul.\` are the same as in Consul. Names that start with \`hanse.\` exist only in Hanse.
- A series appears when it is first recorded, so a counter is absent, not 0, until its first event.
- Counters accumulate from the server's start. Their Prometheus names have no \`_total\` suffix.
- A summary (\`Samples\` in JSON) has \`_sum\` and \`_count\` series, and the quantiles 0.5, 0.9 and 0.99 of its last 128 values. Durations are in
  milliseconds unless noted otherwise.`,
    ...Object.entries(METRIC_SECTIONS).flatMap(([title, metrics]) => [`## ${title}`, scraped(metrics)]),
    AFTER_THE_TABLES,
    '## Traffic between services',
    'These metrics exist only in the Prometheus format. [Traffic in Prometheus](observed-traffic.md#traffic-in-prometheus) describes their labels and limits.',
    table(
      ['Prometheus name', 'Type', 'Meaning'],
      TRAFFIC_METRICS.map(({ name, type, help }) => [code(name), type, help]),
    ),
    '## Tunnel agents',
    '`hanse connect tunnel` serves these metrics at `/metrics` on its `-ready-bind` address.',
    scraped(TUNNEL_AGENT_METRICS),
    '## Built-in proxies',
    'The built-in sidecar and mesh gateway count the following events, but have no metrics endpoint. Run Envoy if you need metrics for each proxy.',
    table(
      ['Metric', 'Type', 'Labels', 'Meaning'],
      Object.entries(BUILT_IN_PROXY_METRICS).map(([name, metric]) => [code(name), ...cells(metric)]),
    ),
  ])
  const uses = [...readSourceFiles('src').values()].flatMap(metricsIn)
  return {
    text,
    problems: metricProblems(
      uses,
      Object.assign({}, ...Object.values(METRIC_SECTIONS), TUNNEL_AGENT_METRICS, BUILT_IN_PROXY_METRICS),
    ),
  }
}
