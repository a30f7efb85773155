/**
 * Texts for the log lose their secrets and keep the rest.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { redactSecrets } from './redact.ts'

const UUID = '01234567-89ab-4def-8123-456789abcdef'

test('what looks like a secret is hidden', () => {
  for (const [text, shown] of [
    ['Get "https://me:p@ss@db/up?sig=1": refused', 'Get "https://<hidden>@db/up?<hidden>": refused'],
    [`invalid session "${UUID}"`, 'invalid session "<hidden>"'],
    ['Authorization: Basic bWU6cHc', 'Authorization: Basic <hidden>'],
    ['DB_PASSWORD=pw {"SecretID": "x"}', 'DB_PASSWORD=<hidden> {"SecretID": <hidden>'],
    ['X-Consul-Token: abc', 'X-Consul-Token: <hidden>'],
    ['bad eyJhbGc.eyJzdWI.c2ln', 'bad <hidden>'],
    ['key I8pGpYyHEpzLyYLkqHXoM97qQ4ySsT3LIGJkg/8eHxM= is in use', 'key <hidden> is in use'],
    ['a known one', 'a <hidden> one'],
  ] as const) {
    assert.equal(redactSecrets(text, ['', 'known']), shown)
  }
})

test('accessor IDs, service IDs and reasons stay, up to a limit', () => {
  for (const text of [`AccessorID '${UUID}'`, `_nomad-task-${UUID}-web`, 'refused the bearer token: it has expired']) {
    assert.equal(redactSecrets(text), text)
  }
  assert.equal(redactSecrets('a '.repeat(100_000)).length, 513)
})
