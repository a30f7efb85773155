/**
 * Tests the detection of lost data with real servers.
 */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { ACLS_BOOTSTRAPPED_ANNOTATION, ControllerSettings } from '#kubernetes'
import type { Datacenter } from '../../../test/support/datacenter.ts'
import { eventually } from '../../../test/support/eventually.ts'
import { TestBed } from '../../../test/support/federation.ts'
import {
  GLOBAL_MANAGEMENT,
  invite,
  joined,
  localManagementToken,
  makeInvited,
  memberOf,
} from '../../../test/support/invited.ts'
import { checkClusterStatus } from '../status/cluster-status.ts'
import { FakeCluster, FakeTools, podIn, SERVER } from '../testing/fake-cluster.ts'
import { withClusterConnection } from './cluster-connection.ts'
import { hasLostMemberData } from './lost-data.ts'

const SETTINGS = ControllerSettings.fromJson(
  { name: 'consul', datacenter: 'dc2', acls: { manage: true }, invitation: { secretName: 'invitation' } },
  '',
  { unknownKeys: 'refuse' },
)

/** @returns the result with the primary's word, and with only the cluster's */
function observe({ host, ports }: Datacenter, wasSetUp = true) {
  const tools = new FakeTools({ context: 'dc2', namespace: 'consul', signal: new AbortController().signal })
  const objects: Readonly<Record<string, object>> = {
    pods: { items: [SERVER] },
    secret: { data: { token: btoa(localManagementToken('dc2')) } },
    mutatingwebhookconfiguration: { metadata: { annotations: { [ACLS_BOOTSTRAPPED_ANNOTATION]: String(wasSetUp) } } },
  }
  tools.address = `${host}:${ports.http}`
  tools.kubectl = async ([, kind = '']) => JSON.stringify(objects[kind])
  return withClusterConnection(tools, { release: SETTINGS }, async (connection) => [
    await hasLostMemberData(connection, { isListedByPrimary: true }),
    await hasLostMemberData(connection),
  ])
}

/** The problems that `hanse k8s check` prints for a cluster with a failing controller task and a running pod. */
async function printedProblems({ host, ports }: Datacenter) {
  const objects: Readonly<Record<string, object>> = {
    secret: { data: { token: btoa(localManagementToken('dc2')) } },
    mutatingwebhookconfiguration: { metadata: { annotations: { [ACLS_BOOTSTRAPPED_ANNOTATION]: 'true' } } },
    lease: { spec: { holderIdentity: 'controller', renewTime: new Date(0).toISOString(), leaseDurationSeconds: 15 } },
  }
  const cluster = new (class extends FakeCluster {
    override async kubectl(args: readonly string[]): Promise<string> {
      return JSON.stringify(objects[args[1] ?? '']) ?? super.kubectl(args)
    }
  })()
  Object.assign(cluster.settings, { datacenter: 'dc2', acls: SETTINGS.acls, invitation: SETTINGS.invitation })
  cluster.address = `${host}:${ports.http}`
  cluster.pods = [podIn('Running', 'shop/web')]
  const event = {
    ...{ metadata: { name: 'event' }, type: 'Warning', message: 'catalog: Permission denied' },
    ...{ source: { component: 'hanse-controller' }, involvedObject: { name: 'consul-server' } },
  }
  cluster.objects['events'] = [event]
  const findings = await checkClusterStatus(cluster, undefined, 0, { pods: true, access: 'management-token' })
  return findings.filter(({ level, causedBy }) => level === 'problem' && causedBy === undefined)
}

test('only empty servers count as having lost their data, until they redeem a new invitation', async (t) => {
  const bed = new TestBed()
  t.after(() => bed.stop())
  const token = GLOBAL_MANAGEMENT
  const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: token, agent: token } }
  const dc1 = await bed.make({ name: 'dc1', token, settings: { acl } })
  dc1.startServer()
  await dc1.ready()
  dc1.startGateway(await bed.address())
  const first = await makeInvited(bed, await invite(dc1, 'dc2', { ConfigWritePrefixes: ['shop_'] }), { name: 'dc2' })
  const server = first.datacenter.startServer()
  await first.datacenter.ready()
  await joined(first.datacenter, dc1)
  assert.deepEqual(await observe(first.datacenter), [false, false])
  await server.stop()

  const { datacenter, invitationFile } = await makeInvited(bed, readFileSync(first.invitationFile, 'utf8'), {
    name: 'dc2',
    label: 'emptied',
  })
  datacenter.startServer()
  await datacenter.ready()
  await eventually('the loss shows', async () => assert.deepEqual(await observe(datacenter), [true, true]))
  assert.deepEqual(await observe(datacenter, false), [true, false])
  const [problem, ...more] = await printedProblems(datacenter)
  assert.deepEqual([problem?.code, more], ['MEMBER_DATA_LOST', []])
  assert.match(problem?.hint ?? '', /restore a backup .*: hanse k8s install -context PRIMARY -context dc1$/)

  writeFileSync(invitationFile, await invite(dc1, 'dc2'))
  await joined(datacenter, dc1)
  assert.deepEqual(await observe(datacenter), [false, false])
  assert.ok((await printedProblems(datacenter)).some(({ code }) => code === 'TASK_FAILING'))
  assert.deepEqual((await memberOf(dc1, 'dc2')).ConfigWritePrefixes, ['shop_'])
})
