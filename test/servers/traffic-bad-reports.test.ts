/**
 * On all three ways to report, a server takes only the traffic of the proxy's own service, rejects huge and malformed
 * reports, and keeps no memory for them. The server runs in this process, so that the test can collect its garbage.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type ClientHttp2Session, connect } from 'node:http2'
import { type TestContext, test } from 'node:test'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { HttpClient } from '#client'
import { ACLToken, IndexedCARoots, TrafficSummary } from '#codec'
import { findFreePorts } from '#local'
import { GRPC_STATUS } from '#net'
import { MAX_SAMPLES_PER_REPORT } from '#traffic'
import { STREAM_ACCESS_LOGS_METHOD_PATH, STREAM_METRICS_METHOD_PATH } from '#xds'
import { framed, GrpcTestCall } from '../../src/net/testing/grpc-fixture.ts'
import { clusterOf, field, metricsReport } from '../../src/xds/traffic/testing/report-fixture.ts'
import { eventually } from '../support/eventually.ts'
import { testServers } from '../support/servers.ts'

setFlagsFromString('--expose-gc')
const collect: () => void = runInNewContext('gc')

const MANAGEMENT = '11111111-2222-4333-8444-555555555555'
const MIB = 1 << 20
/** Each test sends about three times as much, or more. */
const NOISE_BYTES = 6 * MIB
const PADDING = field(15, Buffer.alloc(4_000_000))
const text = (number: number, value: string) => field(number, Buffer.from(value))
/** The first message of both gRPC streams begins in the same way. */
const from = (service: string) => metricsReport({}, { id: `${service}-proxy`, node: 's1' })

function usedBytes(): number {
  collect()
  const { heapUsed, external } = process.memoryUsage()
  return heapUsed + external
}

async function keepsNothing(send: () => Promise<unknown>): Promise<void> {
  // The second collection waits until the first one has freed its buffers.
  collect()
  const before = usedBytes()
  await send()
  const check = () => {
    const kept = usedBytes() - before
    assert.ok(kept < NOISE_BYTES, `${Math.round(kept / MIB)} MiB are kept`)
  }
  await eventually('the memory is freed', check, { pollMs: 250 })
}

test('bad traffic reports', async (context) => {
  const [http, server, serf_lan, serf_wan, grpc = 0] = await findFreePorts(5)
  const servers = await testServers(context, {
    acl: { enabled: true, default_policy: 'deny', tokens: { initial_management: MANAGEMENT, agent: MANAGEMENT } },
    ports: { http, server, serf_lan, serf_wan, grpc, dns: -1, grpc_tls: -1 },
  })
  const { agent } = await servers.start('s1')
  const address = `127.0.0.1:${http}`
  const admin = new HttpClient({ address, token: MANAGEMENT })
  context.after(() => admin.close())
  for (const name of ['web', 'bank']) {
    const body = { Kind: 'connect-proxy', Name: `${name}-proxy`, Port: 21_000, Proxy: { DestinationServiceName: name } }
    await eventually('the server takes writes', () => admin.expect('PUT', '/v1/agent/service/register', { body }))
  }
  const body = { ServiceIdentities: [{ ServiceName: 'web' }] }
  const { SecretID: token } = await admin.send('PUT', { path: '/v1/acl/token', kind: ACLToken }, { body })
  let trustDomain = ''
  await eventually('the mesh has a CA', async () => {
    trustDomain = (await admin.get({ path: '/v1/connect/ca/roots', kind: IndexedCARoots })).TrustDomain
    assert.ok(trustDomain)
  })

  const sessionOf = (owner: TestContext, settings = {}) => {
    const session = connect(`http://127.0.0.1:${grpc}`, { settings, maxSessionMemory: 1_000 }).on('error', () => {})
    owner.after(() => session.destroy())
    return session
  }
  const open = (session: ClientHttp2Session, path: string) =>
    new GrpcTestCall(session, path, undefined, { 'x-consul-token': token })
  const written = ({ stream }: GrpcTestCall, bytes: Buffer) => new Promise((resolve) => stream.write(bytes, resolve))
  const statusOf = async (session: ClientHttp2Session, path: string, ...parts: readonly Uint8Array[]) => {
    const call = open(session, path)
    call.stream.end(framed(Buffer.concat(parts)))
    return Number((await call.end()).status)
  }
  const put = async (service: string, report: string) => {
    const url = `http://${address}/v1/internal/proxy-traffic/${service}-proxy`
    const response = await fetch(url, { method: 'PUT', body: report, headers: { 'x-consul-token': token } })
    return `${response.status} ${await response.text()}`
  }
  const stored = () => agent.core.traffic?.usage.edges

  await context.test("a proxy reports only its own service's traffic", async (each) => {
    const session = sessionOf(each)
    const calls = (Peer: string) => JSON.stringify({ Samples: [{ Peer, Requests: 1 }] })
    assert.match(await put('bank', calls('forged')), /^403 /)
    assert.match(await put('web', '{"Samples":[{"Source":"bank","Peer":"forged","Requests":1}]}'), /^400 /)
    assert.match(await put('web', calls('by-route')), /^200 /)

    const stats = (callee: string) => metricsReport({ [clusterOf(callee)]: { upstream_cx_total: 1 } })
    assert.equal(
      await statusOf(session, STREAM_METRICS_METHOD_PATH, from('bank'), stats('forged')),
      GRPC_STATUS.permissionDenied,
    )
    assert.equal(await statusOf(session, STREAM_METRICS_METHOD_PATH, from('web'), stats('by-metrics')), GRPC_STATUS.ok)

    const names = (service: string) => field(1, text(1, `spiffe://${trustDomain}/ns/default/dc/dc1/svc/${service}`))
    const denial = (caller: string, callee: string) => {
      const tls = field(4, field(4, names(callee)), field(5, names(caller)))
      return field(3, field(1, field(1, tls, text(25, 'rbac_access_denied'))))
    }
    const logged = (proxy: string, entry: Uint8Array) =>
      statusOf(session, STREAM_ACCESS_LOGS_METHOD_PATH, from(proxy), entry)
    assert.equal(await logged('bank', denial('forged', 'bank')), GRPC_STATUS.permissionDenied)
    assert.equal(await logged('web', denial('forged', 'bank')), GRPC_STATUS.ok)
    assert.equal(await logged('web', denial('by-log', 'web')), GRPC_STATUS.ok)

    await eventually('a query shows only the edges of web', async () => {
      const { Edges } = await admin.get({ path: '/v1/internal/traffic?window=5m', kind: TrafficSummary })
      const edges = Edges?.map(({ Source, Destination }) => `${Source} → ${Destination}`)
      assert.deepEqual(edges?.sort(), ['by-log → web', 'web → by-metrics', 'web → by-route'])
    })
  })

  await context.test("the built-in sidecar's route rejects huge and malformed reports", async () => {
    const before = stored()
    const valid = { Peer: 'new', Requests: 1 }
    const padded = (...Samples: readonly object[]) =>
      JSON.stringify({ Samples: [valid, { Peer: 'x'.repeat(0.9 * MIB) }, ...Samples] })
    await keepsNothing(async () => {
      for (let round = 0; round < 6; round++) {
        assert.match(await put('web', padded({ Peer: 'x'.repeat(0.11 * MIB) })), /^413 /)
        assert.match(await put('web', padded().slice(0, -1)), /^400 /)
        assert.match(await put('web', padded({ Peer: 'api', Requests: -1 })), /^400 /)
        assert.match(
          await put('web', padded(...Array(MAX_SAMPLES_PER_REPORT).fill(valid))),
          /^400 .*at most 2000 samples/,
        )
      }
    })
    assert.equal(stored(), before)
  })

  await context.test('the store keeps a name, but not the report that it came in', async () => {
    await keepsNothing(async () => {
      for (let round = 0; round < 24; round++) {
        const Samples = [`a-long-enough-name-${round}`, 'x'.repeat(0.9 * MIB)].map((Peer) => ({ Peer, Requests: 1 }))
        assert.match(await put('web', JSON.stringify({ Samples })), /^200 /)
      }
    })
  })

  await context.test("Envoy's streams reject huge and malformed reports", async (each) => {
    const session = sessionOf(each)
    const before = stored()
    const truncated = Buffer.from([0x12, 0x7f])
    await keepsNothing(async () => {
      for (const path of [
        STREAM_METRICS_METHOD_PATH,
        STREAM_ACCESS_LOGS_METHOD_PATH,
        STREAM_METRICS_METHOD_PATH,
        STREAM_ACCESS_LOGS_METHOD_PATH,
      ]) {
        assert.equal(await statusOf(session, path, from('web'), PADDING, truncated), GRPC_STATUS.invalidArgument)
        assert.equal(await statusOf(session, path, from('web'), PADDING, PADDING), GRPC_STATUS.resourceExhausted)
      }
    })
    assert.equal(stored(), before)
  })

  await context.test('the names of clusters are not kept', async (each) => {
    const session = sessionOf(each)
    await keepsNothing(async () => {
      for (let round = 0; round < 9; round++) {
        const names = Array.from({ length: 2_000 }, (_, at) => `${'x'.repeat(950)}-${round}-${at}.consul`)
        const report = metricsReport(Object.fromEntries(names.map((name) => [name, { upstream_cx_total: 1 }])))
        assert.equal(await statusOf(session, STREAM_METRICS_METHOD_PATH, from('web'), report), GRPC_STATUS.ok)
      }
    })
  })

  await context.test('the start of the next report does not keep the previous one', async (each) => {
    const session = sessionOf(each)
    const bytes = Buffer.concat([framed(Buffer.concat([from('web'), PADDING])), Buffer.alloc(1)])
    const reports = each.mock.method(agent.core.traffic!, 'report').mock
    await keepsNothing(async () => {
      for (let count = 0; count < 6; count++) await written(open(session, STREAM_METRICS_METHOD_PATH), bytes)
      await eventually('the server has read all reports', () => assert.equal(reports.callCount(), 6))
      // The mock's records refer to the stack of each call.
      reports.resetCalls()
    })
  })

  await context.test('a refused stream keeps nothing, even if its client never reads the refusal', async (each) => {
    const session = sessionOf(each, { initialWindowSize: 0 })
    await once(session, 'localSettings')
    const unfinished = framed(PADDING).subarray(0, -1)
    const announced = unfinished.subarray(0, 5)
    await keepsNothing(async () => {
      for (let count = 0; count < 6; count++) await written(open(session, STREAM_METRICS_METHOD_PATH), unfinished)
      // These smaller reports need the whole memory budget, so the server ends the streams above.
      announced.writeUInt32BE(PADDING.length - 1, 1)
      // A connection for reports allows only a few streams.
      for (let count = 0; count < 16; count++)
        await written(open(sessionOf(each), STREAM_METRICS_METHOD_PATH), announced)
    })
  })
})
