/**
 * Checks the alert rules of the manual, and the format of the traffic series, with promtool.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { parse } from 'yaml'
import { MINUTE_MS } from '#base'
import type { TrafficSample } from '#codec'
import { EVERYTHING, StoreFixture, sample } from '../../src/traffic/testing/store-fixture.ts'

const doc = (path: string) => fileURLToPath(new URL(`../../docs/${path}`, import.meta.url))
const RULES = doc('operations/alert-rules.yaml')
const MINUTES = 20

function promtool(words: readonly string[], input = ''): void {
  const { status, stdout, stderr, error } = spawnSync('promtool', words, { input, encoding: 'utf8' })
  assert.equal(status, 0, `${error ?? ''}${stdout}${stderr}`)
}

/** Returns promtool's input series for a server that is scraped once a minute. */
function scraped(reportsOf: (minute: number) => Readonly<Record<string, TrafficSample[]>>) {
  const fixture = new StoreFixture()
  const series = new Map<string, string[]>()
  for (let minute = 0; minute <= MINUTES; minute++, fixture.nowMs += MINUTE_MS) {
    for (const [service, samples] of Object.entries(reportsOf(minute))) fixture.report(service, samples)
    for (const [, name = '', value = ''] of fixture.store.prometheusText(EVERYTHING).matchAll(/^(hanse\S+) (\S+)$/gm)) {
      series.set(name, [...(series.get(name) ?? Array(minute).fill('_')), value])
    }
  }
  return [...series].map(([name, values]) => ({ series: name, values: values.join(' ') }))
}

test('the rules are valid, and the manual lists each of them', () => {
  promtool(['check', 'rules', RULES])
  const [traffic = [], servers = []] = parse(readFileSync(RULES, 'utf8')).groups.map(
    ({ rules }: { rules: unknown }) => rules,
  ) as { alert: string; expr: string; for?: string }[][]
  const rows = (path: string, pattern: RegExp) =>
    [...readFileSync(doc(path), 'utf8').matchAll(pattern)].map(([, first, duration]) => [
      first?.replaceAll('\\|', '|'),
      duration,
    ])
  assert.deepEqual(
    rows('reference/observed-traffic.md', /^\| `(Hanse\w+)` \|.*\| (\w+) \|$/gm),
    traffic.map((rule) => [rule.alert, rule.for]),
  )
  assert.deepEqual(
    rows('reference/monitoring.md', /^\|[^|]+\| `(.*(?:hanse|consul)_.*)` \| (?:(\d+m) )?\|$/gm),
    servers.map((rule) => [rule.expr, rule.for]),
  )
})

test('the traffic series pass the linter, whatever a service is called', () => {
  const fixture = new StoreFixture()
  fixture.report('web', [sample('a"} 1 \\ ü$&', { Requests: 1, Latency: [{ Ms: 3, Count: 1 }] })])
  const text = fixture.store.prometheusText(EVERYTHING)
  assert.ok(text.includes('destination="a\\"} 1 \\\\ ü$&"'))
  promtool(['check', 'metrics'], text)
})

test('the traffic alerts fire for failing services, and not for healthy, idle or recovered ones', (context) => {
  const calls = (Requests: number, Errors: number, Ms: number) => ({
    Requests,
    Errors,
    Latency: [{ Ms, Count: Requests }],
  })
  const traffic = scraped((minute) => ({
    web: [
      sample('healthy', { ...calls(600, 6, 20), Connections: 100, FailedConnections: 1 }),
      sample('failing', calls(600, 60, 20)),
      sample('slow', calls(600, 0, 2000)),
      sample('idle', calls(1, 1, 2000)),
      sample('recovered', calls(600, minute < 8 ? 600 : 0, 20)),
      sample('down', { FailedConnections: 10 }),
      sample('once', { Connections: 1, Denied: minute === 17 ? 1 : 0 }),
    ],
    guarded: [sample('web', { IsInbound: true, Denied: 5 })],
  }))
  const dropped = { series: 'hanse_traffic_dropped_samples{reason="limit"}', values: `0+5x${MINUTES}` }
  const firing = (alertname: string, destination: string) => ({
    labels: `{alertname="${alertname}",destination="${destination}"}`,
    value: 1,
  })
  const check = {
    expr: 'count by (alertname, destination) (ALERTS{alertstate="firing"})',
    eval_time: `${MINUTES}m`,
    exp_samples: [
      firing('HanseServiceErrors', 'failing'),
      firing('HanseServiceSlow', 'slow'),
      firing('HanseConnectionsFailing', 'down'),
      firing('HanseCallsDenied', 'guarded'),
      { labels: '{alertname="HanseTrafficDropped"}', value: 1 },
    ],
  }
  const message = {
    alertname: 'HanseServiceErrors',
    eval_time: `${MINUTES}m`,
    exp_alerts: [
      {
        exp_labels: {
          severity: 'critical',
          destination: 'failing',
          destination_namespace: 'default',
          destination_datacenter: 'dc1',
        },
        exp_annotations: { summary: '10% of the requests to failing in dc1 fail' },
      },
    ],
  }
  const folder = mkdtempSync(join(tmpdir(), 'hanse-alerts-'))
  context.after(() => rmSync(folder, { recursive: true }))
  const tests = [
    { interval: '1m', input_series: [...traffic, dropped], promql_expr_test: [check], alert_rule_test: [message] },
  ]
  writeFileSync(join(folder, 'test.json'), JSON.stringify({ rule_files: [RULES], tests }))
  promtool(['test', 'rules', join(folder, 'test.json')])
})
