/**
 * Checks the server timeouts and limits in the operator docs against their constants.
 */
import { test } from 'node:test'
import { MINUTE_MS } from '#base'
import { assertSays } from '../../test/support/pages.ts'
import { DEFAULT_RAFT_MULTIPLIER, electionTiming } from './config/election-timing.ts'
import { MISSING_SERVER_TIMEOUT_MS } from './members/dead-servers.ts'
import { MAX_CONCURRENT_PROBES } from './services/check-runner.ts'
import { MAX_RESTORED_CHECK_STATE_AGE_MS } from './services/registry.ts'

test('the docs state the actual timeouts and limits of servers and health checks', () => {
  assertSays('docs/reference/high-availability.md', [
    ['The leader holds a lease', `${electionTiming(DEFAULT_RAFT_MULTIPLIER).leaderLeaseMs / 1000} seconds`],
    ['An etcd member whose server', `${MISSING_SERVER_TIMEOUT_MS / MINUTE_MS} minute`],
  ])
  assertSays('docs/reference/health-checks.md', [
    ['If the agent was down', `${MAX_RESTORED_CHECK_STATE_AGE_MS / MINUTE_MS} minutes`],
  ])
  assertSays('docs/reference/limits.md', [['| Concurrent health checks', String(MAX_CONCURRENT_PROBES)]])
})
