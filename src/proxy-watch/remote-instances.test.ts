/**
 * Tests a server's subscription to the instances in another datacenter.
 */
import assert from 'node:assert/strict'
import { EventEmitter, once } from 'node:events'
import { test } from 'node:test'
import { ManualClock, seededRandom, silentLogger, systemClock } from '#base'
import { HealthCheck } from '#codec'
import { TERMINATING_CHECK_NOTES } from '#mesh'
import { federation } from '../endpoints/testing/datacenters-fixture.ts'
import { DatacenterSubscription, NEW_INSTANCE_MS, TargetInstances } from './remote-instances.ts'
import { check, NODE, registerSidecar } from './testing/watcher-fixture.ts'

const API = { Service: 'api', Subset: '', Port: '' }
const ignore = () => {}

test('a subscription follows health, and distinguishes no instances from unknown ones', async (context) => {
  const datacenters = await federation(['dc1'])
  const dc1 = datacenters.of('dc1')
  await registerSidecar(dc1, 'api')
  const dependencies = { endpoints: dc1.endpoints, clock: systemClock, random: seededRandom(1), log: silentLogger }
  const subscription = new DatacenterSubscription('dc1', dependencies)
  // The clock's timers do not keep the process alive.
  const alive = setInterval(ignore, 1_000)
  context.after(() => {
    clearInterval(alive)
    subscription.end()
    return datacenters.close()
  })
  const events = new EventEmitter()
  const targets = [API, { ...API, Port: 'absent' }, { ...API, Subset: 'constructor' }].map((selector) =>
    subscription.add(selector, () => events.emit('change'), ignore),
  )
  const counts = () => targets.map(({ instances }) => instances?.length)
  await once(events, 'change')
  assert.deepEqual(counts(), [1, 0, undefined])
  await Promise.all([once(events, 'change'), check(dc1, 'api', 'critical')])
  assert.deepEqual(counts(), [0, 0, undefined])
  assert.deepEqual(
    targets.map(({ isDown }) => isDown),
    [true, true, false],
  )
  const terminating = { Node: NODE, CheckID: 'of api', ServiceID: 'api-sidecar-proxy', Notes: TERMINATING_CHECK_NOTES }
  const written = dc1.state.write((tx) => tx.putCheck(HealthCheck.of({ ...terminating, Status: 'critical' })))
  await Promise.all([once(events, 'change'), written])
  assert.deepEqual([counts()[0], targets[0]?.isDown], [0, false])
})

test('an added instance is new for a while, and an invalid list is unknown', async () => {
  const clock = new ManualClock()
  const target = new TargetInstances(API, clock, ignore, ignore)
  const shown = () => target.instances?.map(({ Key, IsNew }) => `${Key[0]}${IsNew ? '+' : ''}`).join('')
  const receive = (keys: string, Weight = 1) => {
    const Instances = [...keys].map((key) => ({ Key: key.repeat(12), Weight }))
    target.update({ Position: 0, Version: keys, Routable: true, Instances, IsDown: false })
    return shown()
  }
  assert.equal(receive('ab'), 'ab')
  assert.equal(receive('bc'), 'bc+')
  await clock.advance(NEW_INSTANCE_MS)
  assert.equal(shown(), 'bc')
  target.update()
  assert.deepEqual([shown(), target.isRoutable], [undefined, true])
  assert.deepEqual([receive('a.'), target.isRoutable], [undefined, false])
  assert.equal(receive('a', 2 ** 32), undefined)
})

test('a target that is watched only for refusals reports when it goes down or becomes unknown, and nothing else', () => {
  const reported: boolean[] = []
  const onChange = () => void reported.push(target.isDown)
  const target: TargetInstances = new TargetInstances(
    { ...API, isOnlyForRefusal: true },
    new ManualClock(),
    onChange,
    ignore,
  )
  for (const keys of ['a', 'ab', '', 'b', '']) {
    const Instances = [...keys].map((key) => ({ Key: key.repeat(12), Weight: 1 }))
    target.update({ Position: 0, Version: keys, Routable: true, Instances, IsDown: keys === '' })
  }
  target.update()
  assert.deepEqual(reported, [true, false, true, false])
})
