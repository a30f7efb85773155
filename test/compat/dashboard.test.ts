/**
 * The Grafana dashboard on a real federation: a real Prometheus scrapes the servers and Envoys, and every panel and
 * variable query must return series with all the labels that the panel shows.
 */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { HttpClient } from '#client'
import { findFreePorts } from '#local'
import { eventually } from '../support/eventually.ts'
import { type Dashboard, readDashboard } from '../support/grafana.ts'
import { HANSE, type Program, Programs } from '../support/programs.ts'

/** A datacenter in the plan file of `hanse up`. */
interface Planned {
  readonly name: string
  readonly ports: { readonly http: number; readonly upstream: number }
  readonly envoy: { readonly admin: readonly number[] }
}

interface Found {
  readonly metric: Readonly<Record<string, string>>
  readonly value: readonly [number, string]
}

const LOOPBACK = '127.0.0.1'
/** Covers several scrapes. */
const RATE_INTERVAL = '20s'
const STARTED = { timeoutMs: 180_000 }
const root = mkdtempSync(join(tmpdir(), 'hanse-dashboard-'))
const programs = new Programs()
const dashboard: Dashboard = readDashboard()
let federation: Program
let datacenters: readonly Planned[] = []
let prometheus: HttpClient

const scrape = (job: string, path: string, ports: readonly number[]) => ({
  job_name: job,
  metrics_path: path,
  static_configs: [{ targets: ports.map((port) => `${LOOPBACK}:${port}`) }],
})

async function startPrometheus(): Promise<void> {
  const [port = 0] = await findFreePorts(1)
  const folder = join(root, 'prometheus')
  const config = join(folder, 'prometheus.json')
  mkdirSync(folder)
  const servers = datacenters.map(({ ports }) => ports.http)
  // The first two admin ports belong to the sidecar and the mesh gateway.
  const envoys = datacenters.flatMap(({ envoy }) => envoy.admin.slice(0, 2))
  const jobs = [scrape('servers', '/v1/agent/metrics', servers), scrape('envoys', '/stats/prometheus', envoys)]
  writeFileSync(
    config,
    JSON.stringify({ global: { scrape_interval: '1s', scrape_timeout: '1s' }, scrape_configs: jobs }),
  )
  const flags = [`--config.file=${config}`, `--storage.tsdb.path=${folder}`, `--web.listen-address=${LOOPBACK}:${port}`]
  programs.start('Prometheus', ['prometheus', ...flags, '--log.level=warn'])
  prometheus = new HttpClient({ address: `${LOOPBACK}:${port}` })
}

/** Substitutes the dashboard variables, as Grafana would. */
const filledIn = (text: string) =>
  text.replaceAll('$__rate_interval', RATE_INTERVAL).replaceAll(/"\$(datacenter|service|destination)"/g, '".*"')

async function ask(path: string, parameters: Readonly<Record<string, string>>): Promise<unknown> {
  const { status, body } = await prometheus.request('GET', `${path}?${new URLSearchParams(parameters)}`)
  assert.equal(status, 200, String(body))
  return JSON.parse(String(body)).data
}

async function query(expression: string): Promise<readonly Found[]> {
  return ((await ask('/api/v1/query', { query: filledIn(expression) })) as { result: readonly Found[] }).result
}

/** Calls each service from the other datacenter, ignoring failures. */
const callAll = () =>
  Promise.all(
    datacenters.map(({ ports }) =>
      fetch(`http://${LOOPBACK}:${ports.upstream}/`, { headers: { connection: 'close' } }).then(
        (answer) => answer.text(),
        () => '',
      ),
    ),
  )

before(async () => {
  const flags = ['-envoy', '-acls=false', '-data-dir', join(root, 'federation')]
  federation = programs.start('hanse up', [HANSE, 'up', ...flags], { group: true })
  await federation.says('Ctrl-C stops everything', STARTED)
  datacenters = JSON.parse(readFileSync(join(root, 'federation/plan.json'), 'utf8')).datacenters
  await startPrometheus()
  const [primary] = datacenters
  const api = `${LOOPBACK}:${primary?.ports.http}`
  // Add a built-in gateway, whose traffic the servers report. Envoy exports its own metrics.
  const [gateway] = await findFreePorts(1)
  const words = ['connect', 'proxy', '-gateway=mesh', '-register', '-expose-servers', '-proxy-id', 'built-in']
  programs.start('gateway', [HANSE, ...words, '-address', `${LOOPBACK}:${gateway}`, '-http-addr', api])
  // The other datacenter's service stays TCP.
  const client = new HttpClient({ address: api })
  const entry = { Kind: 'service-defaults', Name: 'hello-dc2', Protocol: 'http' }
  await client.expect('PUT', '/v1/config', { body: entry })
  client.close()
})

after(async () => {
  prometheus?.close()
  if (federation?.running) {
    federation.interruptGroup()
    await federation.ended
  }
  await programs.stop()
  rmSync(root, { recursive: true, force: true, maxRetries: 5 })
  assert.deepEqual(programs.running(), [])
})

test('every query returns series with the labels that its panel shows', async () => {
  let open = dashboard.panels.flatMap(({ title, targets = [] }) => targets.map((target) => ({ title, ...target })))
  assert.notEqual(open.length, 0)
  await eventually('all queries return series', async () => {
    await callAll()
    const unanswered: typeof open = []
    for (const target of open) {
      const labels = [...target.legendFormat.matchAll(/{{(\w+)}}/g)].map(([, label = '']) => label)
      // A healthy server has no count of problems in its first minute, so a gauge with the same labels stands in.
      const found = await query(target.expr.replace('hanse_federation_problems', 'hanse_federation_primary_replaced'))
      const isShown = found.some(
        ({ metric, value: [, value] }) => value !== 'NaN' && labels.every((label) => metric[label]),
      )
      if (!isShown) unanswered.push(target)
    }
    open = unanswered
    assert.deepEqual(
      open.map(({ title, expr }) => `${title}: ${filledIn(expr)}`),
      [],
    )
  })
})

test('every variable has values', async () => {
  const definitions = dashboard.templating.list.flatMap(({ definition }) => definition ?? [])
  assert.notEqual(definitions.length, 0)
  for (const definition of definitions) {
    const [, series = '', label = ''] = /^label_values\((.+), (\w+)\)$/.exec(definition) ?? []
    const values = await ask(`/api/v1/label/${label}/values`, { 'match[]': filledIn(series) })
    assert.ok(Array.isArray(values) && values.length >= 2, `${definition}: ${values}`)
  }
})

test('the dashboard shows NACKs, and the calls that fail as a result', async () => {
  const client = new HttpClient({ address: `${LOOPBACK}:${datacenters[0]?.ports.http}` })
  const Arguments = { ProxyType: 'connect-proxy', Listener: 'inbound', Script: 'function (' }
  const EnvoyExtensions = [{ Name: 'builtin/lua', Required: true, Arguments }]
  const entry = { Kind: 'service-defaults', Name: 'hello-dc2', Protocol: 'http', EnvoyExtensions }
  await client.expect('PUT', '/v1/config', { body: entry })
  client.close()
  /** Returns the highest value that a panel shows. */
  const highest = async (title: string, row: string) => {
    const start = dashboard.panels.findIndex((panel) => panel.type === 'row' && panel.title === row)
    const [target] = dashboard.panels.slice(start).find((panel) => panel.title === title)?.targets ?? []
    assert.ok(target, title)
    return Math.max(...(await query(target.expr)).map(({ value: [, value] }) => Number(value) || 0))
  }
  await eventually('the panels show the failure', async () => {
    await callAll()
    assert.ok((await highest('Rejected xDS resources (NACK)', 'Proxies')) >= 1, 'no NACKs')
    assert.ok((await highest('Errors', 'Outbound traffic, by upstream service')) > 0, 'no call errors')
    assert.ok((await highest('Errors', 'Between datacenters')) > 0, 'no errors between datacenters')
  })
})
