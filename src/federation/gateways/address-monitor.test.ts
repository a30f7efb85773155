/**
 * Tests when an address counts as healthy, closed or unknown, and what the probes cost.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { test } from 'node:test'
import { ManualClock, seededRandom, sleep } from '#base'
import {
  AddressMonitor,
  MAX_CONCURRENT_HANDSHAKES,
  MAX_PROBED_ADDRESSES,
  type ProbedDestination,
} from './address-monitor.ts'
import { type ProbeResult, probeAddress } from './address-probe.ts'
import { DIAL_TIMEOUT_MS } from './dialer.ts'

const REFUSED = { code: 'DIAL_REFUSED', error: 'connection refused', isRefusal: true }
const SILENT = { code: 'DIAL_TIMEOUT', error: 'no response', isRefusal: false }

/** Monitors destinations with the given hosts. `faults` has the result for a host or for "handshake". */
function monitored(hosts: readonly string[], traits: Partial<ProbedDestination> = {}, count = 1) {
  const clock = new ManualClock()
  const faults = new Map<string, ProbeResult>()
  const attempts: string[] = []
  const attempt = async (name: string) => {
    attempts.push(name)
    const result = faults.get(name) ?? 'succeeded'
    if (result === SILENT) await sleep(clock, DIAL_TIMEOUT_MS)
    return result
  }
  const destinations = Array.from({ length: count }, (_, index) => ({
    key: `dc${index}`,
    addresses: hosts.map((host) => ({ host, port: 443, isSpare: host === 'spare' })),
    route: 'doubtful' as const,
    isOnPath: true,
    handshake: () => attempt('handshake'),
    ...traits,
  }))
  const probe = ({ host }: { readonly host: string }) => attempt(host)
  const monitor = new AddressMonitor({ destinations: () => destinations, clock, random: seededRandom(1), probe })
  monitor.start()
  const statesAfter = async (seconds: number) => {
    for (let second = 0; second < seconds; second++) {
      clock.advance(1_000)
      await new Promise((resolve) => setImmediate(resolve))
    }
    return hosts.map((host) => monitor.health('dc0', `${host}:443`).state)
  }
  return { monitor, faults, attempts, statesAfter }
}

test('an address is closed within a minute, whether it refuses or drops connections, and recovers', async () => {
  for (const fault of [REFUSED, SILENT]) {
    const { faults, statesAfter } = monitored(['a'])
    assert.deepEqual(await statesAfter(0), ['unknown'])
    assert.deepEqual(await statesAfter(2), ['healthy'])
    faults.set('a', fault).set('handshake', fault)
    assert.deepEqual(await statesAfter(58), ['closed'])
    faults.clear()
    assert.deepEqual(await statesAfter(20), ['healthy'])
  }
})

test('one closed address of two is reported, although handshakes succeed through the other', async () => {
  const { faults, statesAfter } = monitored(['a', 'b'])
  faults.set('b', SILENT)
  assert.deepEqual(await statesAfter(58), ['healthy', 'closed'])
})

test('a restart of a few seconds is no problem', async () => {
  const { faults, statesAfter } = monitored(['a'])
  await statesAfter(21)
  faults.set('a', REFUSED).set('handshake', REFUSED)
  assert.deepEqual(await statesAfter(10), ['healthy'])
})

test('a server without a route of its own judges by handshakes through its gateway', async () => {
  const only = monitored(['a', 'spare'])
  only.faults.set('a', SILENT).set('spare', SILENT)
  assert.deepEqual(await only.statesAfter(120), ['healthy', 'unknown'])
  only.faults.set('handshake', REFUSED)
  assert.deepEqual(await only.statesAfter(58), ['closed', 'closed'])

  const several = monitored(['a', 'b'])
  several.faults.set('a', REFUSED).set('b', REFUSED)
  assert.deepEqual(await several.statesAfter(120), ['unknown', 'unknown'])

  const throughHub = monitored(['a'], { isOnPath: false })
  throughHub.faults.set('a', REFUSED)
  assert.deepEqual(await throughHub.statesAfter(120), ['unknown'])
})

test('an address that was never reached is closed only if it refuses, and the server is likely to have a route', async () => {
  const stateOf = async (route: ProbedDestination['route'], fault: ProbeResult) => {
    const { faults, statesAfter } = monitored(['a'], { route, handshake: undefined })
    faults.set('a', fault)
    return (await statesAfter(58))[0]
  }
  assert.equal(await stateOf('likely', REFUSED), 'closed')
  assert.equal(await stateOf('likely', SILENT), 'unknown')
  assert.equal(await stateOf('doubtful', REFUSED), 'unknown')
  assert.equal(await stateOf('certain', SILENT), 'closed')
})

test('an address that accepts probes is not healthy while all handshakes fail', async () => {
  const { monitor, faults, statesAfter } = monitored(['a'])
  await statesAfter(22)
  faults.set('handshake', SILENT)
  assert.deepEqual(await statesAfter(58), ['unknown'])
  assert.equal(monitor.handshakeFailure('dc0'), SILENT)
})

test('a success expires while this server cannot probe', async () => {
  const { faults, statesAfter } = monitored(['a'])
  await statesAfter(2)
  faults.set('a', 'untried')
  assert.deepEqual(await statesAfter(61), ['unknown'])
})

test('with 100 datacenters, each address gets three probes a minute, and all share 15 handshakes', async () => {
  const { attempts, statesAfter } = monitored(['a'], {}, 100)
  await statesAfter(60)
  attempts.length = 0
  await statesAfter(600)
  const perMinute = (name: string) => attempts.filter((each) => each === name).length / 10
  assert.equal(perMinute('a'), 300)
  assert.ok(perMinute('handshake') > 12 && perMinute('handshake') <= 16, `${perMinute('handshake')} handshakes`)
})

test('handshakes wait for each other', async () => {
  const { faults, attempts, statesAfter } = monitored(['a'], {}, 100)
  faults.set('a', REFUSED).set('handshake', SILENT)
  await statesAfter(4)
  assert.equal(attempts.filter((each) => each === 'handshake').length, MAX_CONCURRENT_HANDSHAKES)
})

test('the addresses beyond the limit are not probed', async () => {
  const { attempts, statesAfter } = monitored(Array.from({ length: 100 }, (_, index) => `host${index}`))
  assert.equal((await statesAfter(10)).at(-1), 'unknown')
  assert.equal(attempts.length, MAX_PROBED_ADDRESSES)
})

test('probeAddress() sends nothing, and fails if the connection is refused, or accepted and then closed', async () => {
  const received: Buffer[] = []
  let accept = (socket: Socket): unknown => socket.on('data', (chunk: Buffer) => received.push(chunk))
  const server = createServer((socket) => accept(socket)).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  const probe = async () => {
    const result = await probeAddress({ host: '127.0.0.1', port }, new AbortController().signal)
    return typeof result === 'string' ? result : `${result.isRefusal} ${result.error}`
  }
  try {
    assert.deepEqual([await probe(), received], ['succeeded', []])
    accept = (socket) => socket.end()
    assert.match(await probe(), /^true .*accepted and then closed/)
    accept = (socket) => socket.resetAndDestroy()
    assert.match(await probe(), /^true /)
  } finally {
    await once(server.close(), 'close')
  }
  assert.match(await probe(), /^true .*connection refused/)
})
