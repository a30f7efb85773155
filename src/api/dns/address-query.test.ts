/**
 * DNS address questions and answers, checked against dns-packet and against malformed answers.
 */
import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import { test } from 'node:test'
import { HanseError, seededRandom } from '#base'
import { encodeAddressQuery, parseAddressResponse } from './address-query.ts'
import { RECORD_TYPE, toDnsWireName } from './message.ts'

interface Packet {
  readonly questions: readonly { readonly name: string; readonly type: string }[]
  readonly flag_rd: boolean
}
const other: { encode(packet: object): Buffer; decode(message: Buffer): Packet } = createRequire(import.meta.url)(
  'dns-packet',
)

const answers = [
  { type: 'CNAME', name: 'db.example.com', ttl: 9, data: 'db1.eu.example.com' },
  { type: 'TXT', name: 'db.example.com', ttl: 9, data: 'x' },
  { type: 'A', name: 'db1.eu.example.com', ttl: 60, data: '10.9.9.1' },
  { type: 'AAAA', name: 'db1.eu.example.com', ttl: 61, data: '2001:db8::1' },
]
const questions = [{ type: 'A', name: 'db.example.com' }]
const answer = (more: object = {}) => other.encode({ type: 'response', id: 7, flags: 0, questions, answers, ...more })

test('encodeAddressQuery() asks for one name, with recursion', () => {
  const { questions: asked, flag_rd } = other.decode(
    encodeAddressQuery(toDnsWireName('db.example.com'), RECORD_TYPE.AAAA),
  )
  assert.equal(flag_rd, true)
  assert.deepEqual(
    asked.map(({ name, type }) => [name, type]),
    [['db.example.com', 'AAAA']],
  )
})

test('parseAddressResponse() returns addresses and intermediate CNAMEs, in order', () => {
  const { records, truncated } = parseAddressResponse(answer())
  assert.equal(truncated, false)
  assert.deepEqual(
    records.map(({ name, type, ttlSeconds }) => [name?.key, type, ttlSeconds]),
    [
      ['db.example.com', RECORD_TYPE.CNAME, 9],
      ['db1.eu.example.com', RECORD_TYPE.A, 60],
      ['db1.eu.example.com', RECORD_TYPE.AAAA, 61],
    ],
  )
  assert.deepEqual(records[1]?.data, { kind: 'bytes', bytes: Buffer.from([10, 9, 9, 1]) })
  assert.equal(parseAddressResponse(answer({ flags: 0x200 })).truncated, true)
  assert.deepEqual(parseAddressResponse(answer({ flags: 3 })).records, [])
})

test('parseAddressResponse() follows a compression pointer to an earlier name', () => {
  const question = encodeAddressQuery(toDnsWireName('db.example.com'), RECORD_TYPE.A)
  const record = Buffer.from([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 5, 0, 4, 10, 0, 0, 1])
  question.writeUInt16BE(1, 6)
  assert.equal(parseAddressResponse(Buffer.concat([question, record])).records[0]?.name?.key, 'db.example.com')
  record[1] = question.length
  assert.throws(
    () => parseAddressResponse(Buffer.concat([question, record])),
    /a name compression pointer does not point backwards/,
  )
})

test('parseAddressResponse() throws only DNS_MESSAGE on corrupted and random messages', () => {
  const random = seededRandom(23)
  for (let run = 0; run < 20_000; run++) {
    const message = run % 4 === 0 ? random.bytes(random.int(80)) : answer()
    for (let change = random.int(5); change > 0 && message.length > 0; change--) {
      message[random.int(message.length)] = random.int(256)
    }
    try {
      parseAddressResponse(message.subarray(0, random.int(3) === 0 ? random.int(message.length + 1) : message.length))
    } catch (thrown) {
      assert.ok(thrown instanceof HanseError && thrown.code === 'DNS_MESSAGE', String(thrown))
    }
  }
})
