/**
 * Tests what `hanse k8s status` makes of the servers' federation status.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkClusterStatus } from './cluster-status.ts'
import { FakeCluster, SERVER } from './testing/fake-cluster.ts'

class WithServer extends FakeCluster {
  override async kubectl(args: readonly string[]): Promise<string> {
    const server = { ...SERVER, metadata: { name: 'server', labels: { component: 'server' } } }
    return args[1] === 'pods' ? JSON.stringify({ items: [server] }) : await super.kubectl(args)
  }
}

async function findingFor(what: string, status: object) {
  const cluster = new WithServer({ enabled: false })
  cluster.exec = async () => status
  return (await checkClusterStatus(cluster, undefined, 0)).find((each) => each.what === what)
}

test('the status shows how long calls would continue without servers, if the servers know', async () => {
  const text = async (IsComplete: boolean) =>
    (await findingFor('certificates', { Runway: { Seconds: 30.5 * 3_600, IsComplete } }))?.text
  assert.equal(await text(true), 'without servers, calls would continue for 30.5 hours')
  assert.equal(await text(false), 'without servers, calls would continue for at most 30.5 hours')
  assert.equal(await findingFor('certificates', {}), undefined)
})

test('hints name Helm values and Secrets instead of settings and files', async () => {
  const hint = async (problem: object) =>
    (await findingFor('datacenter dc2', { Datacenters: [{ Name: 'dc2', Problems: [problem] }] }))?.hint ?? ''
  assert.match(await hint({ Code: 'GATEWAY_MISSING' }), /meshGateway.enabled/)
  assert.equal(await hint({ Hint: 'check "primary_gateways"' }), 'check global.federation.primaryGateways')
  assert.match(await hint({ Remedy: [{ Args: ['-invitation-file'] }] }), /the invitation in its Secret/)
})
