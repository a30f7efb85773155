/**
 * A stream at its beginning.
 */
import assert from 'node:assert/strict'
import { PassThrough } from 'node:stream'
import { test } from 'node:test'
import { BinaryWriter, WireType } from '@bufbuild/protobuf/wire'
import { systemClock as clock, Metrics, silentLogger } from '#base'
import { GRPC_STATUS, type GrpcCall, GrpcError } from '#net'
import { federation } from '../../endpoints/datacenters-fixture.ts'
import { rulesetsOf } from '../../rulesets/rulesets-fixture.ts'
import { ConnectedProxies } from '../connected-proxies.ts'
import { DELTA_PATH } from '../on-demand.ts'
import { ResourceEncoder } from './encoder.ts'
import { serveDelta } from './serve-delta.ts'

test('an Envoy is sent elsewhere when the server began to stop while the answers were loaded', {
  timeout: 10_000,
}, async (context) => {
  const datacenters = await federation(['dc1'], { clock })
  const { proxies: rulesets } = rulesetsOf(datacenters.of('dc1'))
  context.after(() => datacenters.close())
  const proxies = new ConnectedProxies({ clock, metrics: new Metrics() })
  const node = new BinaryWriter().tag(1, WireType.LengthDelimited).string('web-sidecar-proxy').finish()
  const messages = new PassThrough({ objectMode: true })
  messages.write(Buffer.from(new BinaryWriter().tag(1, WireType.LengthDelimited).bytes(node).finish()))
  const stops = new GrpcError(GRPC_STATUS.unavailable, 'this server stops')
  const call: GrpcCall = {
    ...{ path: DELTA_PATH, message: Buffer.alloc(0), messages, metadata: () => '' },
    ...{ signal: AbortSignal.abort(stops), remote: { address: '127.0.0.1', port: 1 } },
  }
  const answers = serveDelta({ rulesets, proxies, encoder: ResourceEncoder.load, clock, log: silentLogger }, call)
  await assert.rejects(answers.next(), stops)
  assert.equal(proxies.count, 0)
})
