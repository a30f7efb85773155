/**
 * Tests which intention changes revoke a caller's permission to connect.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { IntentionRule } from '../proxy-config/types.ts'
import { deniesPreviouslyAllowedCaller, type InboundIntentionPolicy } from './caller-matrix.ts'

/** Builds a policy from rules such as `web allow`, `* deny` or `web@dc2 allow`, most specific first. */
function said(DefaultAllow: boolean, ...texts: readonly string[]): InboundIntentionPolicy {
  const Rules = texts.map((text): IntentionRule => {
    const [caller = '', Action = ''] = text.split(' ')
    const [Source = '', SourceDatacenter = ''] = caller.split('@')
    const Precedence = Source === '*' ? 8 : 9
    return { Source, SourceDatacenter, Precedence, Principal: '', Action, JWT: null, Permissions: [] }
  })
  return { DefaultAllow, Rules }
}

const CHANGES: readonly [what: string, before: InboundIntentionPolicy, now: InboundIntentionPolicy, loses: boolean][] =
  [
    ['another caller is allowed', said(false, 'web allow'), said(false, 'web allow', 'job allow'), false],
    ['an allowed caller is denied', said(false, 'web allow'), said(false, 'web deny'), true],
    ['an allow rule is removed', said(false, 'web allow'), said(false), true],
    ['a caller that was allowed by default is denied', said(true), said(true, 'web deny'), true],
    ['a caller that was denied by default is denied explicitly', said(false), said(false, 'web deny'), false],
    ['a wildcard allow replaces an allow for one caller', said(false, 'web allow'), said(false, '* allow'), false],
    ['an allow for one caller replaces a wildcard allow', said(false, '* allow'), said(false, 'web allow'), true],
    ['the default changes to deny', said(true, 'web allow'), said(false, 'web allow'), true],
    ['callers of one datacenter are denied', said(true), said(true, 'web@dc2 deny', 'web allow'), true],
    ['only the case of the name changes', said(false, 'web allow'), said(false, 'WEB allow'), false],
  ]

for (const [what, before, now, loses] of CHANGES) {
  test(`deniesPreviouslyAllowedCaller(): ${what}`, () =>
    assert.equal(deniesPreviouslyAllowedCaller(before, now), loses))
}
