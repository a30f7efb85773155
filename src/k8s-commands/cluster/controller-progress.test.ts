/**
 * Tests what `-wait` concludes from the servers' answer and the controller's Lease, and from their absence.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { systemClock } from '#base'
import { kubernetesError } from '#kubernetes'
import { FakeCluster, SERVER } from '../testing/fake-cluster.ts'
import { waitForController } from './controller-progress.ts'
import { readReleaseSettings } from './releases.ts'

const failure = (reason: string) => kubernetesError('TOOL_FAILED', { program: 'kubectl', command: 'get', reason })
const FORBIDDEN = failure('Error from server (Forbidden)')
const UNKNOWN_COMMAND = 'Unknown command "operator kubernetes wait"'
const BEHIND = '{"Obstacle":"it is behind"}'
const RUNNING = { ...SERVER, status: { ...SERVER.status, containerStatuses: [{ state: { running: {} } }] } }

function leaseOf(term: string, ageMs = 0): string {
  const renewedMs = Math.floor(systemClock.wallMs()) - ageMs
  return JSON.stringify({
    metadata: { annotations: term === '' ? {} : { 'hanse/terms': `${term}:${renewedMs}` } },
    spec: { holderIdentity: 'leader', renewTime: new Date(renewedMs).toISOString() },
  })
}

/** @param changes - kubectl's answers, by verb or resource, where they differ from those of a healthy cluster */
async function wait(changes: Record<string, string | Error | undefined>, settings: object = {}): Promise<string> {
  const answers: typeof changes = {
    exec: '{"Term":"own"}',
    lease: leaseOf('own'),
    pods: JSON.stringify({ items: [RUNNING] }),
    ...changes,
  }
  class Cluster extends FakeCluster {
    override async kubectl(args: readonly string[]): Promise<string> {
      const answer = answers[args[0] ?? ''] ?? answers[args[1] ?? '']
      if (answer instanceof Error) throw answer
      return answer ?? super.kubectl(args)
    }
  }
  const tools = new Cluster()
  Object.assign(tools.settings, { cluster: 'east' }, settings)
  const times = { sinceMs: systemClock.nowMs(), timeoutMs: 0 }
  const { obstacles, warning } = await waitForController(tools, await readReleaseSettings(undefined, tools), times)
  return [...obstacles, ...(warning ? [`warning: ${warning}`] : [])].join('\n')
}

test("only this cluster's controller confirms, and not that of a copy", async () => {
  assert.equal(await wait({}), '')
  assert.equal(await wait({ exec: BEHIND }), 'it is behind')
  for (const term of ['copy', ''])
    assert.match(await wait({ lease: leaseOf(term) }), /^this cluster's controller does not hold/)
})

test('an earlier release passes with a warning, but only with a leader', async () => {
  for (const exec of [UNKNOWN_COMMAND, '{"IsUnsupported":true}', BEHIND]) {
    assert.match(await wait({ exec, lease: leaseOf('') }), /^warning: .* predate 0.5.0/)
    for (const lease of ['', leaseOf('', 3_600_000)])
      assert.match(await wait({ exec, lease }), /^the controller has no leader/)
  }
})

test('a failure that may pass is an obstacle that names the controller', async () => {
  for (const changes of [{ exec: failure('EOF') }, { lease: failure('EOF') }, { pods: '' }])
    assert.match(await wait(changes), /^the state of the controller \(deployment\/consul-controller\) is unknown/)
  await assert.rejects(wait({ exec: FORBIDDEN }), { code: 'TOOL_FAILED' })
})

test("without the right to read the Lease, the servers' answer counts", async () => {
  const lease = FORBIDDEN
  assert.equal(await wait({ lease }, { cluster: '', defaults: '0.5' }), '')
  assert.equal(await wait({ lease, exec: BEHIND }), 'it is behind')
  assert.match(await wait({ lease, exec: UNKNOWN_COMMAND }), /^warning: .* predate 0.5.0/)
  assert.match(await wait({ lease }), /^warning: .* a copy/)
  assert.match(await wait({ lease }, { defaults: '0.5' }), /^cannot determine .* a copy/)
})
