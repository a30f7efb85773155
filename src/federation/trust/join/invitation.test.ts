/**
 * Tests the text form of an invitation, with seeded random input.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Random, seededRandom, uuid } from '#base'
import { joinError } from './errors.ts'
import { type Invitation, parseInvitation, renderInvitation } from './invitation.ts'

function someInvitation(random: Random): Invitation {
  const below = (limit: number) => Math.floor(random.float() * limit)
  return {
    primary: `dc${below(100)}`,
    datacenter: `eu_west-${below(100)}`,
    gateways: ['203.0.113.10:8443', '[2001:db8::1]:443', 'gateway.example.com:8443'].slice(below(3)),
    caId: random.bytes(32).toString('hex'),
    id: uuid(random),
    secret: random.bytes(32).toString('base64url'),
    expiresAtMs: 1 + below(2 ** 42),
    acls: below(2) === 0,
    encrypted: below(2) === 0,
    domain: 'consul',
  }
}

test('an invitation survives line wrapping, and no truncated or altered copy parses', () => {
  const random = seededRandom(37)
  for (let round = 0; round < 300; round++) {
    const invitation = someInvitation(random)
    const text = renderInvitation(invitation)
    assert.deepEqual(parseInvitation(` ${text.replace(/.{60}/g, '$&\r\n')}\n`, 'file'), invitation)
    const at = Math.floor(random.float() * text.length)
    const altered = `${text.slice(0, at)}${text[at] === 'x' ? 'y' : 'x'}${text.slice(at + 1)}`
    for (const bad of [text.slice(0, at), text.slice(at + 1), altered, `${text}${text}`]) {
      assert.throws(
        () => parseInvitation(bad, 'file'),
        (error) => joinError.is(error, 'INVITATION_INVALID') && error.message.length < 120,
      )
    }
  }
})

test('each field of an invitation is validated, and unknown fields are dropped', () => {
  const valid = someInvitation(seededRandom(1))
  const parse = (change: object) => parseInvitation(renderInvitation({ ...valid, ...change }), 'file')
  assert.deepEqual(parse({ later: 1 }), valid)
  for (const [field, value] of [
    ['datacenter', '../etc'],
    ['domain', '../etc'],
    ['defaults', '0.6\n'],
    ['primary', 'dc1.evil'],
    ['gateways', []],
    ['gateways', ['no-port']],
    ['gateways', Array(17).fill('a:1')],
    ['caId', 'abc'],
    ['expiresAtMs', 9e15],
    ['acls', 'true'],
    ['secret', undefined],
  ] as const) {
    assert.throws(() => parse({ [field]: value }), new RegExp(`its field "${field}" is missing or invalid`))
  }
  assert.throws(() => parseInvitation('x'.repeat(9000), 'file'), /more than 8192 characters/)
  assert.throws(() => parseInvitation('\n', 'file'), /it is empty/)
})

test('an outbound-only invitation is also read in the format version that 0.6.0 writes', () => {
  const plain = someInvitation(seededRandom(1))
  const text = renderInvitation({ ...plain, outboundOnly: true })
  for (const each of [text, text.replace('hanse-invite-1.', 'hanse-invite-2.')])
    assert.equal(parseInvitation(each, 'file').outboundOnly, true)
})
