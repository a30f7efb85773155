/**
 * A delta xDS stream at its start, and across a reconnect.
 */
import assert from 'node:assert/strict'
import { PassThrough } from 'node:stream'
import { type TestContext, test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { BinaryReader, BinaryWriter, WireType } from '@bufbuild/protobuf/wire'
import { type Clock, systemClock as clock, ManualClock, Metrics, silentLogger } from '#base'
import { ACLServiceIdentity, ACLToken } from '#codec'
import { AuditLog } from '#endpoints'
import { decodeEntryValue, normalizeAndHashEntry } from '#mesh'
import { GRPC_STATUS, type GrpcCall, GrpcError } from '#net'
import { StoredRoots } from '#state'
import { eventually } from '../../../test/support/eventually.ts'
import { federation } from '../../endpoints/testing/datacenters-fixture.ts'
import { proxyWatcherFor, registerSidecar } from '../../proxy-watch/testing/watcher-fixture.ts'
import { ConnectedProxies } from '../connected-proxies.ts'
import { DELTA_ADS_METHOD_PATH } from '../on-demand.ts'
import { CONNECTION_REVOCATION_LISTENER } from '../revocation/health-checks.ts'
import { DeltaStream } from './delta-stream.ts'
import { ResourceEncoder } from './encoder.ts'
import { serveDeltaXds } from './serve-delta.ts'
import { CLUSTER_WARMING_TIMEOUT_MS } from './update-holds.ts'

test('a stream fails with UNAVAILABLE if the server began to shut down while the handler was loading', {
  timeout: 10_000,
}, async (context) => {
  const datacenters = await federation(['dc1'], { clock })
  const { proxies: proxyConfigs } = proxyWatcherFor(datacenters.of('dc1'))
  context.after(() => datacenters.close())
  const proxies = new ConnectedProxies({ clock, metrics: new Metrics() })
  const node = new BinaryWriter().tag(1, WireType.LengthDelimited).string('web-sidecar-proxy').finish()
  const messages = new PassThrough({ objectMode: true })
  messages.write(Buffer.from(new BinaryWriter().tag(1, WireType.LengthDelimited).bytes(node).finish()))
  const stops = new GrpcError(GRPC_STATUS.unavailable, 'this server stops')
  const call: GrpcCall = {
    ...{ path: DELTA_ADS_METHOD_PATH, message: Buffer.alloc(0), messages, metadata: () => '' },
    ...{ signal: AbortSignal.abort(stops), remote: { address: '127.0.0.1', port: 1 } },
  }
  const answers = serveDeltaXds(
    { proxyConfigs, proxies, encoder: ResourceEncoder.load, clock, log: silentLogger },
    call,
  )
  await assert.rejects(answers.next(), stops)
  assert.equal(proxies.count, 0)
})

/** Returns all length-delimited values of one field number in a protobuf message. */
function fieldsOf(message: Uint8Array, wanted: number): Buffer[] {
  const reader = new BinaryReader(message)
  const found: Buffer[] = []
  while (reader.pos < reader.len) {
    const [number, type] = reader.tag()
    if (number === wanted) found.push(Buffer.from(reader.bytes()))
    else reader.skip(type)
  }
  return found
}

const message = (...fields: readonly (readonly [number, string | Uint8Array])[]): Buffer => {
  const writer = new BinaryWriter()
  for (const [number, value] of fields) writer.tag(number, WireType.LengthDelimited).bytes(Buffer.from(value))
  return Buffer.from(writer.finish())
}

const type = (name: string) => [2, `type.googleapis.com/envoy.config.${name}`] as const

test('denied connections are closed even if the stream broke right after the new intentions were sent', {
  timeout: 20_000,
}, async (context) => {
  const datacenters = await federation(['dc1'], { clock })
  const dc1 = datacenters.of('dc1')
  const { proxies: proxyConfigs } = proxyWatcherFor(dc1, clock, true)
  const stop = new AbortController()
  context.after(() => {
    stop.abort()
    proxyConfigs.close()
    return datacenters.close()
  })
  await registerSidecar(dc1, 'web')
  await dc1.state.write((tx) => tx.putCaRoots(StoredRoots.of({ ClusterID: 'one' })))
  const proxies = new ConnectedProxies({ clock, metrics: new Metrics() })
  const routes = type('route.v3.RouteConfiguration')

  /** Subscribes to the route table that closes connections, and ACKs each version when the next one is requested. */
  async function* tables(initialVersion?: Buffer) {
    const messages = new PassThrough({ objectMode: true })
    const initial = initialVersion
      ? [[5, message([1, CONNECTION_REVOCATION_LISTENER], [2, initialVersion])] as const]
      : []
    messages.write(
      message([1, message([1, 'web-sidecar-proxy'])], routes, [3, CONNECTION_REVOCATION_LISTENER], ...initial),
    )
    const call: GrpcCall = {
      ...{ path: DELTA_ADS_METHOD_PATH, message: Buffer.alloc(0), messages, metadata: () => '' },
      ...{ signal: stop.signal, remote: { address: '127.0.0.1', port: 1 } },
    }
    const dependencies = { proxyConfigs, proxies, encoder: ResourceEncoder.load, clock, log: silentLogger }
    for await (const response of serveDeltaXds(dependencies, call)) {
      for (const resource of fieldsOf(response, 2)) {
        yield { version: fieldsOf(resource, 1)[0], closes: resource.includes('/web') }
      }
      messages.write(message(routes, [6, fieldsOf(response, 5)[0] ?? '']))
    }
  }

  const first = tables()
  await first.next()
  const deny = { Kind: 'service-intentions', Name: 'web', Sources: [{ Name: 'guest', Action: 'deny' }] }
  await dc1.state.write((tx) => tx.putConfigEntry(normalizeAndHashEntry(decodeEntryValue(deny))))
  const { value: last } = await first.next()
  assert.equal(last?.closes, false)
  await first.return()

  let isClosed = false
  for await (const { closes } of tables(last?.version)) {
    isClosed = closes
    if (closes) break
  }
  assert.ok(isClosed)
})

const FIRST_REQUEST = message([1, message([1, 'web-sidecar-proxy'])], type('cluster.v3.Cluster'))
const ackOf = (response: Buffer) => message([2, fieldsOf(response, 4)[0]!], [6, fieldsOf(response, 5)[0]!])

/** Opens a stream for the sidecar of `web`, whose upstream is `db`. */
async function openStream(context: TestContext, streamClock: Clock = clock) {
  const datacenters = await federation(['dc1'], { clock })
  const dc1 = datacenters.of('dc1')
  const { proxies: proxyConfigs } = proxyWatcherFor(dc1)
  const messages = new PassThrough({ objectMode: true })
  const sent = new PassThrough({ objectMode: true })
  await registerSidecar(dc1, 'db')
  await registerSidecar(dc1, 'web', { upstreams: ['db'] })
  await dc1.state.write((tx) => tx.putCaRoots(StoredRoots.of({ ClusterID: 'one' })))
  const proxies = new ConnectedProxies({ clock, metrics: new Metrics() })
  const served = serveDeltaXds(
    { proxyConfigs, proxies, encoder: ResourceEncoder.load, clock: streamClock, log: silentLogger },
    {
      path: DELTA_ADS_METHOD_PATH,
      message: Buffer.alloc(0),
      messages,
      metadata: () => '',
      signal: context.signal,
      remote: { address: '127.0.0.1', port: 1 },
      sendParts: async (parts) => sent.write(Buffer.concat(parts)),
    },
  ).next()
  context.after(async () => {
    messages.end()
    await served
    proxyConfigs.close()
    await datacenters.close()
  })
  const responses = sent[Symbol.asyncIterator]()
  return { dc1, proxies, messages, nextResponse: async (): Promise<Buffer> => (await responses.next()).value }
}

test('a timeout expires while Envoy withholds its CDS ACK and sends nothing', { timeout: 20_000 }, async (context) => {
  const streamClock = new ManualClock()
  const { dc1, messages, nextResponse } = await openStream(context, streamClock)
  messages.write(FIRST_REQUEST)
  messages.write(ackOf(await nextResponse()))
  await registerSidecar(dc1, 'web', { upstreams: ['cache'] })
  assert.ok((await nextResponse()).includes('cache.default.dc1'))
  await setImmediate()
  streamClock.advance(CLUSTER_WARMING_TIMEOUT_MS)
  assert.deepEqual(fieldsOf(await nextResponse(), 6).map(String), ['db.default.dc1.internal.one.consul'])
})

test('a proxy is behind from a change of endpoints until its ACK, and a NACK is reported', async (context) => {
  const shortcut = context.mock.method(DeltaStream.prototype, 'replaceEndpoints')
  const { dc1, proxies, messages, nextResponse } = await openStream(context)
  const nextAck = async () => ackOf(await nextResponse())
  for (const request of [
    FIRST_REQUEST,
    message(type('endpoint.v3.ClusterLoadAssignment'), [3, 'db.default.dc1.internal.one.consul']),
    message(type('listener.v3.Listener')),
    message(type('route.v3.RouteConfiguration'), [3, CONNECTION_REVOCATION_LISTENER]),
  ]) {
    messages.write(request)
    messages.write(await nextAck())
  }
  const proxy = proxies.list()[0]!
  for (const port of [1, 2, 3]) {
    await eventually('the proxy is current', () => proxy.progress.behindSinceMs === undefined)
    await registerSidecar(dc1, 'db', { port })
    assert.ok(proxy.progress.acknowledgedIndex < dc1.state.index)
    const ack = await nextAck()
    assert.ok(proxy.progress.awaitsAck)
    messages.write(port < 3 ? ack : Buffer.concat([ack, message([7, message([2, 'bad'])])]))
  }
  await eventually('the NACK is reported', () => proxy.refusingSinceMs !== undefined)
  assert.equal(shortcut.mock.calls.filter(({ result }) => result?.length).length, 3)
})

test('the audit log names the token of a stream that gets a private key, also after its deletion', async (context) => {
  const datacenters = await federation(['dc1'], { clock, acl: { enabled: true, defaultPolicy: 'deny' } })
  const dc1 = datacenters.of('dc1')
  const lines: object[] = []
  const metrics = new Metrics()
  const write = (line: string) => void lines.push(JSON.parse(line))
  const audit = new AuditLog({ datacenter: 'dc1', server: 's1', write, clock, metrics })
  Object.assign(dc1.endpoints, { audit })
  const { proxies: proxyConfigs } = proxyWatcherFor(dc1)
  context.after(() => {
    audit.close()
    proxyConfigs.close()
    return datacenters.close()
  })
  await registerSidecar(dc1, 'web')
  await dc1.state.write((tx) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: 'one' }))
    const ServiceIdentities = [ACLServiceIdentity.of({ ServiceName: 'web' })]
    tx.putAclToken(ACLToken.of({ AccessorID: 'a', SecretID: 'secret', ServiceIdentities }))
  })
  const messages = new PassThrough({ objectMode: true })
  messages.write(
    message([1, message([1, 'web-sidecar-proxy'])], [2, 'type.googleapis.com/envoy.config.cluster.v3.Cluster']),
  )
  const proxies = new ConnectedProxies({ clock, metrics })
  const responses = serveDeltaXds(
    { proxyConfigs, proxies, encoder: ResourceEncoder.load, clock, log: silentLogger },
    {
      path: DELTA_ADS_METHOD_PATH,
      message: Buffer.alloc(0),
      messages,
      metadata: () => 'secret',
      signal: context.signal,
      remote: { address: '10.0.0.9', port: 1 },
    },
  )
  await responses.next()
  await dc1.state.write((tx) => tx.deleteAclToken('a'))
  await assert.rejects(responses.next(), /ACL not found/)
  const by = { operation: 'Proxy.XDS', accessor: 'a', client: '10.0.0.9' }
  assert.partialDeepStrictEqual(lines, [
    { ...by, outcome: 'ok', target: { service: 'web' } },
    { ...by, outcome: 'denied' },
  ])
})
