/**
 * Tests the commands in a release with external servers. The fake kubectl runs their scripts in a real shell.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { dirname } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { ProxyStatus } from '#codec'
import { HANSE } from '../../../test/support/programs.ts'
import { testServers } from '../../../test/support/servers.ts'
import { fetchNewestBackup } from '../backup/fetch-backup.ts'
import type { ToolRunOptions } from '../cluster/cluster-tools.ts'
import { findPodProxies } from '../cluster/mesh-pods.ts'
import { runHanseInServerPod } from '../cluster/server-shell.ts'
import { FakeCluster, podIn } from '../testing/fake-cluster.ts'
import { checkClusterStatus } from './cluster-status.ts'

const TOKEN = '5f1c1d0e-7d0b-4f0a-9d55-0c6f4a1b2c3d'
const NOW = new Date(0).toISOString()

const pod = (name: string, component: string, isReady = true) => ({
  metadata: { name, labels: { component } },
  spec: { containers: [{ name: component, resources: { limits: { memory: '250Mi' } } }] },
  status: {
    phase: 'Running',
    conditions: [{ type: 'Ready', status: isReady ? 'True' : 'False' }],
    containerStatuses: [{ state: { running: {} } }],
  },
})

class Attached extends FakeCluster {
  own = [pod('leader', 'controller'), pod('standby', 'controller'), pod('dns', 'dns-proxy')]
  /** The server's address. Without one, `exec` answers. */
  address = ''
  readonly targets: string[] = []

  constructor() {
    super({ enabled: false })
    const acls = { manage: true, bootstrapToken: { secretName: 'token' } }
    Object.assign(this.settings, { cluster: 'a', customResources: false, acls, externalServers: { dnsProxy: true } })
    this.exec = async () => ({})
  }

  override async kubectl(args: readonly string[], { input }: ToolRunOptions = {}): Promise<string> {
    const [verb, kind] = args
    if (kind === 'lease') return JSON.stringify({ spec: { holderIdentity: 'leader', renewTime: NOW } })
    if (kind === 'secret') return JSON.stringify({ data: { token: btoa(TOKEN) } })
    if (kind === 'pods') {
      const component = /component=(\w+)/.exec(args.join(' '))?.[1]
      return JSON.stringify({
        items: this.own.filter(({ metadata }) => !component || metadata.labels.component === component),
      })
    }
    if (verb === 'exec') this.targets.push(`${args[2]}/${args[4]}`)
    if (verb !== 'exec' || this.address === '') return super.kubectl(args)
    const env = { ...process.env, PATH: `${dirname(HANSE)}:${process.env.PATH}`, CONSUL_HTTP_ADDR: this.address }
    const running = promisify(execFile)('sh', args.slice(-2), { env })
    running.child.stdin?.end(input)
    return (await running).stdout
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
  assert.deepEqual(cluster.targets, ['standby/controller'])

  await agent.shutdown()
  const lost = await cluster.status()
  assert.match(lost, /^problem external servers: .*refused.*externalServers.hosts/im)
  assert.doesNotMatch(lost, /responded|-http-addr/)
})

test('a refusal explains the pods that are not ready, and commands still run in them', async () => {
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
  assert.deepEqual(cluster.targets, ['leader/controller'])
  cluster.own = []
  assert.match(await cluster.status(), /^warning external servers: not checked: no controller pod is running/m)
})

test('commands run one at a time in the controller, with a limited heap, also after a failure', async () => {
  const cluster = new Attached()
  const steps: string[] = []
  cluster.exec = async (script) => {
    steps.push(/--max-old-space-size=(\d+)/.exec(script)?.[1] ?? '')
    await new Promise(setImmediate)
    if (steps.push('end') === 2) throw new Error('lost')
    return {}
  }
  await Promise.allSettled([1, 2].map(() => runHanseInServerPod(['traffic'], undefined, cluster)))
  assert.deepEqual(steps, ['63', 'end', '63', 'end'])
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
  await assert.rejects(fetchNewestBackup({ release: undefined, prefix: undefined }, new Attached()), {
    code: 'SERVERS_EXTERNAL',
    hint: /hanse snapshot save/,
  })
})
