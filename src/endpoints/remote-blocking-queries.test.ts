/**
 * Blocking queries to another datacenter: identical queries share one call, and slots are divided fairly among clients.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Metrics } from '#base'
import { DCSpecificRequest, Node } from '#codec'
import { listNodes } from './catalog/catalog.ts'
import { RemoteBlockingQueryCoalescer } from './remote-blocking-queries.ts'
import { federation } from './testing/fixture.ts'

/** Records the calls in flight with their request text. */
function calls() {
  const sent: { readonly text: string; readonly signal: AbortSignal; answer(text: string): void }[] = []
  const send = (text: string) => (signal: AbortSignal) => {
    const { promise, resolve, reject } = Promise.withResolvers<Buffer>()
    signal.addEventListener('abort', () => reject(signal.reason), { once: true })
    if (signal.aborted) reject(signal.reason)
    sent.push({ text, signal, answer: (said) => resolve(Buffer.from(said)) })
    return promise
  }
  return { sent, send }
}

function waits(limit?: number) {
  const { sent, send } = calls()
  const remote = new RemoteBlockingQueryCoalescer(new Metrics(), limit)
  const ask = (text: string, { client = 'a', signal = new AbortController().signal, consistent = false } = {}) =>
    remote.call({ datacenter: 'dc1', method: 'A.B', body: Buffer.from(text), consistent, client }, signal, send(text))
  return { sent, ask }
}

test('identical queries share the response of one call, and a different query gets its own call', async () => {
  const { sent, ask } = waits()
  const same = Array.from({ length: 2_000 }, (_, n) => ask('services above 7', { client: `${n}` }))
  const other = ask('services above 8')
  assert.deepEqual(
    sent.map(({ text }) => text),
    ['services above 7', 'services above 8'],
  )
  sent[0]?.answer('8')
  sent[1]?.answer('9')
  assert.deepEqual(new Set((await Promise.all(same)).map(String)), new Set(['8']))
  assert.equal(String(await other), '9')
  void ask('services above 7')
  assert.equal(sent.length, 3, 'responses are not cached')
})

test('consistent queries never share a call', () => {
  const { sent, ask } = waits()
  for (let n = 0; n < 2; n++) void ask('x', { consistent: true })
  assert.equal(sent.length, 2)
})

test('a call is cancelled with its last waiter, and the next query starts a new call', async () => {
  const { sent, ask } = waits()
  const [one, two] = [new AbortController(), new AbortController()]
  const first = assert.rejects(ask('x', { signal: one.signal }), { code: 'REQUEST_CANCELLED' })
  const second = assert.rejects(ask('x', { signal: two.signal }), { code: 'REQUEST_CANCELLED' })
  one.abort()
  await first
  assert.equal(sent[0]?.signal.aborted, false)
  two.abort()
  await second
  assert.equal(sent[0]?.signal.aborted, true)
  const third = ask('x')
  sent[1]?.answer('new')
  assert.equal(String(await third), 'new')
})

test('at the limit, the client with the most calls loses one, but other clients that share that call are still served', async () => {
  const { sent, ask } = waits(8)
  const greedy = Array.from({ length: 8 }, (_, n) => ask(`g${n}`, { client: 'greedy' }))
  const shares = ask('g0', { client: 'modest' })
  for (const each of greedy.slice(1)) each.catch(() => {})
  const refused = assert.rejects(greedy[0] ?? Promise.resolve(), { code: 'TOO_MANY_WAITERS', status: 429 })
  void ask('other', { client: 'modest' })
  await refused
  const again = sent.findLast(({ text }) => text === 'g0')
  assert.notEqual(again, sent[0])
  again?.answer('served')
  assert.equal(String(await shares), 'served')
})

test('clients with the same token share a call to the other datacenter, and other tokens never do', async () => {
  const all = await federation(['dc1', 'dc2'])
  const [dc1, dc2] = [all.of('dc1'), all.of('dc2')]
  const { index } = await dc1.state.write((tx) => tx.putNode(Node.of({ Node: 'n1', Address: '10.0.0.1' })))
  const wait = (Token: string) => {
    const args = DCSpecificRequest.of({ Datacenter: 'dc1', MinQueryIndex: index, Token })
    return dc2.endpoints.call(listNodes, args, { remoteAddress: '10.0.0.9' })
  }
  const waits = ['one', 'one', 'one', 'two', 'two'].map(wait)
  await new Promise(setImmediate)
  assert.equal(dc2.sent.length, 2)
  await dc1.state.write((tx) => tx.putNode(Node.of({ Node: 'n2', Address: '10.0.0.2' })))
  for (const { Nodes } of await Promise.all(waits)) assert.equal(Nodes?.length, 2)
  await all.close()
})
