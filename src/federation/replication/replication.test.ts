/**
 * Tests the replication loop: its queries, its writes, and its recovery from failures.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock, Metrics, seededRandom, silentLogger } from '#base'
import {
  MIN_REPLICATION_INTERVAL_MS,
  REPLICATION_BACKOFF,
  type ReplicatedRecord,
  type ReplicationSpec,
  Replicator,
} from './replication.ts'

interface Thing extends ReplicatedRecord {
  readonly name: string
}

interface Answer {
  readonly index: number
  readonly items: readonly string[]
  /** Whether the server has lost its connection to the store. */
  readonly cutOff?: boolean
}

const thing = (name: string): Thing => ({ name, ModifyIndex: 1 })
const nameOf = (record: unknown) => (typeof record === 'string' ? record : (record as Thing).name)

/** A primary with scripted responses, and its replica. Each request and each write is recorded as a line. */
class Fixture {
  readonly lines: string[] = []
  readonly clock = new ManualClock()
  copy: readonly string[] = []
  answers: (() => Answer)[] = []
  #waiting: (() => void) | undefined

  /** Result of the primary identity check. */
  confirm: () => Promise<void> = async () => {}
  /** Unreadable records in the next response. */
  unreadable: readonly string[] = []

  /** Names of records that the local store rejects. */
  refused: readonly string[] = []

  readonly type: ReplicationSpec<Thing> = {
    name: 'things',
    keyOf: nameOf,
    list: async (minIndex, { onUnreadable, signal }) => {
      this.lines.push(`list above ${minIndex}`)
      if (this.answers.length === 0) {
        await new Promise<void>((resolve, reject) => {
          this.#waiting = resolve
          signal.addEventListener('abort', () => reject(signal.reason))
        })
      }
      const answer = this.answers.shift()
      if (!answer) throw new Error('no answer')
      for (const record of this.unreadable) onUnreadable(record, new Error('expected a string'))
      const { index, items, cutOff } = answer()
      return { index, items: items.map(thing), isCurrent: !cutOff }
    },
    local: () => this.copy.map(thing),
    compare: (local, remote, lastIndex) => {
      this.lines.push(`compare from ${lastIndex}`)
      const missingIn = (list: readonly Thing[]) => (item: Thing) => !list.some(({ name }) => name === item.name)
      return { deletions: local.filter(missingIn(remote)), upserts: remote.filter(missingIn(local)) }
    },
    apply: async ({ deletions, upserts }, { onUnreadable }) => {
      const [gone, came] = [deletions.map(nameOf), upserts.map(nameOf)]
      this.lines.push(`apply -[${gone}] +[${came}]`)
      const refused = came.filter((name) => this.refused.includes(name))
      for (const name of refused) onUnreadable(name, new Error('it is too large'))
      this.copy = [
        ...this.copy.filter((item) => !gone.includes(item)),
        ...came.filter((name) => !refused.includes(name)),
      ]
    },
  }

  readonly replicator = new Replicator(this.type, {
    clock: this.clock,
    random: seededRandom(1),
    log: silentLogger,
    metrics: new Metrics(),
    confirmPrimary: () => this.confirm(),
    term: { begin: async () => 1, end: () => {} },
    onRound: (error) => this.lines.push(error === undefined ? 'worked' : 'failed'),
  })

  /** Responds to the pending query, or to the next one. */
  async answer(answer: () => Answer): Promise<void> {
    this.answers.push(answer)
    this.#waiting?.()
    await this.settle()
  }

  async settle(): Promise<void> {
    for (let turn = 0; turn < 20; turn++) await Promise.resolve()
  }

  take(): readonly string[] {
    return this.lines.splice(0)
  }
}

test('a replicator replicates, then blocks on the last index', async () => {
  const fixture = new Fixture()
  fixture.replicator.start()
  await fixture.answer(() => ({ index: 7, items: ['a', 'b'] }))
  assert.deepEqual(fixture.take(), ['list above 0', 'compare from 0', 'apply -[] +[a,b]', 'worked'])
  assert.equal(fixture.replicator.status.index, 7)
  fixture.clock.advance(MIN_REPLICATION_INTERVAL_MS)
  await fixture.answer(() => ({ index: 9, items: ['b'] }))
  assert.deepEqual(fixture.take(), ['list above 7', 'compare from 7', 'apply -[a] +[]', 'worked'])
  fixture.replicator.stop()
})

test('a replicator compares everything after a failure', async () => {
  const fixture = new Fixture()
  fixture.replicator.start()
  await fixture.answer(() => ({ index: 50, items: ['a'] }))
  fixture.clock.advance(MIN_REPLICATION_INTERVAL_MS)
  await fixture.answer(() => {
    throw new Error('No path to datacenter')
  })
  fixture.take()
  assert.equal(fixture.replicator.status.lastError, 'No path to datacenter')
  fixture.clock.advance(REPLICATION_BACKOFF.minMs)
  await fixture.answer(() => ({ index: 51, items: ['a'] }))
  assert.deepEqual(fixture.take(), ['list above 0', 'compare from 0', 'worked'])
  fixture.replicator.stop()
})

test('a lower index is accepted only after a consistent read confirms it', async () => {
  const fixture = new Fixture()
  fixture.replicator.start()
  await fixture.answer(() => ({ index: 50, items: ['a'] }))
  fixture.clock.advance(MIN_REPLICATION_INTERVAL_MS)
  fixture.take()
  await fixture.answer(() => ({ index: 3, items: ['a', 'revoked'] }))
  assert.deepEqual(fixture.take(), ['list above 50', 'list above 0'], 'the stale list is not compared')
  await fixture.answer(() => ({ index: 4, items: ['restored'] }))
  assert.deepEqual(fixture.take(), ['compare from 0', 'apply -[a] +[restored]', 'worked'])
  fixture.replicator.stop()
})

test('an unchanged index from a server that is partitioned from its store counts as a failure', async () => {
  const fixture = new Fixture()
  fixture.replicator.start()
  await fixture.answer(() => ({ index: 50, items: ['a'] }))
  fixture.clock.advance(MIN_REPLICATION_INTERVAL_MS)
  await fixture.answer(() => ({ index: 50, items: ['a'], cutOff: true }))
  assert.match(fixture.replicator.status.lastError, /lost its connection to the store/)
  assert.equal(fixture.replicator.status.failingSinceWallMs, fixture.clock.wallMs())
  fixture.clock.advance(REPLICATION_BACKOFF.minMs)
  await fixture.answer(() => ({ index: 51, items: ['b'] }))
  assert.deepEqual(fixture.copy, ['b'])
  assert.equal(fixture.replicator.status.failingSinceWallMs, undefined)
  fixture.replicator.stop()
})

test("a replicator changes nothing if the primary's identity check fails", async () => {
  const fixture = new Fixture()
  fixture.replicator.start()
  await fixture.answer(() => ({ index: 50, items: ['a', 'b'] }))
  fixture.confirm = () => Promise.reject(new Error('it is another cluster'))
  fixture.clock.advance(MIN_REPLICATION_INTERVAL_MS)
  await fixture.answer(() => ({ index: 2, items: [] }))
  assert.deepEqual(fixture.copy, ['a', 'b'])
  assert.equal(fixture.replicator.status.lastError, 'it is another cluster')
  fixture.confirm = async () => {}
  fixture.replicator.wake()
  await fixture.answer(() => ({ index: 51, items: ['b'] }))
  assert.deepEqual(fixture.copy, ['b'])
  fixture.replicator.stop()
})

test('an unreadable record is reported and its local copy is kept, while other records are replicated', async () => {
  const fixture = new Fixture()
  fixture.replicator.start()
  await fixture.answer(() => ({ index: 1, items: ['a', 'b', 'odd'] }))
  fixture.unreadable = ['odd']
  fixture.clock.advance(MIN_REPLICATION_INTERVAL_MS)
  await fixture.answer(() => ({ index: 2, items: ['b', 'c'] }))
  assert.deepEqual(fixture.copy, ['b', 'odd', 'c'])
  assert.deepEqual(fixture.replicator.status.unreadable, ['"odd": expected a string'])
  fixture.unreadable = []
  fixture.clock.advance(MIN_REPLICATION_INTERVAL_MS)
  await fixture.answer(() => ({ index: 3, items: ['c'] }))
  assert.deepEqual(fixture.copy, ['c'])
  assert.deepEqual(fixture.replicator.status.unreadable, [])
  fixture.replicator.stop()
})

test('a locally rejected record is reported until it is written, or deleted in the primary', async () => {
  const fixture = new Fixture()
  fixture.refused = ['large']
  fixture.replicator.start()
  await fixture.answer(() => ({ index: 1, items: ['a', 'large'] }))
  const named = ['"large": it is too large']
  assert.deepEqual(fixture.replicator.status.unreadable, named)
  // The old copy stays, so nothing differs that is newer than the last round.
  fixture.copy = ['a', 'large']
  fixture.clock.advance(MIN_REPLICATION_INTERVAL_MS)
  await fixture.answer(() => ({ index: 2, items: ['a', 'large', 'other'] }))
  assert.deepEqual(fixture.replicator.status.unreadable, named)
  fixture.clock.advance(MIN_REPLICATION_INTERVAL_MS)
  await fixture.answer(() => ({ index: 3, items: ['a', 'other'] }))
  assert.deepEqual(fixture.replicator.status.unreadable, [])
  fixture.replicator.stop()
})

test('replicateNow() interrupts the blocking query, and tells every caller whether the next round succeeded', async () => {
  const fixture = new Fixture()
  fixture.replicator.start()
  await fixture.answer(() => ({ index: 1, items: ['a'] }))
  fixture.clock.advance(MIN_REPLICATION_INTERVAL_MS)
  await fixture.settle()
  fixture.take()
  const both = Promise.all([fixture.replicator.replicateNow(), fixture.replicator.replicateNow()])
  await fixture.settle()
  await fixture.answer(() => ({ index: 2, items: ['a', 'b'] }))
  assert.deepEqual(await both, [true, true])
  assert.deepEqual(fixture.take(), ['list above 0', 'compare from 0', 'apply -[] +[b]', 'worked'])
  fixture.clock.advance(MIN_REPLICATION_INTERVAL_MS)
  const failing = fixture.replicator.replicateNow()
  await fixture.answer(() => {
    throw new Error('ACL not found')
  })
  assert.equal(await failing, false)
  assert.equal(await fixture.replicator.replicateNow(), false, 'a failing replicator returns immediately')
  fixture.replicator.stop()
})

test('wake() cuts the backoff short', async () => {
  const fixture = new Fixture()
  fixture.replicator.start()
  for (let failure = 0; failure < 6; failure++) {
    await fixture.answer(() => {
      throw new Error('EOF')
    })
    if (failure < 5) {
      fixture.replicator.wake()
      await fixture.settle()
    }
  }
  fixture.take()
  await fixture.settle()
  assert.deepEqual(fixture.take(), [], 'the replicator is backing off')
  fixture.replicator.wake()
  await fixture.answer(() => ({ index: 1, items: [] }))
  assert.deepEqual(fixture.take(), ['list above 0', 'compare from 0', 'worked'])
  fixture.replicator.stop()
})
