/**
 * Tests the findings about a release's workloads.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkPodsAndWorkloads } from './pod-status.ts'

test('a gossip host port that a patch has opened only for TCP is reported', () => {
  const warningsOf = (udp: object) => {
    const ports = [
      { name: 'serflan-tcp', hostPort: 8301 },
      { name: 'serflan-udp', ...udp },
    ]
    const spec = { selector: {}, template: { spec: { containers: [{ ports }] } } }
    const findings = checkPodsAndWorkloads([{ kind: 'StatefulSet', metadata: { name: 'consul-server' }, spec }], [], [])
    return findings.flatMap(({ level, hint }) => (level === 'warning' ? hint : []))
  }
  assert.deepEqual(warningsOf({ hostPort: 8301 }), [])
  assert.match(warningsOf({}).join(), /consul-server --cascade=orphan/)
})

test('the hint for a workload that is scaled to 0 names the configured count', () => {
  const hintOf = (annotations: Record<string, string>) => {
    const workload = { kind: 'Deployment', metadata: { name: 'a', annotations }, spec: { replicas: 0, selector: {} } }
    return checkPodsAndWorkloads([workload], [], [])[0]?.hint ?? ''
  }
  assert.match(hintOf({ 'hanse/replicas': '3' }), /--replicas=3,/)
  assert.match(hintOf({}), /--replicas=<count in the Helm values>/)
})

test("the hint for a release's pod that was killed for lack of memory names the limit", () => {
  const hintOf = (reason: string) => {
    const state = { waiting: { reason: 'CrashLoopBackOff' } }
    const containerStatuses = [{ name: 'consul', state, lastState: { terminated: { exitCode: 137, reason } } }]
    const pod = { metadata: { name: 'consul-server-0' }, status: { containerStatuses } }
    return checkPodsAndWorkloads([], [pod], [])[0]?.hint ?? ''
  }
  assert.match(hintOf('OOMKilled'), /raise the memory limit/)
  assert.match(hintOf('Error'), /kubectl logs/)
})
