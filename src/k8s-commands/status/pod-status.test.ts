/**
 * Tests the findings about a release's workloads.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkKeptImages, checkPodsAndWorkloads } from './pod-status.ts'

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

test('a kept image is named only while it differs from the image of the release', () => {
  const template = { metadata: { annotations: { 'hanse/init-image': 'hanse:0.7.0' } }, spec: { containers: [] } }
  const gateway = { kind: 'Deployment', metadata: { name: 'consul-mesh-gateway' }, spec: { selector: {}, template } }
  const other = { ...gateway, spec: { selector: {} } }
  const [kept, ...more] = checkKeptImages([gateway, other], 'hanse:0.7.1')
  assert.deepEqual([kept?.level, more], ['ok', []])
  assert.match(kept?.text ?? '', /hanse:0\.7\.0 .* must stay in the registry; meshGateway\.initImage/)
  assert.deepEqual(checkKeptImages([gateway], 'hanse:0.7.0'), [])
})

test('a gateway that waits for its connections does not stand in for a missing one', () => {
  const labels = { component: 'mesh-gateway' }
  const metadata = { name: 'old', labels, deletionTimestamp: '2027-01-02T00:00:00Z' }
  const pod = { metadata, status: { conditions: [{ type: 'Ready', status: 'True' }] } }
  const workload = { kind: 'Deployment', metadata: { name: 'gateway' }, spec: { selector: { matchLabels: labels } } }
  assert.deepEqual(
    checkPodsAndWorkloads([workload], [pod], []).map(({ text, code }) => [text, code]),
    [
      ['0 of 1 pods exist', 'NO_GATEWAY_READY'],
      ['terminating', undefined],
    ],
  )
})
