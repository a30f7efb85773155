/**
 * Tests what `hanse k8s uninstall` removes and lists after Helm has removed the release.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { MANAGED_BY_LABELS, releaseFieldManager } from '#kubernetes'
import { addServerBlock } from '../dns/cluster-dns.ts'
import { FakeTools } from '../testing/fake-cluster.ts'
import { uninstallRelease } from './uninstall.ts'

const ADDRESS = '10.0.0.9'
const PLAIN = '.:53 {\n    forward . /etc/resolv.conf\n}\n'
const forwarding = (text: string, ...domains: readonly string[]) =>
  domains.reduce((before, domain) => addServerBlock(before, { domain, address: ADDRESS }), text)

interface Stored {
  readonly metadata?: object
  readonly data: Record<string, string | null>
}

class WithoutRelease extends FakeTools {
  readonly maps: Record<string, Stored>
  readonly lists: Record<string, readonly object[] | Error> = {}
  readonly deleted: string[] = []
  controllers: readonly object[] = []
  releases: readonly object[] = []

  constructor(maps: Record<string, Stored> = {}) {
    super({ context: 'dc1', namespace: 'consul', signal: new AbortController().signal })
    this.maps = maps
  }

  override async helm(args: readonly string[]): Promise<string> {
    return args.includes('json') ? JSON.stringify(this.releases) : ''
  }

  override async kubectl(args: readonly string[]): Promise<string> {
    const [verb, kind = '', name = ''] = args
    if (verb === 'delete') return String(this.deleted.push(args.slice(1).join(' ')))
    if (verb === 'patch') Object.assign(this.maps[name]?.data ?? {}, JSON.parse(args.at(-1) ?? '').data)
    if (kind === 'configmap') return JSON.stringify(this.maps[name]) ?? ''
    const isForControllers = kind === 'deployments' && args.includes('app=consul,component=controller')
    const items = isForControllers ? this.controllers : this.lists[kind]
    if (items instanceof Error) throw items
    return items && !args.includes('app=consul,component=controller,release=consul') ? JSON.stringify({ items }) : ''
  }

  addRelease(settings: object): void {
    const other = { name: 'other', release: 'other', namespace: 'mesh', datacenter: 'dc9', ...settings }
    this.lists['configmaps'] = [{ metadata: {}, data: { 'controller.json': JSON.stringify(other) } }]
  }

  async uninstall(force = false): Promise<string> {
    const lines: string[] = []
    const print = (line: string) => void lines.push(line)
    await uninstallRelease({ release: 'consul', deleteData: false, force, print, confirm: async () => true }, this)
    return lines.join('\n')
  }
}

test("Hanse's forwarding is removed from every kind of cluster DNS, and the operator's stays", async () => {
  const own = `${PLAIN}example.org {\n    forward . ${ADDRESS}\n}\n`
  const coreDns = new WithoutRelease({
    coredns: { data: { Corefile: forwarding(own, 'consul', 'clusterset.local') } },
    'coredns-custom': { data: { 'hanse-mesh.server': forwarding('', 'mesh') } },
    'node-local-dns': { data: { Corefile: forwarding(PLAIN, 'consul', 'cached') } },
  })
  assert.equal((await coreDns.uninstall()).match(/no longer forwards/g)?.length, 4)
  assert.deepEqual(
    Object.values(coreDns.maps).flatMap(({ data }) => Object.values(data)),
    [own, null, PLAIN],
  )
  const metadata = { annotations: { 'hanse/stub-domains': JSON.stringify({ consul: ADDRESS }) } }
  const data = { stubDomains: JSON.stringify({ consul: [ADDRESS], corp: [ADDRESS] }) }
  assert.match(await new WithoutRelease({ 'kube-dns': { metadata, data } }).uninstall(), /No resources remain/)
  assert.deepEqual(JSON.parse(data.stubDomains), { corp: [ADDRESS] })
})

test('forwarding stays if its Service exists, or if another release serves the domain', async () => {
  const Corefile = forwarding(PLAIN, 'consul')
  const cluster = new WithoutRelease({ coredns: { data: { Corefile } } })
  cluster.lists['services'] = [{ spec: { clusterIP: ADDRESS } }]
  assert.doesNotMatch(await cluster.uninstall(), /forward/)
  cluster.lists['services'] = []
  cluster.addRelease({ domain: 'consul' })
  assert.match(await cluster.uninstall(), /^Not removed:\n.*"consul".* hanse k8s dns -namespace mesh -release other$/m)
  assert.deepEqual(cluster.maps['coredns'], { data: { Corefile } })
})

test("the Lease and the ServiceImports are deleted, except another release's, and the rest is listed", async () => {
  const cluster = new WithoutRelease()
  cluster.addRelease({})
  cluster.controllers = [{ metadata: { name: 'other-controller', namespace: 'mesh', labels: { release: 'other' } } }]
  const made = { labels: MANAGED_BY_LABELS, managedFields: [{ manager: releaseFieldManager('consul') }] }
  const gateway = (name: string, servers: string) => ({
    metadata: { name, namespace: 'shop', ownerReferences: [{ kind: 'Gateway', name }] },
    spec: { args: [servers] },
  })
  Object.assign(cluster.lists, {
    secrets: [{ metadata: { name: 'east-server-cert', ...made } }, { metadata: { name: 'east-invitation' } }],
    customresourcedefinition: [],
    deployments: [gateway('edge', 'east-server.consul.svc'), gateway('foreign', 'east-server.mesh.svc')],
    jobs: [{ metadata: { name: 'east-cleanup' } }],
    namespaces: [{ metadata: { name: 'hanse-verify-1' } }],
  })
  const output = await cluster.uninstall()
  assert.match(cluster.deleted[0] ?? '', /^serviceimports\S+ .* hanse\/imported-by,hanse\/imported-by!=dc9 /)
  assert.deepEqual(cluster.deleted.slice(1), ['lease east-controller --ignore-not-found'])
  for (const listed of ['Gateway shop/edge', 'job/east-cleanup', 'namespace/hanse-verify-1', 'secret/east-invitation'])
    assert.ok(output.includes(listed), output)
  assert.doesNotMatch(output, /foreign/)
})

test('what cannot be read is not reported as gone', async () => {
  const cluster = new WithoutRelease({ coredns: { data: { Corefile: forwarding(PLAIN, 'consul') } } })
  cluster.lists['services'] = new Error('services is forbidden')
  const output = await cluster.uninstall()
  assert.match(output, /possibly DNS forwarding: services is forbidden/)
  assert.doesNotMatch(output, /No resources remain|no longer forwards/)
})

test('ServiceImports stay while a controller runs whose settings are missing', async () => {
  const cluster = new WithoutRelease()
  cluster.lists['customresourcedefinition'] = []
  cluster.controllers = [{ metadata: { name: 'other-controller', namespace: 'mesh', labels: { release: 'other' } } }]
  assert.match(await cluster.uninstall(), /^Not removed:\n.*ServiceImports.* mesh\/other-controller/m)
  assert.deepEqual(cluster.deleted, [])
})

test("Consul's release of the same name is uninstalled only with -force", async () => {
  const cluster = new WithoutRelease()
  cluster.releases = [{ chart: 'consul-1.9.0', app_version: '1.22.0', status: 'deployed' }]
  assert.match(await cluster.uninstall(), /^The release .* is Consul's, not Hanse's\.\n.*-force.*$/)
  assert.match(await cluster.uninstall(true), /No resources remain/)
})

test("Consul's servers are recognized if Argo CD or a parent chart installed them", async () => {
  const cluster = new WithoutRelease()
  cluster.lists['statefulsets'] = [{ metadata: { name: 'consul-server' } }]
  for (const releases of [[], [{ chart: 'platform-2.0.0', status: 'deployed' }]]) {
    cluster.releases = releases
    assert.match(await cluster.uninstall(), /^The release .* is Consul's, not Hanse's\./)
  }
  cluster.releases = [{ chart: 'hanse-0.6.0', status: 'failed' }]
  assert.doesNotMatch(await cluster.uninstall(), /Consul's/)
})

test('an uninstall reports every CRD that the chart retains', async () => {
  const chart = readFileSync(new URL('../../../charts/hanse/templates/custom-resources.yaml', import.meta.url), 'utf8')
  const names = chart.match(/(?<=^ {2}name: )\w+\.consul\.hashicorp\.com$/gm) ?? []
  const annotations = { 'meta.helm.sh/release-name': 'consul', 'meta.helm.sh/release-namespace': 'consul' }
  const cluster = new WithoutRelease()
  const kubectl = cluster.kubectl.bind(cluster)
  cluster.kubectl = (args) => {
    const asked = names.filter((name) => args.includes(name))
    cluster.lists['customresourcedefinitions'] = asked.map((name) => ({ metadata: { name, annotations } }))
    return kubectl(args)
  }
  const reported = (await cluster.uninstall()).match(/(?<=customresourcedefinition\/)\S+/g)
  assert.deepEqual(reported, names)
})
