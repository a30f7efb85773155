/**
 * Tests which writes of intentions `-wait` treats as a deny.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { callersThatMayGain, effectOfIntention, effectOfWrite } from './changed-sources.ts'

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

test('a condition on an existing allow is a deny, even beside a new allow', () => {
  const [allow, limited] = [source('web', 'allow'), source('web', '', 'allow')]
  const withJwt = [allow, source('job', 'allow')].map((each) => ({ ...each, JWT: { Providers: [{ Name: 'okta' }] } }))
  assert.equal(effectOfWrite([allow], withJwt), 'deny')
  assert.equal(effectOfWrite([], withJwt), 'unknown')
  assert.equal(effectOfIntention(limited, allow), 'deny')
  assert.equal(effectOfIntention(limited, limited), 'unknown')
  assert.equal(effectOfIntention(limited, source('web', 'deny')), 'unknown')
  assert.equal(effectOfIntention(allow, limited), 'allow')
})

test('a caller gains nothing from a new L7 deny, but may from a removed or reordered one', () => {
  const rule = (Action: string, PathPrefix: string) => ({ Action, HTTP: { PathPrefix } })
  const [all, admin] = [rule('allow', '/'), rule('deny', '/admin')]
  const web = (...Permissions: readonly object[]) => [{ ...source('web', ''), Permissions }]
  assert.deepEqual(callersThatMayGain([source('web', 'allow')], web(admin, all)), [])
  assert.deepEqual(callersThatMayGain(web(all), web(admin, all)), [])
  assert.deepEqual(callersThatMayGain(web(admin, all), web(all)), ['web'])
  assert.deepEqual(callersThatMayGain(web(admin, all), web(all, admin)), ['web'])
  assert.deepEqual(callersThatMayGain([source('job', 'allow')], web(admin, all)), ['web'])
})
