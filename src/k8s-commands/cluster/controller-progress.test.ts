/**
 * Tests what `-wait` concludes from the servers' answer and the controller's Lease, and from their absence.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { systemClock } from '#base'
import { kubernetesError } from '#kubernetes'
import { FakeCluster, httpError, SERVER } from '../testing/fake-cluster.ts'
import { withClusterConnection } from './cluster-connection.ts'
import { waitForController } from './controller-progress.ts'

const failure = (reason: string) => kubernetesError('TOOL_FAILED', { program: 'kubectl', command: 'get', reason })
const FORBIDDEN = failure('Error from server (Forbidden)')
const OWN = { Cluster: 'east', Pod: 'leader', Term: 'own', State: 'current', CaughtUpAgeMs: 0 }
const BEHIND = JSON.stringify({ Controllers: [{ ...OWN, CaughtUpAgeMs: -1, Obstacle: 'is behind' }] })
const RUNNING = { ...SERVER, status: { ...SERVER.status, containerStatuses: [{ state: { running: {} } }] } }

function leaseOf(term: string, ageMs = 0): string {
  const renewedMs = Math.floor(systemClock.wallMs()) - ageMs
  return JSON.stringify({
    metadata: { annotations: term === '' ? {} : { 'hanse/terms': `${term}:${renewedMs}` } },
    spec: { holderIdentity: 'leader', renewTime: new Date(renewedMs).toISOString() },
  })
}

/** @param changes - the answers of `servers`, and kubectl's by resource, where they differ from those of a healthy cluster */
async function wait(changes: Record<string, string | Error | undefined>, settings: object = {}): Promise<string> {
  const answers: typeof changes = {
    servers: JSON.stringify({ Controllers: [OWN, { ...OWN, Cluster: '' }] }),
    lease: leaseOf('own'),
    pods: JSON.stringify({ items: [RUNNING] }),
    ...changes,
  }
  class Cluster extends FakeCluster {
    override async kubectl(args: readonly string[]): Promise<string> {
      const answer = answers[args[1] ?? '']
      if (answer instanceof Error) throw answer
      return answer ?? super.kubectl(args)
    }
  }
  const tools = new Cluster()
  Object.assign(tools.settings, { cluster: 'east' }, settings)
  tools.api = () =>
    answers['servers'] instanceof Error ? Promise.reject(answers['servers']) : JSON.parse(answers['servers'] ?? '')
  const times = { sinceMs: systemClock.nowMs(), timeoutMs: 0 }
  const { obstacles, warning } = await withClusterConnection(tools, {}, (each) => waitForController(each, times))
  return [...obstacles, ...(warning ? [`warning: ${warning}`] : [])].join('\n')
}

test("only this cluster's controller confirms, and not that of a copy", async () => {
  assert.equal(await wait({}), '')
  assert.equal(await wait({ servers: BEHIND }), 'the controller "leader" is behind')
  for (const term of ['copy', ''])
    assert.match(await wait({ lease: leaseOf(term) }), /^this cluster's controller does not hold/)
})

test('a controller without a leader is named as the obstacle', async () => {
  for (const lease of ['', leaseOf('', 3_600_000)])
    assert.match(await wait({ servers: BEHIND, lease }), /^the controller has no leader/)
})

test('a failure that may pass is an obstacle that names the controller', async () => {
  for (const changes of [{ servers: new Error('No cluster leader') }, { lease: failure('EOF') }, { pods: '' }])
    assert.match(await wait(changes), /^the state of the controller \(deployment\/consul-controller\) is unknown/)
  await assert.rejects(wait({ pods: FORBIDDEN }), { code: 'TOOL_FAILED' })
  await assert.rejects(wait({ servers: httpError(403, 'Permission denied') }), { code: 'API_STATUS' })
})

test("without the right to read the Lease, the servers' answer counts", async () => {
  const lease = FORBIDDEN
  assert.equal(await wait({ lease }, { cluster: '' }), '')
  assert.equal(await wait({ lease, servers: BEHIND }), 'the controller "leader" is behind')
  assert.match(await wait({ lease }), /^cannot determine .* a copy/)
})
