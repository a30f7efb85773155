/**
 * Tests the logging of write outages, with a real store that is full.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LogSink } from '#base'
import { openMemoryStore } from '#store'
import { entry, stateOver } from './testing/test-state.ts'

test('a full store is logged once, and again when it accepts writes', async () => {
  const lines: string[] = []
  const engine = await openMemoryStore({ maxBytes: 400_000 })
  const log = new LogSink({ level: 'info', write: (line) => void lines.push(line) }).logger('agent')
  const state = await stateOver(engine, 0, log)
  const put = (key: string) => state.write((tx) => tx.putKv(entry(key, 'x'.repeat(50_000))))
  let refused = 0
  for (let count = 0; refused < 3; count++) await put(`k${count}`).catch(() => refused++)
  assert.deepEqual(
    lines.map((line) => /(writes are .*?): /.exec(line)?.[1]),
    ['writes are failing (reads continue)'],
  )
  await state.write((tx) => tx.deleteKv('k0'))
  await put('again')
  assert.equal(lines.length, 2)
  assert.match(lines[1] ?? '', /writes are accepted again.*no space/)
  await state.close()
  await engine.close()
})
