/**
 * The text of a pod's optional packet rules. test/netns shows their effect, but with only one version of nft.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { renderCallerIpRules } from './caller-ip-rules.ts'
import { renderRefusalRules, renderSynFilterRules } from './syn-filter-rules.ts'

test("sets are declared with typeof, so that a node's or another container's nft 1.0 works in the pod", () => {
  const callerIP = renderCallerIpRules('5995', ['10.0.0.1', 'fd00::1'])
  for (const rules of [renderSynFilterRules('5995'), renderRefusalRules('5995', 15001), callerIP]) {
    assert.match(rules, /\{ typeof /)
    assert.doesNotMatch(rules, /\b(set|map) \w+ \{\s*type /)
  }
})
