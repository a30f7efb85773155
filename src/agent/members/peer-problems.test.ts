/**
 * Tests how a server reports the problems of its datacenter's other servers, and a server that does not answer.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { ManualClock } from '#base'
import { encode, RaftStats, ServerProblem } from '#codec'
import type { DatacenterServer } from '#endpoints'
import { markConsequences } from '#federation'
import { findDiskProblem } from '../store/space-problems.ts'
import { outdatedProblem, PeerProblems } from './peer-problems.ts'

test('a shared problem is listed once, and a server that stays silent is a problem itself', async () => {
  const clock = new ManualClock()
  const reports: Record<string, readonly string[] | undefined> = { s2: ['all', 'two'], s3: ['all', 'two', 'one'] }
  let LastContact = '0s'
  let Code = ''
  const servers = {
    now: () => Object.keys(reports).map((name) => ({ name, status: 'alive' }) as DatacenterServer),
    isOwn: () => false,
    async call({ name }: DatacenterServer) {
      const Problems = reports[name]?.map((Message) => ServerProblem.of({ Code, Message })) ?? assert.fail('refused')
      return encode(RaftStats, RaftStats.of({ Problems, LastContact }))
    },
  }
  const space = { problems: () => [{ Code: '', Message: 'all', Hint: '' }] }
  const settings = { datacenter: 'dc1', primaryDatacenter: 'dc1', domain: 'consul' }
  const peers = new PeerProblems(settings, {
    servers,
    certificates: { list: () => [] },
    space,
    controllers: { problems: () => [] },
    clock,
  })
  peers.start()
  const after = async (polls: number) => {
    for (await turn(); polls > 0; polls--, await turn()) clock.advance(5_000)
    return peers.problems().map(({ Code, Message }) => Code || Message)
  }
  assert.deepEqual(await after(0), ['Servers "s2", "s3": two', 'Server "s3": one'])
  Object.assign(reports, { s2: [], s3: undefined })
  assert.deepEqual(await after(2), ['Server "s3": two', 'Server "s3": one'])
  assert.equal((await after(5)).at(-1), 'SERVER_SILENT')
  reports.s3 = []
  assert.deepEqual(await after(1), [])
  Code = 'CONTROLLER_ABSENT'
  for (const next of [undefined, []]) {
    reports.s3 = ['of the leader']
    assert.deepEqual(await after(1), [Code])
    reports.s3 = next
    assert.deepEqual(await after(1), [], 'a silent or former leader says nothing about controllers')
  }
  LastContact = '1m'
  await peers.refresh()
  assert.deepEqual(await after(0), ['SERVER_OUTDATED', 'SERVER_OUTDATED'])
  reports.s3 = undefined
  await peers.refresh()
  assert.deepEqual(await after(0), ['SERVER_OUTDATED'])
})

test("only the full disk of a server's own etcd explains its lost store, whatever the messages say", () => {
  const causeWith = (name: string, holdsEtcd: boolean) => {
    const full = findDiskProblem(name, '/data', { bavail: 0, blocks: 100, bsize: 1, ffree: 0, files: 0 }, holdsEtcd)
    assert.ok(full)
    return markConsequences([full, outdatedProblem('s1')].map((each) => ({ ...each, Message: '' })))[1]?.CausedBy
  }
  assert.deepEqual(
    [causeWith('s1', true), causeWith('s2', true), causeWith('s1', false)],
    ['DISK_FULL', undefined, undefined],
  )
})
