/**
 * Tests which etcd versions trigger a warning.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { knownEtcdDefect } from './versions.ts'

test('knownEtcdDefect() reports only 3.5.0 to 3.5.22', () => {
  for (const version of ['3.5.0', '3.5.1', '3.5.2', '3.5.2-rc.1'])
    assert.match(knownEtcdDefect(version) ?? '', /lose acknowledged writes/)
  for (const version of ['3.5.3', '3.5.22']) assert.match(knownEtcdDefect(version) ?? '', /defragmentation/)
  for (const version of ['3.4.35', '3.5.23', '3.5.37', '3.6.0', '3.7.3', ''])
    assert.equal(knownEtcdDefect(version), undefined)
})
