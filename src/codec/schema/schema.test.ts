/**
 * Decoding records by schema from unusual peer input.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bool, decode, encode, int, MsgpackWriter, NodeService, string, struct } from '../index.ts'

const Inner = struct('Inner', { Name: string, Port: int })
const Outer = struct('Outer', { Active: bool, Name: string, Target: Inner })

type SentField = readonly [name: string, write: (writer: MsgpackWriter) => void]

const name = (value: string): SentField => ['Name', (writer) => writer.string(value)]
const active = (value: boolean): SentField => ['Active', (writer) => writer.bool(value)]
const target = (Name: string): SentField => ['Target', (writer) => Inner.write(writer, Inner.of({ Name }))]

/** Decodes a record that a peer sends with these fields in this order. */
function received(...fields: readonly SentField[]) {
  const writer = new MsgpackWriter()
  writer.mapHeader(fields.length)
  for (const [field, write] of fields) {
    writer.string(field)
    write(writer)
  }
  return decode(Outer, writer.finish())
}

test('the last duplicate of a field wins, even if it is empty', () => {
  assert.deepEqual(received(name('a'), active(true), name('')), Outer.of({ Active: true }))
  assert.deepEqual(received(name('a'), name('')), Outer.of())
  assert.deepEqual(received(name('a'), active(true), name(''), target('')), Outer.of({ Active: true }))
  assert.deepEqual(received(target('x'), active(true), active(false), name('b'), target('')), Outer.of({ Name: 'b' }))
  assert.equal(received(target(''), name('b'), target('x')).Target.Name, 'x')
})

test('default values shared between records are frozen', () => {
  const made = [
    NodeService.of({ ID: 'a' }),
    NodeService.zero(),
    decode(NodeService, encode(NodeService, NodeService.of())),
  ]
  for (const record of made) {
    assert.ok(Object.isFrozen(record.Proxy) && Object.isFrozen(record.Proxy.MeshGateway))
    assert.ok(!Object.isFrozen(record))
  }
})
