/**
 * Msgpack writers reuse one scratch buffer without corrupting each other or finished messages.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MsgpackReader } from './msgpack-reader.ts'
import { MsgpackWriter } from './msgpack-writer.ts'

const written = (text: string) => {
  const writer = new MsgpackWriter()
  writer.string(text)
  return writer.finish()
}
const read = (bytes: Buffer) => new MsgpackReader(bytes).string()

test('a finished message is not changed by later writes', () => {
  const texts = ['first', 'a second one, which is longer', 'x'.repeat(10_000), 'short']
  const all = texts.map(written)
  assert.deepEqual(all.map(read), texts)
})

test('a writer that starts while another is active gets its own buffer', () => {
  const outer = new MsgpackWriter()
  outer.string('before')
  const inner = written('within')
  outer.raw(inner)
  const late = written('later')
  outer.string('after')
  const reader = new MsgpackReader(outer.finish())
  const fields = [reader.raw(), reader.raw(), reader.raw()].map((bytes) => bytes.toString('latin1'))
  assert.deepEqual(fields, ['before', inner.toString('latin1'), 'after'])
  assert.deepEqual([inner, late].map(read), ['within', 'later'])
})

test('an abandoned writer keeps its buffer, and the next writer is unaffected', () => {
  const given = new MsgpackWriter()
  given.string('never finished')
  assert.equal(read(written('next')), 'next')
  given.string('and goes on')
  assert.equal(read(given.finish()), 'never finished')
})

test('messages larger than the scratch buffer are written intact', () => {
  const large = Buffer.alloc(1_000_000, 'large')
  const writer = new MsgpackWriter()
  for (let field = 1; field <= 3; field++) writer.raw(large)
  const reader = new MsgpackReader(writer.finish())
  for (let field = 1; field <= 3; field++) {
    assert.ok(reader.raw().equals(large))
  }
})
