/**
 * Tests the leader task that runs a rotation: waiting, failures, and a rotation that is superseded during a step.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { Metrics, silentLogger, systemClock, systemRandom } from '#base'
import { type BlockingDatacenter, FederationMember, type FederationTrust } from '#codec'
import { State } from '#state'
import { openMemoryStore } from '#store'
import type { RotationStep } from '../staged-rotation.ts'
import { RESTART_GRACE_MS } from './restarts.ts'
import { RotationDriver } from './rotation-driver.ts'
import { runningRotation, withRotationScheduled } from './rotation-record.ts'

async function drive(t: TestContext, step: RotationStep, unsettled: () => readonly BlockingDatacenter[] = () => []) {
  const dependencies = { clock: systemClock, log: silentLogger }
  const engine = await openMemoryStore()
  const state = await State.open({
    ...dependencies,
    metrics: new Metrics(),
    engine,
    datacenter: 'dc1',
  })
  const driver = new RotationDriver({ ...dependencies, random: systemRandom, state, unsettled })
  const ran: string[] = []
  const stage =
    (name: string): RotationStep =>
    (run) => {
      ran.push(`${run.id} ${name}`)
      return step(run)
    }
  driver.register('gossip', { distribute: stage('distribute'), activate: stage('activate'), retire: stage('retire') })
  const stop = new AbortController()
  const running = driver.run(stop.signal)
  // The clock's timers do not keep the process alive.
  const alive = setInterval(() => {}, 1_000)
  t.after(async () => {
    clearInterval(alive)
    stop.abort()
    await running
    await state.close()
    await engine.close()
  })
  const start = (id: string) =>
    state.write((tx) =>
      tx.updateFederationTrust((trust) =>
        withRotationScheduled({ ...trust, Primary: 'dc1' }, { id, targets: ['gossip'], wallMs: 1, supersede: true }),
      ),
    )
  const until = async (holds: (trust: FederationTrust) => unknown): Promise<FederationTrust> => {
    for (;;) {
      const { value, watch } = state.read((tx) => tx.federationTrust())
      if (value && holds(value)) return value
      await new Promise<void>((resolve) => watch.onFire(resolve))
    }
  }
  return { ran, start, until, state }
}

test('a step that was superseded while it ran does not count for the new rotation', async (t) => {
  const { ran, start, until } = await drive(t, async ({ id }) => {
    if (id === 'first') await start('second')
    return []
  })
  await start('first')
  await until((trust) => !runningRotation(trust))
  assert.deepEqual(ran, ['first distribute', 'second distribute', 'second activate', 'second retire'])
})

test('a failure is shown as a wait without raising the version, and the step is retried', async (t) => {
  let isBroken = true
  const { start, until } = await drive(t, async () => {
    if (isBroken) throw new Error('no path\u001b[2J')
    return []
  })
  await start('first')
  const { Version, Rotation } = await until((trust) => trust.Rotation?.WaitingFor)
  assert.equal(Version, 1)
  assert.match(Rotation?.WaitingFor?.[0]?.Reason ?? '', /^no path[ -~]+$/)
  isBroken = false
  await until((trust) => !runningRotation(trust))
})

test('old material stays until the Kubernetes Secrets are up to date', async (t) => {
  let stale = [{ Datacenter: 'dc2', Reason: 'a Secret is out of date' }]
  const { ran, start, until } = await drive(
    t,
    async () => [],
    () => stale,
  )
  await start('first')
  assert.deepEqual((await until((trust) => trust.Rotation?.WaitingFor)).Rotation?.WaitingFor, stale)
  assert.deepEqual(ran, ['first distribute', 'first activate'])
  stale = []
  await until((trust) => !runningRotation(trust))
})

test('a rotation pauses for a member whose servers have just left, but not for ever', async (t) => {
  const { ran, start, until, state } = await drive(t, async () => [])
  const absentFor = (ms: number) => {
    const AbsentSince = new Date(systemClock.wallMs() - ms).toISOString()
    const Members = [FederationMember.of({ Datacenter: 'dc2', Status: 'active', Absent: true, AbsentSince })]
    return state.write((tx) => tx.updateFederationTrust((trust) => ({ ...trust, Members })))
  }
  await absentFor(0)
  await start('first')
  const { Rotation } = await until((trust) => trust.Rotation?.WaitingFor)
  assert.match(Rotation?.WaitingFor?.[0]?.Reason ?? '', /hanse federation leave dc2/)
  assert.deepEqual(ran, [])
  await absentFor(RESTART_GRACE_MS)
  await until((trust) => !runningRotation(trust))
})
