/**
 * Tests a real server at its capacity. Its proxies need more leaves than `CSRMaxPerSecond` allows.
 */
import assert from 'node:assert/strict'
import { connect as connectTcp } from 'node:net'
import { test } from 'node:test'
import { connect as connectTls } from 'node:tls'
import { framed, GrpcTestCall, grpcSession } from '../../src/net/testing/grpc-fixture.ts'
import { eventually } from '../support/eventually.ts'
import { Fleet } from '../support/fleet/fleet.ts'

/** On a busy machine, a simulated Envoy's connection can time out, which says nothing about the server's limits. */
const refusalsOf = ({ totals }: Fleet) => [...totals.closed.keys()].filter((reason) => reason !== 'connect timeout')

test('a full server refuses a new sidecar, keeps serving the others, and admits it once there is room', async (context) => {
  const connect = { enabled: true, ca_config: { csr_max_per_second: 0.001 } }
  const fleet = new Fleet({ settings: { limits: { xds_max_streams: 2 }, connect } })
  context.after(() => fleet.stop())
  await fleet.start()
  await fleet.populate(3, 3, 1)
  const [first, second, late] = fleet.pods
  assert.ok(first && second && late)
  await fleet.connect([first, second])
  const refused = fleet.startEnvoy(late, await fleet.login(late))
  late.envoy = refused
  await eventually('the stream is refused', () => /at its capacity of 2 xDS streams/.test(refused.closeReason))
  assert.equal(refused.responses, 0)
  const status = await fleet.datacenter.problems()
  assert.match(JSON.stringify(status), /SERVER_AT_CAPACITY/)

  const responses = first.envoy?.responses ?? 0
  fleet.addPod(second.service)
  await fleet.write()
  await eventually('an admitted proxy gets the new endpoint', () => (first.envoy?.responses ?? 0) > responses)
  assert.equal(refusalsOf(fleet).length, 1)
  first.envoy?.stop()
  await eventually('the refused proxy is admitted', () => refused.isReady)
})

test('sidecars that share an address raise its connection limit while they are connected', async (context) => {
  // The limit must admit the concurrent writes that register the pods.
  const fleet = new Fleet({ settings: { limits: { http_max_conns_per_client: 20 } } })
  context.after(() => fleet.stop())
  await fleet.start()
  await fleet.populate(2, 22, 1)
  const pods = [...fleet.pods].map((pod) => Object.assign(pod, { localAddress: '127.8.0.1' }))
  for (const pod of pods) await fleet.connect([pod])
  assert.deepEqual(refusalsOf(fleet), [])

  for (const { envoy } of pods) envoy?.stop()
  await eventually('the configured limit applies again', async () => {
    const sessions = pods.map(({ localAddress }) =>
      grpcSession(
        connectTls({
          socket: connectTcp({ host: '127.0.0.1', port: fleet.grpcPort, localAddress }),
          ALPNProtocols: ['h2'],
          rejectUnauthorized: false,
        }),
      ),
    )
    try {
      const ends = await Promise.all(
        sessions.map((each) => new GrpcTestCall(each, '/a/b', framed(Buffer.alloc(0))).end()),
      )
      return ends.filter(({ text }) => /too many connections/.test(text)).length === 2
    } finally {
      for (const session of sessions) session.destroy()
    }
  })
})
