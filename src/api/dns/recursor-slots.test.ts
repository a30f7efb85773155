/**
 * Fair sharing of recursor slots: the largest holder loses a slot, whether it is a client or an unresponsive domain.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MAX_RECURSOR_QUERIES, RecursorQueryLimiter } from './recursor-slots.ts'

/** Questions that never get an answer. Each is recorded when it loses its slot. */
class Questions {
  readonly places = new RecursorQueryLimiter()
  readonly lost: string[] = []

  ask(address: string, name: string): void {
    const client = { address, labels: name.split('.') }
    void this.places.withSlot(client, (lost) => {
      return new Promise<void>((resolve) => {
        lost.addEventListener('abort', () => {
          this.lost.push(`${address} ${name}`)
          resolve()
        })
      })
    })
  }
}

test('a client that queries very many names loses its oldest questions, and other clients lose none', () => {
  const questions = new Questions()
  questions.ask('10.0.0.2', 'www.example.org')
  for (let n = 0; n < MAX_RECURSOR_QUERIES + 100; n++) questions.ask('10.0.0.1', `www.d${n}.example`)
  questions.ask('10.0.0.3', 'www.example.net')
  assert.equal(questions.places.taken, MAX_RECURSOR_QUERIES)
  assert.equal(questions.lost.length, 102)
  assert.ok(questions.lost.every((each) => each.startsWith('10.0.0.1 ')))
  assert.equal(questions.lost[0], '10.0.0.1 www.d0.example')
})

test('an unresponsive domain loses slots first, whichever clients query it', () => {
  const questions = new Questions()
  questions.ask('10.0.0.1', 'www.example.org')
  for (let n = 0; n < MAX_RECURSOR_QUERIES + 50; n++) questions.ask(`10.1.${n >> 8}.${n & 255}`, `a${n}.Silent.example`)
  assert.equal(questions.lost.length, 51)
  assert.ok(questions.lost.every((each) => each.endsWith('.Silent.example')))
})

test('a slot is released when its question succeeds or fails', async () => {
  const places = new RecursorQueryLimiter()
  const client = { address: '10.0.0.1', labels: ['www', 'example'] }
  assert.equal(await places.withSlot(client, async () => 5), 5)
  await assert.rejects(places.withSlot(client, () => Promise.reject(new Error('x'))))
  assert.equal(places.taken, 0)
})
