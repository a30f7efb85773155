/**
 * What operators wait for: each feature through the CLI, the HTTP API and the UI, in a mesh of a usual size and in one
 * of ten times that. Each row runs once, as an operator's first request does, and so finds no cached response.
 *
 * HANSE_BENCH_ROWS selects rows by a regular expression, and HANSE_BENCH_SERVICES sets the usual size.
 * HANSE_BENCH_PROFILES names a directory for the server's profiles.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { SECOND_MS } from '#base'
import { TestBrowser } from '../../test/browser/browser.ts'
import { Fleet, keyOf, serviceName } from '../../test/support/fleet/fleet.ts'
import { HANSE } from '../../test/support/programs.ts'
import { INSPECTED } from '../fleet/inspector.ts'
import { Meter } from '../fleet/meter.ts'
import { scheduledUsOf } from '../support/process-use.ts'
import { type BenchResult, benchResult, type Goal } from '../support/result.ts'
import { IS_SMOKE, sized } from '../support/smoke.ts'
import { fill, limitOf, PEER, POPULAR } from './features-mesh.ts'

const USUAL = sized(Number(process.env['HANSE_BENCH_SERVICES'] ?? 50), 15)
const [CALLER, CALLEE] = [serviceName(5), serviceName(6)]
/** A page has loaded once it has sent no request for this long. */
const QUIET_MS = 200
const MAX_LOAD_MS = 60_000
/** A tab is opened before the measurement begins. */
const BLANK_PAGE = '/blank'
/** These rows may query the traffic, whose results a server shares until its clock's second ends. */
const READS_TRAFFIC = /traffic|suggest|troubleshoot|topology/
const PROFILES = process.env['HANSE_BENCH_PROFILES']

/** A command, a request or a page. `=> 2` accepts that exit status too, which means that a proxy's reports are missing. */
const ROWS = [
  'hanse traffic -window=1h',
  'hanse traffic -window=1h -edges',
  'hanse traffic -window=1h -pods',
  'hanse traffic -window=1h -egress',
  'hanse intention suggest -window=1h => 2',
  'hanse intention suggest -window=1h -namespace=team1 => 2',
  'hanse intention list',
  `hanse intention check ${CALLER} ${CALLEE}`,
  `hanse intention check ${keyOf(5)} ${keyOf(6)}`,
  `hanse troubleshoot call ${CALLER} ${CALLEE}`,
  `hanse troubleshoot call ${CALLER} ${POPULAR}`,
  `hanse troubleshoot call ${serviceName(1)} 192.0.2.2:5001`,
  `hanse config explain ${CALLEE}`,
  'hanse config diff',
  'hanse config list -kind=service-resolver -local',
  'hanse federation status',
  'hanse connect status',
  `hanse connect status -service=${CALLEE}`,
  'hanse peering list',
  `hanse peering exported-services -name=${PEER}`,
  'hanse acl token list',
  'hanse acl token create -policy-name=policy1 -role-name=role1',
  'hanse snapshot save snapshot',
  `hanse intention block -wait ${CALLER} ${CALLEE}`,
  `hanse intention unblock -wait ${CALLER} ${CALLEE}`,
  `hanse intention block -wait ${CALLER}`,
  `hanse intention unblock -wait ${CALLER}`,
  `hanse intention create -wait newcomer ${POPULAR}`,
  'hanse config write -wait limit.json',
  'hanse config write -wait -local limit.json',
  `hanse services export -name=${CALLEE} -consumer-peers=${PEER}`,
  'GET /v1/internal/troubleshoot/failover',
  'GET /v1/internal/federation-status',
  'GET /v1/effective-config/',
  'GET /v1/exported-services',
  `GET /v1/internal/ui/service-topology/${CALLEE}?kind=`,
  `GET /v1/agent/connect/ca/leaf/${CALLEE}`,
  'PUT /v1/internal/namespace-policies {"Namespace":"team2","Egress":"audit"}',
  'PUT /v1/internal/namespace-policies {"Namespace":"team3","Audit":true}',
  'PUT /v1/acl/policy {"Name":"new"}',
  'POST /v1/peering/token {"PeerName":"other"}',
  'UI federation',
  'UI peers',
  'UI services',
  `UI services/${CALLEE}/topology`,
  `UI services/${CALLEE}/routing`,
  `UI services/${POPULAR}/topology`,
  `UI services/${POPULAR}/intentions`,
  `UI services/${CALLEE}/traffic?window=1h`,
  'UI services/terminating-gateway/services',
  'UI traffic?window=1h',
  'UI proxies',
  'UI nodes/node-0-virtual/services',
  'UI intentions',
  'UI config',
  'UI kv',
  'UI acls/tokens',
  'UI acls/tokens/create',
].filter((row) => new RegExp(process.env['HANSE_BENCH_ROWS'] ?? '').test(row))

/** Ten times the data, with longer names. */
const LINEAR = { ratioAtMost: 12 }
/** The unit and the goal of each figure. */
const FIGURES = {
  time: ['ms', LINEAR],
  "server's CPU": ['ms', LINEAR],
  "client's CPU": ['ms', LINEAR],
  responses: ['kB', LINEAR],
  requests: ['requests', { ratioAtMost: 2 }],
  elements: ['elements', { ratioAtMost: 3 }],
} as const satisfies Record<string, readonly [string, Goal]>
type Figures = Partial<Record<keyof typeof FIGURES, number>>

/** Starts a proxy for the HTTP API that counts what passes. It leaves out a page's files, and blocking queries. */
async function countingProxy(port: number) {
  const seen = { requests: 0, bytes: 0, pending: 0, lastMs: 0 }
  const server = createServer((incoming, outgoing) => {
    const { method, url: path = '', headers } = incoming
    if (path === BLANK_PAGE) return void outgoing.setHeader('content-type', 'text/html').end()
    const isWait = /[?&]index=/.test(path)
    const weight = Number(path.startsWith('/v1/') && !isWait)
    seen.requests += weight
    seen.pending += weight
    const forwarded = request({ host: '127.0.0.1', port, method, path, headers }, (response) => {
      response.on('data', (chunk: Buffer) => (seen.bytes += weight * chunk.length))
      response.pipe(outgoing.writeHead(response.statusCode ?? 0, response.headers))
    })
    incoming.pipe(forwarded.on('error', () => outgoing.destroy()))
    outgoing.on('close', () => {
      if (!outgoing.writableFinished) forwarded.destroy()
      seen.pending -= weight
      if (weight) seen.lastMs = performance.now()
    })
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return { server, seen, address: `127.0.0.1:${(server.address() as AddressInfo).port}` }
}

interface Session extends Awaited<ReturnType<typeof countingProxy>> {
  readonly fleet: Fleet
  readonly browser: TestBrowser
}

/** The CPU time of the children that have exited, in ms. */
function childrenCpuMs(): number {
  const fields = readFileSync('/proc/self/stat', 'latin1').split(') ').at(-1)?.split(' ') ?? []
  return 10 * (Number(fields[13]) + Number(fields[14]))
}

async function command({ fleet: { bed, token }, address }: Session, row: string): Promise<Figures> {
  const [line = '', status = '0'] = row.split(' => ')
  const env = { CONSUL_HTTP_ADDR: address, CONSUL_HTTP_TOKEN: token }
  const [cpuMs, startedMs] = [childrenCpuMs(), performance.now()]
  const program = bed.programs.start(line, ['env', '-C', bed.root, HANSE, ...line.split(' ').slice(1)], { env })
  const { code } = await program.ended
  assert.ok(code === 0 || code === Number(status), `${line} exited with ${code}:\n${program.output.slice(-2_000)}`)
  return { time: performance.now() - startedMs, "client's CPU": childrenCpuMs() - cpuMs }
}

async function call({ fleet: { token }, address }: Session, row: string): Promise<Figures> {
  const [method = '', path, body = null] = row.split(' ')
  const startedMs = performance.now()
  const response = await fetch(`http://${address}${path}`, { method, body, headers: { 'x-consul-token': token } })
  const text = await response.text()
  assert.ok(response.ok, `${row}: ${text}`)
  return { time: performance.now() - startedMs }
}

async function page({ fleet: { token }, browser, seen }: Session, row: string): Promise<Figures> {
  const tab = await browser.open(BLANK_PAGE, { token })
  const devTools = await tab.context().newCDPSession(tab)
  await devTools.send('Performance.enable', { timeDomain: 'threadTicks' })
  const startedMs = performance.now()
  await tab.goto(`/ui/dc1/${row.slice('UI '.length)}`)
  let drawnMs: number
  do {
    assert.ok(performance.now() - startedMs < MAX_LOAD_MS, `${row} does not finish loading`)
    await tab.locator('main:has(h1):not(:has(.loading))').waitFor()
    await tab.evaluate('new Promise((drawn) => requestAnimationFrame(() => setTimeout(drawn)))')
    drawnMs = performance.now()
    await sleep(QUIET_MS)
  } while (seen.pending > 0 || seen.lastMs > drawnMs)
  const { metrics } = await devTools.send('Performance.getMetrics')
  const elements = Number(await tab.evaluate("document.querySelectorAll('main *').length"))
  await browser.closePages()
  assert.deepEqual(browser.errors, [])
  const taskS = metrics.find(({ name }) => name === 'TaskDuration')?.value ?? Number.NaN
  return { time: drawnMs - startedMs, "client's CPU": 1_000 * taskS, elements }
}

async function measure(services: number): Promise<readonly Figures[]> {
  await using cleanups = new AsyncDisposableStack()
  const fleet = cleanups.adopt(new Fleet({ serverPrefix: PROFILES ? INSPECTED : [] }), (each) => each.stop())
  cleanups.adopt(await fill(fleet, services), (reports) => reports.stop())
  writeFileSync(join(fleet.bed.root, 'limit.json'), JSON.stringify(limitOf(CALLEE, 200)))
  const proxy = cleanups.adopt(await countingProxy(fleet.datacenter.ports.http), ({ server }) => void server.close())
  const browser = cleanups.adopt(await TestBrowser.start(proxy.address), (each) => each.close())
  const meter = new Meter(fleet, Boolean(PROFILES))
  const inspector = await meter.inspector()
  const all: Figures[] = []
  await meter.settle()
  for (const row of ROWS) {
    if (!IS_SMOKE && READS_TRAFFIC.test(row)) await sleep(SECOND_MS - (Date.now() % SECOND_MS))
    await inspector?.startProfile()
    const [before, cpuUs] = [{ ...proxy.seen }, scheduledUsOf(meter.server.pid)]
    const act = row.startsWith('hanse ') ? command : row.startsWith('UI ') ? page : call
    const figures = await act({ ...proxy, fleet, browser }, row)
    // A write's cost includes the proxies' updates.
    if (!IS_SMOKE) await meter.settle(QUIET_MS / 2)
    all.push({
      ...figures,
      "server's CPU": (scheduledUsOf(meter.server.pid) - cpuUs) / 1_000,
      responses: (proxy.seen.bytes - before.bytes) / 1_000,
      requests: proxy.seen.requests - before.requests,
    })
    await inspector?.saveProfile(join(PROFILES ?? '', `${services}-${row.replace(/\W+/g, '-')}`))
  }
  return all
}

export async function run(): Promise<readonly BenchResult[]> {
  const usual = await measure(USUAL)
  const large = IS_SMOKE ? usual : await measure(10 * USUAL)
  return ROWS.flatMap((row, at) =>
    Object.entries(FIGURES).flatMap(([figure, [unit, goal]]) => {
      const [baseline, value] = [usual, large].map((all) => all[at]?.[figure as keyof Figures])
      const label = `${row.split(' => ')[0]}: ${figure}, ${10 * USUAL} services against ${USUAL}`
      return value === undefined ? [] : [benchResult(label, unit, value, baseline, goal)]
    }),
  )
}
