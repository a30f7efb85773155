/**
 * Tests which datacenters a restarted server rejoins automatically.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock, seededRandom, silentLogger } from '#base'
import type { Member } from '#gossip'
import { WanRejoiner } from './wan-rejoin.ts'

test('WanRejoiner retries each known datacenter until one of its servers is in the pool, and stops for removed ones', async () => {
  const clock = new ManualClock()
  let members: readonly Pick<Member, 'tags'>[] = []
  const asked: string[] = []
  const wan = {
    members: () => members,
    join: async (targets: readonly string[]) => {
      asked.push(...targets.map((target) => target.split('/')[0] ?? ''))
      return { joined: 0, errors: ['no gateway'] }
    },
  }
  const rejoin = new WanRejoiner({ wan, clock, random: seededRandom(1), log: silentLogger })
  const advance = async (ms: number) => {
    asked.length = 0
    for (let at = 0; at < ms; at += 50) {
      clock.advance(50)
      await new Promise((resolve) => setImmediate(resolve))
    }
    return [...new Set(asked)].sort()
  }
  rejoin.setDatacenters(['dc2', 'dc3'])
  assert.deepEqual(await advance(6_000), ['*.dc2', '*.dc3'])
  members = [{ tags: { dc: 'dc2' } }]
  await advance(6_000)
  assert.deepEqual(await advance(10_000), ['*.dc3'])
  rejoin.setDatacenters(['dc2'])
  assert.deepEqual(await advance(10_000), [])
  rejoin.stop()
})

test('WanRejoiner scans a thousand members only when the pool has changed', async () => {
  const clock = new ManualClock()
  const names = Array.from({ length: 1_000 }, (_, index) => `dc${index}`)
  let reads = 0
  const tags = (dc: string) => ({
    get tags() {
      reads++
      return { dc }
    },
  })
  const members = names.map(tags)
  const wan = { members: () => members, join: async () => assert.fail('none is missing') }
  const rejoin = new WanRejoiner({ wan, clock, random: seededRandom(1), log: silentLogger })
  for (let change = 0; change < 3; change++) rejoin.setDatacenters(names)
  clock.advance(60_000)
  await new Promise((resolve) => setImmediate(resolve))
  assert.equal(reads, names.length)
  rejoin.stop()
})

test('WanRejoiner waits for gossip to find a new datacenter, and limits concurrent joins when it is alone', async () => {
  const clock = new ManualClock()
  const asked = new Set<string>()
  const tags = (dc: string) => ({ tags: { dc } })
  let members = [tags('dc1'), tags('dc2')]
  const join = async ([target = '']: readonly string[]) => {
    asked.add(target)
    return { joined: 0, errors: ['no gateway'] }
  }
  const dependencies = { wan: { members: () => members, join }, clock, random: seededRandom(1), log: silentLogger }
  const rejoin = new WanRejoiner(dependencies)
  rejoin.setDatacenters(['dc2', 'dc3'])
  clock.advance(4_000)
  assert.equal(asked.size, 0)
  clock.advance(2_000)
  assert.equal(asked.size, 1)
  members = [tags('dc1')]
  rejoin.setDatacenters(Array.from({ length: 1_000 }, (_, index) => `far${index}`))
  assert.equal(asked.size, 17)
  rejoin.stop()
})

test('WanRejoiner tries one datacenter if it is not alone, and more only while none responds', () => {
  const clock = new ManualClock()
  const asked = new Set<string>()
  const members = [{ tags: { dc: 'dc1' } }, { tags: { dc: 'dc2' } }]
  const join = async ([target = '']: readonly string[]) => {
    asked.add(target)
    return { joined: 0, errors: ['no gateway'] }
  }
  const wan = { members: () => members, join }
  const rejoin = new WanRejoiner({ wan, clock, random: seededRandom(1), log: silentLogger })
  rejoin.setDatacenters(Array.from({ length: 1_000 }, (_, index) => `far${index}`))
  clock.advance(4_000)
  const counts = Array.from({ length: 6 }, () => {
    clock.advance(1_000)
    return asked.size
  })
  assert.deepEqual(counts, [1, 3, 7, 15, 31, 47])
  rejoin.stop()
})
