/**
 * Tests that preflight reports the repetitions with which servers would not start, and no others.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ControllerSettings } from '#kubernetes'
import { checkRepetitions } from './repetition-check.ts'

test('a repeated key in server.extraConfig is a problem with defaults 0.5, and a warning before', async () => {
  const levels = async (defaults: string, text: string) => {
    const objects = [{ kind: 'ConfigMap', metadata: { name: 'c' }, data: { 'extra-from-values.json': text } }]
    const findings = await checkRepetitions(
      { valuesFiles: [] },
      { settings: ControllerSettings.of({ defaults }), objects },
    )
    return findings.map(({ level }) => level).join()
  }
  for (const text of [
    '{"log_level":"info","LOG_LEVEL":"debug"}',
    '{"acl":{"default_polcy":"deny"},"acl":{}}',
    '{"config_entries":{"bootstrap":[{"Kind":"service-defaults","Name":"a","Protocol":"tcp","protocol":"http"}]}}',
    '{"acl":',
  ])
    assert.deepEqual([await levels('0.5', text), await levels('0.4', text)], ['problem', 'warning'], text)
  for (const text of ['', '{}', '{"acl":{"enabled":true},"acl":{"default_policy":"deny"}}'])
    assert.equal(await levels('0.5', text), '', text)
})
