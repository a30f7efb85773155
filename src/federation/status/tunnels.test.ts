/**
 * Tests how the reports of tunnel agents become states and root causes, and that transitions raise no problem.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock, SECOND_MS } from '#base'
import { DatacenterStatus, FederationStatus, findRootCauses } from '#client'
import { GatewayTrafficRequest, TunnelPeerReport } from '#codec'
import { GATEWAY_TRAFFIC_REPORT_TTL_MS } from '../gateways/gateway-traffic.ts'
import { withConsequencesMarked } from './consequences.ts'
import { diagnoseDialFailure } from './problem-texts.ts'
import type { FederationView } from './status.ts'
import { TUNNEL_GRACE_MS, TunnelMonitor } from './tunnel-monitor.ts'
import type { TunnelPlan } from './tunnel-plan.ts'
import { withTunnels } from './tunnels.ts'

const NAMES = ['hub', 'shop', 'third']
const UP = { Open: 1, Serving: 1, Streams: 2, RoundTripMs: 80 }
const gateway = (address: string, isHealthy = true) => ({ service: 'gateway', address, isHealthy })

function viewFrom(datacenter: string, unreachable: readonly string[]): FederationView {
  const context = { datacenter, primaryDatacenter: 'hub', domain: 'consul' }
  const Datacenters = NAMES.map((Name) => {
    const OK = !unreachable.includes(Name)
    const { Tunnel: _, ...status } = DatacenterStatus.of({ Name, Local: Name === datacenter, Primary: Name === 'hub' })
    const Problems = OK ? [] : [diagnoseDialFailure('DIAL_CLOSED', 'closed', Name, context, 'a:1')]
    return { ...status, State: OK ? 'ok' : 'unreachable', Gateways: [], RPC: { ...status.RPC, OK }, Problems } as const
  })
  const status = FederationStatus.of({ Datacenter: datacenter, PrimaryDatacenter: 'hub' })
  return { ...status, Datacenters, Certificates: [], Problems: [] }
}

function leaderOf(datacenter: string, changes: Partial<TunnelPlan> = {}) {
  const peer = datacenter === 'shop' ? 'hub' : 'shop'
  const plan = {
    datacenters: new Set(NAMES),
    members: ['shop'],
    withoutGateway: [],
    hubs: ['hub'],
    isPrimaryClosed: false,
    unsupported: [],
    gateways: datacenter === 'third' ? [] : [gateway('a:1')],
    peers: datacenter === 'third' ? [] : [peer],
    ...changes,
  }
  const clock = new ManualClock()
  const monitor = new TunnelMonitor(clock, () => plan)
  const term = new AbortController()
  monitor.lead(term.signal)
  /** Lets time pass, in which each of the given gateways repeats its report. */
  async function pass(ms: number, reports: Record<string, Partial<TunnelPeerReport>> = {}, Service = 'gateway') {
    for (let passedMs = 0; passedMs <= ms; passedMs += SECOND_MS) {
      await clock.advance(SECOND_MS)
      for (const [Address, report] of Object.entries(reports)) {
        const Peers = [TunnelPeerReport.of({ Datacenter: peer, ...report })]
        monitor.report(GatewayTrafficRequest.of({ Service, Address, Tunnels: { Peers, Error: '' } }))
      }
      monitor.observe()
    }
  }
  function read(...unreachable: readonly string[]) {
    const view = withConsequencesMarked(withTunnels(viewFrom(datacenter, unreachable), plan, monitor.observe()))
    const causes = [view, ...view.Datacenters].flatMap(({ Problems }) => Problems).filter(({ CausedBy }) => !CausedBy)
    const all = [{ Name: datacenter, ...view }, ...view.Datacenters].flatMap(({ Name, Problems }) =>
      Problems.map((data) => ({ code: data.Code, text: '', data, datacenter: Name })),
    )
    const byData = findRootCauses(all, (each) => each)
    for (const each of all) assert.equal(byData.get(each), each.data.CausedBy, 'no rule needs the message')
    const tunnel = view.Datacenters.find(({ Name }) => Name === peer)?.Tunnel
    const summary = [tunnel?.State, ...causes.map(({ Code }) => Code)].join(' ').trim()
    return { tunnel, summary, text: causes.map(({ Message, Hint }) => `${Message} (${Hint})`).join('\n') }
  }
  return { plan, monitor, term, pass, read }
}

test('a federation without tunnels keeps its status', () => {
  const { plan } = leaderOf('third', { members: [], hubs: [], isPrimaryClosed: true, unsupported: ['shop'] })
  const view = viewFrom('third', ['shop'])
  assert.equal(withTunnels(view, plan, []), view)
})

test('a tunnel is up only while its agent reports, and each term has its own grace period', async () => {
  const { pass, read, term, monitor } = leaderOf('hub')
  assert.equal(read().summary, 'unknown')
  await pass(0, { 'a:1': UP })
  assert.equal(read().summary, 'up')
  await pass(GATEWAY_TRAFFIC_REPORT_TTL_MS)
  assert.equal(read().summary, 'unknown')
  await pass(TUNNEL_GRACE_MS)
  assert.equal(read().summary, 'unknown TUNNEL_AGENT_SILENT')
  term.abort()
  assert.equal(read().summary, 'unknown')
  monitor.lead(new AbortController().signal)
  assert.equal(read().summary, 'unknown')
})

test('a rollout raises no problem', async () => {
  const { pass, read, plan } = leaderOf('hub', { gateways: [gateway('a:1'), gateway('b:1', false)] })
  await pass(2 * TUNNEL_GRACE_MS, { 'a:1': UP, 'b:1': {} })
  assert.equal(read().summary, 'up')
  plan.gateways = [gateway('a:1', false), gateway('b:1')]
  assert.equal(read().summary, 'connecting')
  await pass(2 * TUNNEL_GRACE_MS, { 'b:1': UP })
  assert.equal(read().summary, 'up')
})

test('a hub names its gateway without a tunnel, and the member its dial error', async () => {
  const hub = leaderOf('hub', { gateways: [gateway('a:1'), gateway('b:1')] })
  await hub.pass(TUNNEL_GRACE_MS, { 'a:1': UP, 'b:1': {} })
  assert.equal(hub.read().summary, 'partial TUNNEL_MISSING')
  assert.match(hub.read().text, /may fail: "b:1" \(/)
  await hub.pass(0, { 'a:1': UP, 'b:1': UP })
  assert.deepEqual([hub.read().summary, hub.read().tunnel?.Streams], ['up', 4])
  const shop = leaderOf('shop')
  await shop.pass(TUNNEL_GRACE_MS, { 'a:1': { ...UP, Error: 'closed' } })
  assert.equal(shop.read().summary, 'partial TUNNEL_MISSING')
  await shop.pass(0, { 'a:1': { Error: 'status 407\n\u001b[2J' } })
  assert.match(shop.read().text, /has no tunnel to hub "hub": status 407 \\u001b\[2J \(.*HTTPS_PROXY/)
})

test('a hub that cannot reach a member reports one root cause at once', async () => {
  const { pass, read, plan } = leaderOf('hub')
  await pass(0, { 'a:1': UP })
  assert.equal(read('shop').summary, 'up DATACENTER_SILENT')
  assert.doesNotMatch(read('shop').text, /WAN address/)
  await pass(0, { 'a:1': { Open: 1 } })
  assert.equal(read('shop').summary, 'down TUNNEL_DOWN')
  assert.match(read('shop').text, /the gateway of "shop" is not healthy/)
  plan.withoutGateway = ['shop']
  assert.equal(read('shop').summary, 'down TUNNEL_GATEWAY_MISSING')
})

test('a third datacenter tells whether the failure is before or behind the hub', () => {
  const { read } = leaderOf('third')
  assert.match(read('shop').text, /^Outbound-only datacenter "shop" does not respond, but its hub "hub" does.*$/)
  assert.match(read('shop', 'hub').text, /^The mesh gateways and servers of datacenter "hub".*$/)
})

test('a primary that is no hub, and servers that do not know tunnels, are root causes', () => {
  assert.equal(leaderOf('third', { hubs: [], isPrimaryClosed: true }).read('shop').summary, 'TUNNELS_NOT_ACCEPTED')
  assert.equal(leaderOf('third', { unsupported: ['old'] }).read().summary, 'TUNNELS_UNSUPPORTED')
})

test("another service's report, and one about an unknown datacenter, are not stored", async () => {
  const { pass, read, monitor } = leaderOf('hub')
  await pass(0, { 'a:1': UP }, 'web')
  assert.equal(read().summary, 'unknown')
  await pass(0, { 'a:1': { ...UP, Datacenter: 'nobody' } })
  assert.deepEqual(monitor.observe()[0]?.Peers, [])
})

test('an open tunnel whose new connections fail is not up, and an agent reports what it lacks', async () => {
  const { pass, read, monitor, plan } = leaderOf('shop')
  const reports = { 'a:1': { ...UP, Failing: 1, Error: 'status 407' } }
  await pass(0, reports)
  assert.equal(read().summary, 'failing')
  await pass(TUNNEL_GRACE_MS, reports)
  assert.equal(read('hub').summary, 'failing TUNNEL_FAILING')
  assert.match(read().text, /new connections fail: status 407/)
  const view = viewFrom('shop', [])
  const Datacenters = view.Datacenters.map((each) => ({ ...each, State: 'unknown' as const }))
  const { State, Problems } = withTunnels({ ...view, Datacenters }, plan, monitor.observe()).Datacenters[0]!
  assert.deepEqual([State, Problems[0]?.Datacenter, Problems[0]?.Peer], ['degraded', 'shop', 'hub'])
  const Tunnels = { Peers: [TunnelPeerReport.of({ Datacenter: 'hub', ...UP })], Error: 'cannot resolve "hub"' }
  for (let ms = 0; ms <= TUNNEL_GRACE_MS; ms += SECOND_MS) {
    monitor.report(GatewayTrafficRequest.of({ Service: 'gateway', Address: 'a:1', Tunnels }))
    assert.equal(read().summary, ms < TUNNEL_GRACE_MS ? 'up' : 'up TUNNEL_AGENT_DEGRADED')
    await pass(0)
  }
})
