/**
 * Tests what stays in effect after the servers reject an edit of intentions.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { clientError } from '#client'
import { ServiceIntentions, SourceIntention } from '#codec'
import { writeOrKeepLastGood } from './rejected-edits.ts'

const intentions = (actions: Record<string, 'allow' | 'deny'>) =>
  ServiceIntentions.of({
    Kind: 'service-intentions',
    Name: 'shop_api',
    Sources: Object.entries(actions).map(([Name, Action]) => SourceIntention.of({ Name, Action })),
  })

test("a rejected edit's namespace deny ends an earlier allow, although the edit also allows a wildcard", async () => {
  const stored = intentions({ bad_web: 'allow', shop_web: 'allow' })
  const edited = intentions({ '*': 'allow', 'bad_*': 'deny' })
  let written: string[] = []
  const writing = writeOrKeepLastGood(edited, stored, true, async (entry) => {
    if (entry === edited)
      throw clientError('API_STATUS', { statusCode: 500, body: 'invalid', method: 'PUT', path: '/v1/config' })
    assert.ok(entry.Kind === 'service-intentions')
    written = (entry.Sources ?? []).map((each) => `${each?.Name} ${each?.Action}`)
  })
  await assert.rejects(writing, /except for the sources/)
  assert.deepEqual(written.sort(), ['bad_* deny', 'shop_web allow'])
})
