/**
 * Pods that come and go must replace no inbound listener, because Envoy keeps each replaced one for ten minutes.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { eventually } from '../support/eventually.ts'
import { Fleet, type FleetPod, serviceName } from '../support/fleet/fleet.ts'

const [CALLER, OPEN, PERMISSIVE] = [0, 1, 2]

const listenersOf = ({ envoy }: FleetPod, pattern: RegExp) =>
  envoy?.resources('listeners').filter(({ name }) => pattern.test(name.text)) ?? []

test("a caller's pods change no inbound listener of a sidecar that allows all callers", async (t) => {
  const fleet = new Fleet()
  t.after(() => fleet.stop())
  await fleet.start()
  await fleet.put('/v1/config', { Kind: 'mesh', AllowEnablingPermissiveMutualTLS: true })
  await fleet.put('/v1/config', {
    Kind: 'service-defaults',
    Name: serviceName(PERMISSIVE),
    MutualTLSMode: 'permissive',
  })
  await fleet.populate(3, 3, 'all')
  const [first, ...callees] = [CALLER, OPEN, PERMISSIVE].map((at) => [...fleet.pods].find((pod) => pod.service === at)!)
  await fleet.connect(callees)
  const inbound = () => callees.flatMap((pod) => listenersOf(pod, /^(public_listener|lanes|caller_ip)/))
  const before = inbound()
  assert.ok(before.some(({ bytes }) => bytes.includes('permissive_public_listener')))
  assert.ok(before.some(({ bytes }) => bytes.includes(`dc1/${serviceName(CALLER)}`)))

  const second = fleet.addPod(CALLER)
  await fleet.write()
  await fleet.deletePod(first!)
  await fleet.write()
  // The tables of pod IPs are batched, so they arrive after the endpoints.
  const routes = ({ envoy }: FleetPod, { ip }: FleetPod) =>
    (['listeners', 'extensionConfigs'] as const).some((kind) =>
      envoy?.resources(kind).some(({ bytes }) => bytes.includes(ip)),
    )
  await eventually('the sidecars know the new pod', () =>
    callees.every((pod) => routes(pod, second) && !routes(pod, first!)),
  )
  assert.deepEqual(
    inbound()
      .filter((each) => !before.includes(each))
      .map(({ name }) => name.text),
    [],
  )
})
