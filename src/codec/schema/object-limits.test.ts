/**
 * Decoder amplification limits: each decoder counts the objects it creates, because one or two bytes can expand to a
 * whole record.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MAX_DOCUMENT_VALUES } from '../hcl/hcl-positions.ts'
import {
  any,
  decode,
  encode,
  HealthCheck,
  list,
  MSGPACK_REQUEST_LIMITS,
  parseGoJson,
  parseHcl,
  RegisterRequest,
  string,
} from '../index.ts'
import { MAX_JSON_OBJECTS } from '../json/go-json-reader.ts'
import { MAX_NESTED_PROTOBUF_MESSAGES } from '../protobuf/protobuf.ts'
import { message, repeatedMessage, textField } from '../protobuf/protobuf-message.ts'

const { records, values } = MSGPACK_REQUEST_LIMITS

/** A list of `count` items of one byte each. */
function msgpackList(count: number, item: number): Buffer {
  const bytes = Buffer.alloc(5 + count, item)
  bytes[0] = 0xdd
  bytes.writeUInt32BE(count, 1)
  return bytes
}

test('a msgpack request holds a bounded number of records, even if they are nil or empty', () => {
  const checks = list(HealthCheck)
  assert.equal(decode(checks, msgpackList(records, 0xc0), MSGPACK_REQUEST_LIMITS)?.length, records)
  const refused = { code: 'MSGPACK_LIMIT', message: /number of records .* above the limit of 16384/ }
  for (const empty of [0xc0, 0x80]) {
    assert.throws(() => decode(checks, msgpackList(records + 1, empty), MSGPACK_REQUEST_LIMITS), refused)
    assert.throws(() => decode(checks, msgpackList(12_000_000, empty), MSGPACK_REQUEST_LIMITS), {
      code: 'MSGPACK_LIMIT',
      message: /number of values/,
    })
  }
  // Responses can contain whole tables, so the limit does not apply.
  assert.equal(decode(checks, msgpackList(records + 1, 0xc0))?.length, records + 1)
})

test('a msgpack request holds a bounded number of schemaless values, counted over all lists and maps', () => {
  const nested = Buffer.concat([Buffer.from([0x92]), msgpackList(values / 2, 0xc0), msgpackList(values / 2, 0xc0)])
  for (const kind of [any, list(any), list(list(any))]) {
    assert.throws(() => decode(kind, nested, MSGPACK_REQUEST_LIMITS), { code: 'MSGPACK_LIMIT' })
  }
  assert.throws(() => decode(list(string), msgpackList(values + 1, 0xa0), MSGPACK_REQUEST_LIMITS), {
    code: 'MSGPACK_LIMIT',
  })
})

test('the count restarts for each message', () => {
  const one = encode(RegisterRequest, RegisterRequest.of({ Node: 'a' }))
  for (let each = 0; each < 2 * records; each++) decode(RegisterRequest, one, MSGPACK_REQUEST_LIMITS)
})

test('a protobuf message holds a bounded number of nested messages', () => {
  const item = message({ Name: textField(1) })
  const all = message({ Items: repeatedMessage(1, item) })
  const empties = (count: number) => Buffer.alloc(2 * count, Buffer.from([0x0a, 0x00]))
  assert.equal(all.decode(empties(1000)).Items?.length, 1000)
  assert.throws(() => all.decode(empties(MAX_NESTED_PROTOBUF_MESSAGES)), {
    code: 'PROTOBUF_INVALID',
    message: /more than/,
  })
  assert.equal(all.decode(empties(1000)).Items?.length, 1000)
})

test('a JSON body holds a bounded number of objects and lists, unless the limit is overridden', () => {
  const empties = (count: number) => `[${Array(count).fill('{}').join()}]`
  assert.ok(parseGoJson(empties(MAX_JSON_OBJECTS - 1)))
  assert.throws(() => parseGoJson(empties(MAX_JSON_OBJECTS)), {
    code: 'JSON_DECODE',
    message: /more than 32768 objects/,
  })
  assert.ok(parseGoJson(empties(MAX_JSON_OBJECTS), Number.POSITIVE_INFINITY))
})

test('an HCL text holds a bounded number of values', () => {
  const source = { file: 'rules' }
  const refused = { code: 'HCL_SYNTAX', message: /more than 500000 values/ }
  assert.throws(() => parseHcl('a{}'.repeat(MAX_DOCUMENT_VALUES + 1), source), refused)
  assert.throws(() => parseHcl(`a=[${'0,'.repeat(MAX_DOCUMENT_VALUES)}]`, source), refused)
})
