/**
 * Tests the JSON view of records: secrets are redacted in any key spelling, and corrupt bytes yield a typed error.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HanseError, seededRandom } from '#base'
import { ACLAuthMethod, ACLToken, PeeringSecrets, Session } from '#codec'
import { aclAuthMethodsTable, aclTokensTable } from './acl/acl-declarations.ts'
import { encodeStateHeader, STATE_HEADER_KEY } from './index-base.ts'
import { sessionsTable } from './kv/session-declarations.ts'
import { configEntriesTable } from './mesh/config-entry-declarations.ts'
import { RecordJsonFormatter } from './record-json.ts'
import { encodeRecord } from './records.ts'

const json = new RecordJsonFormatter()

test('RecordJsonFormatter redacts secrets at any depth and in any spelling, and shows other fields', () => {
  const Config = { private_key: 'one', PRIVATEKEY: 'two', Nested: [{ oidc_client_secret: 'three', Host: 'shown' }] }
  const method = ACLAuthMethod.of({ Name: 'm', Config })
  const shown = JSON.parse(json.textOf({ key: 'acl-auth-methods/m', value: encodeRecord(ACLAuthMethod, method, 0) }))
  assert.deepEqual(shown.Config, {
    private_key: '<hidden>',
    PRIVATEKEY: '<hidden>',
    Nested: [{ oidc_client_secret: '<hidden>', Host: 'shown' }],
  })
  const token = ACLToken.of({ AccessorID: 'a', SecretID: 's', Description: 'd' })
  const { AccessorID, SecretID } = JSON.parse(
    json.textOf({ key: 'acl-tokens/a', value: encodeRecord(ACLToken, token, 0) }),
  )
  assert.deepEqual([AccessorID, SecretID], ['a', '<hidden>'])
})

test("RecordJsonFormatter redacts a dialer's stream secret", () => {
  const value = encodeRecord(PeeringSecrets, PeeringSecrets.of({ PeeringID: 'p', StreamSecret: 's' }), 0)
  const { PeeringID, StreamSecret } = JSON.parse(json.textOf({ key: 'peering-secrets/p', value }))
  assert.deepEqual([PeeringID, StreamSecret], ['p', '<hidden>'])
})

test('RecordJsonFormatter shows the store header, and only key and size for unknown tables', () => {
  assert.deepEqual(
    JSON.parse(json.textOf({ key: STATE_HEADER_KEY, value: encodeStateHeader({ schema: 1, indexBase: 7 }) })),
    {
      schema: 1,
      indexBase: 7,
    },
  )
  for (const key of ['meta/left/all', 'vaults/x']) {
    assert.deepEqual(JSON.parse(json.textOf({ key, value: Buffer.from('secret') })), { Key: key, Bytes: 6 })
  }
})

test('RecordJsonFormatter fuzz: arbitrary bytes yield JSON or a typed error', () => {
  const random = seededRandom(11)
  const session = encodeRecord(Session, Session.of({ ID: 's', Node: 'n', Checks: ['c'] }), 0)
  for (const { name } of [aclTokensTable, aclAuthMethodsTable, configEntriesTable, sessionsTable]) {
    for (let turn = 0; turn < 500; turn++) {
      const value = turn % 2 === 0 ? Buffer.from(session) : Buffer.alloc(random.int(64))
      for (let flips = 0; flips < value.length / 8; flips++) value[random.int(value.length)] = random.int(256)
      try {
        JSON.parse(json.textOf({ key: `${name}/x`, value }))
      } catch (error) {
        assert.ok(error instanceof HanseError && error.code === 'STATE_RECORD_CORRUPT', String(error))
      }
    }
  }
})
