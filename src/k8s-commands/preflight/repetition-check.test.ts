/**
 * Tests that preflight reports the repetitions by which servers would lose a value, and no others.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkRepetitions } from './repetition-check.ts'

test('a repeated key in server.extraConfig is a problem', async () => {
  const levels = async (text: string) => {
    const objects = [{ kind: 'ConfigMap', metadata: { name: 'c' }, data: { 'extra-from-values.json': text } }]
    const findings = await checkRepetitions({ valuesFiles: [] }, { objects })
    return findings.map(({ level }) => level).join()
  }
  for (const text of [
    '{"log_level":"info","LOG_LEVEL":"debug"}',
    '{"acl":{"default_polcy":"deny"},"acl":{}}',
    '{"config_entries":{"bootstrap":[{"Kind":"service-defaults","Name":"a","Protocol":"tcp","protocol":"http"}]}}',
    '{"acl":',
  ])
    assert.equal(await levels(text), 'problem', text)
  for (const text of ['', '{}', '{"acl":{"enabled":true},"acl":{"default_policy":"deny"}}'])
    assert.equal(await levels(text), '', text)
})
