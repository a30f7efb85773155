/**
 * Tests which problems of proxies the status attributes to their servers.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RegisteredProxyState } from '#endpoints'
import { markConsequences } from '#federation'
import { findProxyProblems, OUTDATED_SERVER_REASON } from './proxy-state-monitor.ts'

const proxy = (ID: string, state: string, reason: string) =>
  ({ node: { Node: 'n1' }, service: { ID }, state, sinceMs: 1, reason }) as RegisteredProxyState

test("a server's problem hides only the proxies that are behind because of it", () => {
  const ofServers = ['SERVER_OUTDATED', 'SERVER_FAILED', 'SERVER_SILENT', 'SERVER_AT_CAPACITY'].map((Code, at) => ({
    Code,
    Message: `Server "s${at}"`,
    Hint: '',
  }))
  const ofProxies = findProxyProblems([
    proxy('stranded', 'behind', OUTDATED_SERVER_REASON),
    proxy('frozen', 'behind', 'it has not acknowledged the last update'),
    proxy('revoked', 'disconnected', 'ACL not found'),
  ])
  const marked = markConsequences([...ofServers, ...ofProxies]).slice(ofServers.length)
  assert.deepEqual(
    marked.map(({ Message, CausedBy }) => [Message.split('"')[1], CausedBy]),
    [
      ['frozen', undefined],
      ['stranded', 'SERVER_OUTDATED'],
      ['revoked', undefined],
    ],
  )
})
