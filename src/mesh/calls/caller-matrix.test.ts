/**
 * Which changes of intentions take a caller's right to connect away.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { IntentionRule } from '../proxy-config/types.ts'
import { type CallerPolicy, revokesCallers } from './caller-matrix.ts'

/** Rules as `web allow`, `* deny` or `web@dc2 allow`, the most particular first. */
function said(DefaultAllow: boolean, ...texts: readonly string[]): CallerPolicy {
  const Rules = texts.map((text): IntentionRule => {
    const [caller = '', Action = ''] = text.split(' ')
    const [Source = '', SourceDatacenter = ''] = caller.split('@')
    const Precedence = Source === '*' ? 8 : 9
    return { Source, SourceDatacenter, Precedence, Principal: '', Action, JWT: null, Permissions: [] }
  })
  return { DefaultAllow, Rules }
}

const CHANGES: readonly [what: string, before: CallerPolicy, now: CallerPolicy, loses: boolean][] = [
  ['another caller is allowed', said(false, 'web allow'), said(false, 'web allow', 'job allow'), false],
  ['a caller is denied who was allowed', said(false, 'web allow'), said(false, 'web deny'), true],
  ['what allowed a caller is gone', said(false, 'web allow'), said(false), true],
  ['a caller is denied who was allowed by default', said(true), said(true, 'web deny'), true],
  ['a caller is denied who was denied by default', said(false), said(false, 'web deny'), false],
  ['all are allowed in place of one', said(false, 'web allow'), said(false, '* allow'), false],
  ['one is allowed in place of all', said(false, '* allow'), said(false, 'web allow'), true],
  ['the default is another', said(true, 'web allow'), said(false, 'web allow'), true],
  ['callers of one datacenter are denied', said(true), said(true, 'web@dc2 deny', 'web allow'), true],
  ['the same in another spelling', said(false, 'web allow'), said(false, 'WEB allow'), false],
]

for (const [what, before, now, loses] of CHANGES) {
  test(`losesCallers(): ${what}`, () => assert.equal(revokesCallers(before, now), loses))
}
