/**
 * Tests the order in which a restarted server serves the proxies that wait for it.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DELTA_ADS_METHOD_PATH } from '#xds'
import { eventually } from '../support/eventually.ts'
import { Fleet, type FleetPod, inParallel, numbers, serviceName } from '../support/fleet/fleet.ts'
import { GrpcStream } from '../support/fleet/grpc-stream.ts'
import { KINDS } from '../support/fleet/resource-pool.ts'
import { SimulatedEnvoy } from '../support/fleet/simulated-envoy.ts'

/** They send nothing, so each holds its start slot for a second. */
const EARLIER_STREAMS = 800
const STREAMS_PER_CONNECTION = 100

const ignore = () => undefined
const has = ({ envoy }: FleetPod, text: string) =>
  KINDS.some((kind) => envoy?.resources(kind).some(({ bytes }) => bytes.includes(text)))

test('a deny from before the crash, a new pod and a changed upstream overtake the streams that connected earlier', async (context) => {
  const fleet = new Fleet()
  context.after(() => fleet.stop())
  await fleet.start()
  await fleet.populate(3, 3, 0)
  await fleet.setIntentions(serviceName(2), [serviceName(1)])
  await fleet.connect()
  const [denying, caller, other] = fleet.pods
  assert.ok(denying && caller && other?.envoy)
  const returning = [denying, caller].map((pod) => {
    const { envoy } = pod
    assert.ok(envoy)
    const held = KINDS.flatMap((kind) => envoy.resources(kind))
    envoy.stop()
    return () => (pod.envoy = new SimulatedEnvoy(envoy.options, held))
  })
  const tokens: string[] = []
  await inParallel(numbers(EARLIER_STREAMS), async () => {
    const created = await fleet.put('/v1/acl/token', { ServiceIdentities: [{ ServiceName: 'idle' }] })
    tokens.push((created as { SecretID: string }).SecretID)
  })
  const added = fleet.addPod(2)
  await fleet.write()
  const token = await fleet.login(added)
  await fleet.setIntentions(serviceName(0), ['*'], ['team0_intruder'])
  await fleet.datacenter.server?.stop('SIGKILL')
  const { responses } = other.envoy
  fleet.datacenter.startServer()
  await eventually('the server serves a proxy', () => other.envoy?.isReady && other.envoy.responses > responses)

  const listener = { onConnect: ignore, onMessage: ignore, onClose: ignore }
  let carrier: GrpcStream | undefined
  for (const [at, secret] of tokens.entries()) {
    const target = { ...other.envoy.options.target, metadata: { 'x-consul-token': secret } }
    const open = (shared?: GrpcStream) => new GrpcStream(target, DELTA_ADS_METHOD_PATH, listener, shared)
    if (at % STREAMS_PER_CONNECTION > 0) open(carrier)
    else
      await eventually('a connection is open', () => {
        carrier = open()
        return eventually('its handshake has ended', () => carrier?.isOpen, { timeoutMs: 2_000 })
      })
  }
  const waiting = async () => {
    const { body } = await fleet.datacenter.client.expect('GET', '/v1/agent/metrics', {
      query: { format: 'prometheus' },
    })
    return Number(/^hanse_xds_streams_waiting\S* (\d+)/m.exec(String(body))?.[1])
  }
  await eventually('the earlier streams wait', async () => (await waiting()) > EARLIER_STREAMS / 2)
  for (const reconnect of returning) reconnect()
  added.envoy = fleet.startEnvoy(added, token)
  await eventually('the deny has arrived', () => has(denying, 'intruder'))
  await eventually('the endpoint has arrived', () => has(caller, added.ip))
  await eventually('the new pod is ready', () => added.envoy?.isReady)
  assert.ok((await waiting()) > 0)
})
