/**
 * Runs service-ports-scenario.ts in a network namespace of its own, where the scenario can redirect its own connections.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'

test('transparent sidecars route the addresses and ports of Kubernetes Services', async ({ signal }) => {
  // With the variable, the scenario would report in the test runner's binary format.
  const { NODE_TEST_CONTEXT: _, ...env } = process.env
  const node = [process.execPath, '--test-reporter=spec', join(import.meta.dirname, 'service-ports-scenario.ts')]
  const scenario = spawn('unshare', ['--net', ...node], { env, signal })
  const [output, errors, [status]] = await Promise.all([
    text(scenario.stdout),
    text(scenario.stderr),
    once(scenario, 'exit'),
  ])
  assert.equal(status, 0, output + errors)
})
