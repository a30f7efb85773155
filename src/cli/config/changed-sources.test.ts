/**
 * Tests which writes of intentions `-wait` treats as a deny.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { effectOfWrite } from './changed-sources.ts'

const source = (Name: string, Action: string, permission = '') => ({
  Name,
  Datacenter: '',
  Action,
  Permissions: permission === '' ? null : [{ Action: permission }],
})

test('a write is an allow only if it changes something, and no caller can lose access', () => {
  const [allow, deny] = [source('web', 'allow'), source('job', 'deny')]
  assert.equal(effectOfWrite([deny], [deny, allow]), 'allow')
  assert.equal(effectOfWrite([deny, allow], [allow]), 'allow')
  assert.equal(effectOfWrite([allow], [allow]), 'unknown')
  assert.equal(effectOfWrite([], [source('web', '', 'allow')]), 'unknown')
  assert.equal(effectOfWrite([], [source('web', '', 'deny')]), 'deny')
  assert.equal(effectOfWrite([allow], [source('web', '', 'allow')]), 'deny')
  assert.equal(effectOfWrite([deny], [deny]), 'deny')
  assert.equal(effectOfWrite(undefined, [allow]), 'deny')
})
