/**
 * Tests the limits on server memory per xDS client, on real gRPC streams.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { type TestContext, test } from 'node:test'
import { BinaryWriter, WireType } from '@bufbuild/protobuf/wire'
import { systemClock as clock, Metrics, silentLogger } from '#base'
import { GRPC_STATUS, serveGrpc } from '#net'
import type { ProxyConfigWatcher } from '#proxy-watch'
import { federation } from '../../endpoints/testing/datacenters-fixture.ts'
import { GrpcTestCall, grpcSession } from '../../net/testing/grpc-fixture.ts'
import { proxyWatcherFor } from '../../proxy-watch/testing/watcher-fixture.ts'
import { ConnectedProxies } from '../connected-proxies.ts'
import { typeUrlOf } from '../messages.ts'
import { DELTA_ADS_METHOD_PATH } from '../on-demand.ts'
import { ResourceEncoder } from './encoder.ts'
import {
  ANONYMOUS_MEMORY_LIMITS,
  AUTHENTICATED_MEMORY_LIMITS,
  MemoryBudget,
  StreamMemoryTracker,
  XdsMemoryBudgets,
} from './memory-budget.ts'
import { serveDeltaXds } from './serve-delta.ts'
import {
  decodeDeltaRequest,
  MAX_ENVOY_NODE_FIELD_BYTES,
  MAX_NACK_MESSAGE_BYTES,
  MAX_RESOURCE_NAMES_PER_REQUEST,
} from './wire.ts'

const text = (field: number, value: string | Uint8Array) =>
  new BinaryWriter().tag(field, WireType.LengthDelimited).bytes(Buffer.from(value)).finish()
const request = (id: string, fields: readonly Uint8Array[] = []) =>
  Buffer.concat([text(1, text(1, id)), text(2, typeUrlOf('envoy.config.endpoint.v3.ClusterLoadAssignment')), ...fields])
const names = (prefix: string, count: number, bytes: number) =>
  Array.from({ length: count }, (_, at) => text(3, `${prefix}-${at}-`.padEnd(bytes, 'x')))
const EXHAUSTED = String(GRPC_STATUS.resourceExhausted)

/** A server whose only valid token is `proxy`. */
async function served(context: TestContext) {
  const datacenters = await federation(['dc1'], { clock })
  const proxyConfigs: ProxyConfigWatcher = proxyWatcherFor(datacenters.of('dc1')).proxies
  proxyConfigs.writerOf = async (token) => (token === 'proxy' ? token : undefined)
  const proxies = new ConnectedProxies({ clock, metrics: new Metrics() })
  const encoder = ResourceEncoder.load()
  const dependencies = { proxyConfigs, proxies, encoder: () => encoder, clock, log: silentLogger }
  const options = { remote: { address: '127.0.0.1', port: 0 }, streamed: new Set([DELTA_ADS_METHOD_PATH]) }
  const server = createServer((socket) => serveGrpc(socket, (call) => serveDeltaXds(dependencies, call), options))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  context.after(() => {
    server.close()
    proxyConfigs.close()
    return datacenters.close()
  })
  return (token = '') => {
    const session = grpcSession(connect((server.address() as AddressInfo).port, '127.0.0.1'))
    context.after(() => session.destroy())
    return new GrpcTestCall(session, DELTA_ADS_METHOD_PATH, undefined, { 'x-consul-token': token })
  }
}

test('anonymous streams are closed at their limits, and a large authenticated Envoy is not', async (context) => {
  const open = await served(context)
  const large = open('proxy')
  const versions = Array.from({ length: 10_000 }, (_, at) =>
    text(5, Buffer.concat([text(1, String(at).padEnd(120, 'x')), text(2, 'v'.repeat(64))])),
  )
  large.send(request('not-registered-yet', [...versions, ...names('large', 10_000, 120)]))
  large.send(request('not-registered-yet', names('more', 10_000, 120)))

  const subscribing = open()
  for (let round = 0; round < 6; round++) subscribing.send(request('stranger', names(String(round), 1_000, 1_000)))
  assert.equal((await subscribing.end()).status, EXHAUSTED)

  const announced = Buffer.from([0, 0, 0, 0, 0])
  announced.writeUInt32BE(ANONYMOUS_MEMORY_LIMITS.streamBytes, 1)
  const unfinished = Array.from({ length: 5 }, () => open())
  for (const { stream } of unfinished) stream.write(announced)
  assert.equal((await Promise.race(unfinished.map((each) => each.end()))).status, EXHAUSTED)

  const named = open('proxy')
  named.send(request('x'.repeat(MAX_ENVOY_NODE_FIELD_BYTES + 1)))
  assert.equal((await named.end()).status, String(GRPC_STATUS.invalidArgument))

  large.stream.end()
  assert.equal((await large.end()).status, String(GRPC_STATUS.ok))
})

test('the number of names in a request is limited, and a NACK reason is truncated', () => {
  assert.throws(
    () => decodeDeltaRequest(Buffer.concat(Array(MAX_RESOURCE_NAMES_PER_REQUEST + 1).fill(text(3, '')))),
    /more than/,
  )
  assert.equal(decodeDeltaRequest(text(7, text(2, 'x'.repeat(100_000)))).errorDetail?.length, MAX_NACK_MESSAGE_BYTES)
})

test('the client that holds the most memory has a stream evicted for another client, and cannot open more', () => {
  const budget = new MemoryBudget({ totalBytes: 30, streamBytes: 20, floorBytes: 10 })
  const evicted: number[] = []
  for (const index of [1, 2, 3]) budget.open('greedy', () => evicted.push(index)).hold(0)
  assert.throws(() => budget.open('greedy', () => undefined).hold(0), /too much memory/)
  const other = budget.open('other', () => assert.fail('it holds less'))
  other.hold(0)
  assert.deepEqual(evicted, [3])
  other.close()
  budget.open('greedy', () => undefined).hold(0)
  assert.deepEqual(evicted, [3])
})

test('a proxy is not charged for the names of its own configuration, but for others', () => {
  const memory = new StreamMemoryTracker(new XdsMemoryBudgets(), 'proxy', true, () => assert.fail('it is alone'))
  memory.onGranted(100_000)
  memory.onProcessed(2 * AUTHENTICATED_MEMORY_LIMITS.streamBytes)
  assert.throws(() => memory.onProcessed(5 * AUTHENTICATED_MEMORY_LIMITS.streamBytes), /too much memory/)
})
