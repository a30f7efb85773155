/**
 * Tests the commands in a release with external servers.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { systemClock } from '#base'
import { ProxyStatus } from '#codec'
import { testServers } from '../../../test/support/servers.ts'
import { fetchNewestBackup } from '../backup/fetch-backup.ts'
import { findPodProxies } from '../cluster/mesh-pods.ts'
import { FakeCluster, podIn } from '../testing/fake-cluster.ts'
import { checkClusterStatus } from './cluster-status.ts'

const TOKEN = '5f1c1d0e-7d0b-4f0a-9d55-0c6f4a1b2c3d'
const NOW = new Date(0).toISOString()

const pod = (name: string, component: string, isReady = true) => ({
  metadata: { name, labels: { component } },
  status: {
    phase: 'Running',
    conditions: [{ type: 'Ready', status: isReady ? 'True' : 'False' }],
    containerStatuses: [{ state: { running: {} } }],
  },
})

class Attached extends FakeCluster {
  own = [pod('leader', 'controller'), pod('standby', 'controller'), pod('dns', 'dns-proxy')]

  constructor() {
    super({ enabled: false })
    const acls = { manage: true, bootstrapToken: { secretName: 'token' } }
    Object.assign(this.settings, { cluster: 'a', customResources: false, acls, externalServers: { dnsProxy: true } })
    this.api = async () => ({})
  }

  override async kubectl(args: readonly string[]): Promise<string> {
    const [, kind] = args
    if (kind === 'lease') return JSON.stringify({ spec: { holderIdentity: 'leader', renewTime: NOW } })
    if (kind === 'secret') return JSON.stringify({ data: { token: btoa(TOKEN) } })
    if (kind === 'pods') {
      const component = /component=(\w+)/.exec(args.join(' '))?.[1]
      return JSON.stringify({
        items: this.own.filter(({ metadata }) => !component || metadata.labels.component === component),
      })
    }
    return super.kubectl(args)
  }

  async status(): Promise<string> {
    const findings = (await checkClusterStatus(this, undefined, 0)).filter(({ causedBy }) => !causedBy)
    return findings.map(({ level, what, text, hint = '' }) => `${level} ${what}: ${text} | ${hint}`).join('\n')
  }
}

test('the status queries the servers from a standby controller, and reports their loss', async (context) => {
  const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: TOKEN } }
  const { agent } = await (await testServers(context, { bootstrap_expect: 1, acl })).start('s1')
  const cluster = new Attached()
  cluster.address = `http://${agent.ports.http[0]}`
  const slice = { metadata: { name: 'slice' }, endpoints: [{ addresses: ['127.0.0.1'] }] }
  cluster.objects['endpointslices'] = [slice]
  const healthy = await cluster.status()
  assert.match(healthy, /^ok external servers: s1 responded; cluster "a" uses 127.0.0.1 /m)
  assert.match(healthy, /^ok DNS proxy: 1 of 1 /m)
  assert.deepEqual(cluster.tunnels, [{ kind: 'exec', pod: 'standby', container: 'controller', isOpen: false }])

  await agent.shutdown()
  const lost = await cluster.status()
  assert.match(lost, /^problem external servers: .*refused.*externalServers.hosts/im)
  assert.doesNotMatch(lost, /responded|-http-addr/)
})

test('a refusal explains the pods that are not ready, and commands still connect through them', async () => {
  const cluster = new Attached()
  cluster.own = [pod('leader', 'controller', false), pod('dns', 'dns-proxy', false)]
  const event = {
    metadata: { name: 'event' },
    type: 'Warning',
    reason: 'ClusterRefused',
    message: 'the attachment: the name is taken; remedy: choose another',
    lastTimestamp: NOW,
    source: { component: 'hanse-controller' },
    involvedObject: { name: 'consul-server' },
  }
  cluster.objects['events'] = [event]
  assert.deepEqual((await cluster.status()).match(/^problem.*/gm), [
    'problem the attachment: the name is taken | choose another',
  ])
  assert.equal(cluster.tunnels[0]?.pod, 'leader')
  cluster.own = []
  assert.match(await cluster.status(), /^warning external servers: not checked: no controller pod is running/m)
})

test("a pod's namesake on an equally named node of another cluster is not its proxy", () => {
  const own = podIn('Running', 'default/db-0')
  const proxies = ['n1-virtual', 'n1_a-virtual', 'n1_b-virtual'].map((Node) =>
    ProxyStatus.of({ Node, ID: 'db-0-db', Service: 'db' }),
  )
  assert.deepEqual(findPodProxies(own, [own], proxies, ''), [proxies[0]])
  assert.deepEqual(findPodProxies(own, [own], proxies, 'a'), [proxies[1]])
})

test('backup names the command to run on a server', async () => {
  await assert.rejects(
    fetchNewestBackup({ release: undefined, prefix: undefined }, new Attached(), {
      clock: systemClock,
      warn: assert.fail,
    }),
    {
      code: 'SERVERS_EXTERNAL',
      hint: /hanse snapshot save/,
    },
  )
})
