/** Recursion is shared: who holds the most of it gives way, be it a client or a domain that never answers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MAX_FORWARDED, RecursorSlots } from './recursor-slots.ts'

/** Questions that are never answered; each is noted when it has lost its place. */
class Questions {
  readonly places = new RecursorSlots()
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

test('a client that asks for very many names loses its oldest questions, and others none', () => {
  const questions = new Questions()
  questions.ask('10.0.0.2', 'www.example.org')
  for (let n = 0; n < MAX_FORWARDED + 100; n++) questions.ask('10.0.0.1', `www.d${n}.example`)
  questions.ask('10.0.0.3', 'www.example.net')
  assert.equal(questions.places.taken, MAX_FORWARDED)
  assert.equal(questions.lost.length, 102)
  assert.ok(questions.lost.every((each) => each.startsWith('10.0.0.1 ')))
  assert.equal(questions.lost[0], '10.0.0.1 www.d0.example')
})

test('a domain that never answers loses places, whoever asks for it, before any other', () => {
  const questions = new Questions()
  questions.ask('10.0.0.1', 'www.example.org')
  for (let n = 0; n < MAX_FORWARDED + 50; n++) questions.ask(`10.1.${n >> 8}.${n & 255}`, `a${n}.Silent.example`)
  assert.equal(questions.lost.length, 51)
  assert.ok(questions.lost.every((each) => each.endsWith('.Silent.example')))
})

test('a place is free again when its question is answered or failed', async () => {
  const places = new RecursorSlots()
  const client = { address: '10.0.0.1', labels: ['www', 'example'] }
  assert.equal(await places.withSlot(client, async () => 5), 5)
  await assert.rejects(places.withSlot(client, () => Promise.reject(new Error('x'))))
  assert.equal(places.taken, 0)
})
