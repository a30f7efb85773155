/**
 * Tests which registered proxies need an operator's attention, and which a change affects.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { ManualClock, Metrics, silentLogger } from '#base'
import { HealthCheck, Node, NodeService, ProxyDisconnection, ProxySurvey } from '#codec'
import { POD_UID_META_KEY, podConfigOf, STARTING_CHECK_NOTES } from '#mesh'
import { State } from '#state'
import { openMemoryStore } from '#store'
import { affectedBy } from './affected-proxies.ts'
import { findEnforcementGaps } from './enforcement-gaps.ts'
import { ATTENTION_AFTER_MS, oncePerProcess, resolveProxyStates } from './proxy-states.ts'
import { type DatacenterSurvey, proxyKey } from './survey.ts'

const NOW_MS = 1_000_000
const LONG_AGO_MS = NOW_MS - ATTENTION_AFTER_MS
const pod = (uid: string) => ({ Meta: { [POD_UID_META_KEY]: uid } })
const CONTEXT = { runsConsul: () => false, missingSinceMs: () => LONG_AGO_MS }

async function catalog(context: TestContext) {
  const engine = await openMemoryStore()
  const state = await State.open({
    engine,
    clock: new ManualClock(),
    log: silentLogger,
    metrics: new Metrics(),
    datacenter: 'dc1',
  })
  context.after(() => state.close().then(() => engine.close()))
  const register = (
    ID: string,
    { Proxy: proxy = {}, ...more }: Record<string, object> = {},
    check?: Partial<HealthCheck>,
  ) =>
    state.write((tx) => {
      tx.putNode(Node.of({ Node: 'n1', Address: '192.0.2.1' }))
      const json = {
        ID,
        Service: `${ID}-proxy`,
        Kind: 'connect-proxy',
        Proxy: { DestinationServiceName: ID, ...proxy },
        ...more,
      }
      tx.putService('n1', NodeService.fromJson(json, '', { unknownKeys: 'refuse' }))
      if (check) tx.putCheck(HealthCheck.of({ Node: 'n1', CheckID: ID, ServiceID: ID, Status: 'passing', ...check }))
    })
  const resolve = (surveys: readonly Partial<ProxySurvey>[], more: Partial<DatacenterSurvey> = {}, facts = CONTEXT) => {
    const found = {
      surveys: surveys.map((each, at) => ({ server: `s${at + 1}`, survey: ProxySurvey.of(each) })),
      silent: [],
      ...more,
    }
    return state.read((tx) => oncePerProcess(resolveProxyStates(tx, found, facts, NOW_MS))).value
  }
  const summary = (...args: Parameters<typeof resolve>) =>
    Object.fromEntries(
      resolve(...args).map(({ service, state, phase, needsAttention }) => [
        service.ID,
        [state, phase, needsAttention && '!'].filter(Boolean).join(' '),
      ]),
    )
  const lost = (id: string) =>
    ProxyDisconnection.of({
      Key: proxyKey('n1', id),
      AtMs: NOW_MS,
      SinceMs: LONG_AGO_MS,
      Index: state.index,
      Reason: 'closed',
      WasConfigured: true,
    })
  return { state, register, resolve, summary, lost }
}

const lagging = (id: string, State: string, SinceMs: number, ConnectedMs = 1) => ({
  Key: proxyKey('N1', id),
  ConnectedMs,
  State,
  SinceMs,
  Reason: 'why',
})

test('a proxy without a server needs attention, unless it is starting, stopping or external', async (context) => {
  const { register, summary, lost } = await catalog(context)
  await register('ready', pod('ready'), {})
  await register('unready', pod('unready'), { Status: 'critical' })
  await register('pending', pod('pending'), { Notes: STARTING_CHECK_NOTES })
  await register('crashed', pod('crashed'), { Status: 'critical' })
  await register('terminating', { ...pod('terminating'), Proxy: { Config: podConfigOf({ isTerminating: true }) } }, {})
  await register('maintained', {}, { CheckID: '_service_maintenance:maintained', Status: 'critical' })
  await register('haproxy', { Meta: { 'external-proxy': 'true' } }, {})
  await register('machine', {}, {})
  await register('unchecked')
  const surveys = [{ Disconnections: ['crashed', 'terminating', 'maintained'].map(lost) }]
  const expected = {
    ready: 'disconnected !',
    unready: 'disconnected starting',
    pending: 'disconnected starting',
    crashed: 'disconnected !',
    terminating: 'disconnected stopping',
    maintained: 'disconnected stopping',
    haproxy: 'unknown external',
    machine: 'disconnected !',
    unchecked: 'disconnected',
  }
  assert.deepEqual(summary(surveys), expected)
  assert.equal(summary(surveys, {}, { ...CONTEXT, missingSinceMs: () => NOW_MS })['ready'], 'disconnected')
  assert.equal(summary(surveys, {}, { ...CONTEXT, runsConsul: () => true })['machine'], 'unknown external')
  assert.equal(summary(surveys, { silent: [{ Node: 's2', Reason: 'timeout' }] })['ready'], 'unknown !')

  await register('crashed', { Meta: { [POD_UID_META_KEY]: 'the next pod' } })
  assert.equal(summary(surveys)['crashed'], 'disconnected starting')
})

test('a connected proxy needs attention once it has lagged for long, and its newest connection counts', async (context) => {
  const { register, summary } = await catalog(context)
  for (const id of ['slow', 'stuck', 'old', 'moved', 'impersonated']) await register(id)
  const Lagging = [
    lagging('slow', 'behind', LONG_AGO_MS + 1),
    lagging('stuck', 'behind', LONG_AGO_MS),
    lagging('old', 'unsupported', NOW_MS),
    lagging('moved', 'behind', LONG_AGO_MS),
    lagging('impersonated', 'rejecting', LONG_AGO_MS),
  ]
  const other = { CurrentKeys: ['moved', 'impersonated'].map((id) => proxyKey('n1', id)), ConnectedMs: [2, 0] }
  assert.deepEqual(summary([{ Lagging }, other]), {
    slow: 'behind',
    stuck: 'behind !',
    old: 'unsupported !',
    moved: 'current',
    impersonated: 'rejecting !',
  })
})

test('a pod with a ready Service is not starting, and a refused client does not end the start of another', async (context) => {
  const { register, summary, lost } = await catalog(context)
  const Config = podConfigOf({ additionalProxyIds: ['stable'] })
  await register('canary', { ...pod('a'), Proxy: { Config } }, { Status: 'critical' })
  await register('stable', pod('a'), {})
  await register('new', pod('b'), { Status: 'critical' })
  const Disconnections = [{ ...lost('new'), WasConfigured: false }]
  assert.deepEqual(summary([{ Disconnections }]), { canary: 'disconnected !', new: 'disconnected starting' })
})

test('a shared Envoy counts once, and no registration hides a proxy in another state', async (context) => {
  const { register, summary } = await catalog(context)
  await register('main', { Proxy: { Config: podConfigOf({ additionalProxyIds: ['extra', 'victim'] }) } })
  await register('extra')
  await register('victim', {}, {})
  const survey = { CurrentKeys: ['main', 'extra'].map((id) => proxyKey('n1', id)), ConnectedMs: [1, 1] }
  assert.deepEqual(summary([survey]), { main: 'current', victim: 'disconnected !' })
})

test('a change affects the proxies that enforce it or route by it', async (context) => {
  const { state, register, resolve } = await catalog(context)
  await register('shop_api')
  await register('shop_web', { Proxy: { Mode: 'transparent' } })
  await register('job', { Proxy: { Upstreams: [{ DestinationName: 'shop_api', LocalBindPort: 1 }] } })
  await register('db')
  const all = resolve([{ CurrentKeys: [proxyKey('n1', 'shop_web')], ConnectedMs: [1] }])
  const affected = (Kind: string, Name: string, ...Callers: string[]) =>
    state
      .read((tx) => all.filter(affectedBy(tx, { Kind, Name, Callers })))
      .value.map(({ service }) => service.ID)
      .sort()
  assert.deepEqual(affected('service-intentions', 'shop_api'), ['shop_api'])
  assert.deepEqual(affected('service-intentions', 'db', '*'), ['db', 'shop_web'])
  assert.deepEqual(affected('service-intentions', 'shop_*'), ['shop_api', 'shop_web'])
  assert.deepEqual(affected('service-resolver', 'shop_api'), ['job', 'shop_api', 'shop_web'])
  assert.deepEqual(affected('', 'db'), ['db'])
  assert.equal(affected('proxy-defaults', 'global').length, 4)
})

test('a terminating pod is a gap even if its connection was closed, and a deleted one only while it is connected', async (context) => {
  const { state, register, resolve, lost } = await catalog(context)
  const Config = podConfigOf({ isTerminating: true })
  for (const id of ['cut', 'exited']) await register(id, { ...pod(id), Proxy: { Config } }, { Status: 'critical' })
  const survey = ProxySurvey.of({
    Lagging: [lagging('forced', 'behind', NOW_MS)],
    Disconnections: [lost('cut'), { ...lost('exited'), HasExited: true }, lost('deleted')],
    Deregistered: ['deleted', 'forced'].map((ID) => ({
      Node: 'n1',
      ID,
      Kind: 'connect-proxy',
      Services: [ID],
      IsPod: true,
    })),
  })
  const found = { surveys: [{ server: 's1', survey }], silent: [] }
  const affected = resolve([survey])
  const gaps = state.read((tx) => findEnforcementGaps(tx, found, { Kind: '', Name: '', Callers: [] }, affected)).value
  assert.deepEqual(
    gaps.map(({ service }) => service),
    ['cut', 'exited', 'forced'],
  )
})

test('a silent server is a gap while it is alive', async (context) => {
  const { state } = await catalog(context)
  const silent = [
    { Node: 'slow', Reason: 'timeout', isAlive: true },
    { Node: 'failed', Reason: 'server is not alive' },
  ]
  const found = { surveys: [], silent }
  const gaps = state.read((tx) => findEnforcementGaps(tx, found, { Kind: '', Name: '', Callers: [] }, [])).value
  assert.deepEqual(
    gaps.map(({ node }) => node),
    ['slow'],
  )
})
