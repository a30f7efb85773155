/**
 * Runs preflight and federate against real API servers that hold each platform's objects. No pod runs, so the answers
 * of Hanse's servers are faked, as is the suffix of the API server's version.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { after, before, type TestContext, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { errorMessageOf, systemClock, systemRandom } from '#base'
import {
  ClusterTools,
  checkSocketBalancer,
  federateClusters,
  PLATFORMS,
  readClusterFacts,
  runPreflightChecks,
  socketBalancerAdvice,
  toHelmFlags,
} from '#k8s-commands'
import { FakeCluster, SERVER } from '../../src/k8s-commands/testing/fake-cluster.ts'
import { eventually } from '../support/eventually.ts'
import { BareApiServers } from './bare-api-servers.ts'
import { CHART, render } from './rendering.ts'

const RELEASE = { release: 'consul', chart: fileURLToPath(CHART) }
const GATEWAY = 'service/consul-mesh-gateway'
const EKS = 'v1.33.1-eks-595af52'
const GKE = 'v1.33.2-gke.1240000'
const listOf = (items: readonly object[]) => ({ input: JSON.stringify({ apiVersion: 'v1', kind: 'List', items }) })

class Cluster extends ClusterTools {
  gitVersion = 'v1.33.1'
  impersonation: readonly string[] = []

  constructor(context: string) {
    super({ context, namespace: 'consul', signal: new AbortController().signal })
  }

  override async kubectl(args: readonly string[], options = {}): Promise<string> {
    const text = args.join(' ')
    if (text.endsWith('/version')) return JSON.stringify({ major: '1', minor: '33', gitVersion: this.gitVersion })
    // Saves a process for each kind of object.
    if (args[1] === 'can-i') return 'yes'
    if (text.includes('proxydefaults')) return '{}'
    if (text.includes('bootstrap-acl-token')) return JSON.stringify({ data: { token: btoa('token') } })
    if (text.startsWith('get pods') && text.includes('component=server')) return JSON.stringify({ items: [SERVER] })
    return args[0] === 'exec' ? '' : await super.kubectl([...this.impersonation, ...args], options)
  }

  override openTunnel(target: Parameters<ClusterTools['openTunnel']>[0]) {
    const servers = new FakeCluster()
    const Members = [{ Datacenter: 'dc2', Status: 'active', JoinedBy: 'invitation' }]
    servers.api = ({ path }) =>
      path.includes('catalog') ? { consul: [], 'mesh-gateway': [] } : { Members, Invitation: 'hanse-invite-1' }
    return servers.openTunnel(target)
  }

  /** Makes the cluster look like a platform until the test ends. */
  async model(t: TestContext, objects: readonly object[], gitVersion = 'v1.33.1'): Promise<void> {
    this.gitVersion = gitVersion
    const each = ['--namespace=kube-system', '--filename=-']
    t.after(async () => {
      this.gitVersion = 'v1.33.1'
      this.impersonation = []
      if (objects.length > 0) await this.kubectl(['delete', ...each], listOf(objects.toReversed()))
    })
    // A custom resource is rejected until its CRD is served.
    if (objects.length > 0)
      await eventually('the objects exist', () => this.kubectl(['apply', '--validate=false', ...each], listOf(objects)))
  }

  gateway = (path: string) => this.kubectl(['get', GATEWAY, `--output=jsonpath={${path}}`])
}

const node = (metadata: object, fields = {}) => ({
  apiVersion: 'v1',
  kind: 'Node',
  metadata: { name: 'one', ...metadata },
  ...fields,
})
const provider = (providerID: string) => node({}, { spec: { providerID } })
const configMap = (name: string, data: object) => ({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name }, data })
const cilium = (data: object) => configMap('cilium-config', data)

function crd(group: string, kind = 'Thing') {
  const plural = `${kind.toLowerCase()}s`
  const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } }
  const versions = [{ name: 'v1', served: true, storage: true, schema }]
  const spec = { group, scope: 'Cluster', names: { kind, plural }, versions }
  return {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name: `${plural}.${group}` },
    spec,
  }
}

const calico = (spec: object, kind = 'FelixConfiguration') => [
  crd('crd.projectcalico.org', kind),
  { apiVersion: 'crd.projectcalico.org/v1', kind, metadata: { name: 'default' }, spec },
]

const servers = new BareApiServers()
const [dc1, dc2] = [new Cluster('dc1'), new Cluster('dc2')]
before(async () => {
  await servers.start('dc1', 'privileged')
  await servers.start('dc2', 'restricted')
  const coredns = configMap('coredns', { Corefile: '.:53 {\n    forward . /etc/resolv.conf\n}\n' })
  await dc1.kubectl(['create', '--namespace=kube-system', '--filename=-'], listOf([coredns]))
})
after(() => servers.stop())

/** Returns the output and the error. After the hint for a pending load balancer, the clock skips to the timeout. */
async function federate(options: object, primarySet: string[] = [], secondarySet: string[] = []) {
  const lines: string[] = []
  let skippedMs = 0
  const print = (line: string) => void lines.push(line)
  const warn = (line: string) => {
    print(line)
    skippedMs += 300_000
  }
  const clock = {
    ...systemClock,
    nowMs: () => systemClock.nowMs() + skippedMs,
    after(delayMs: number, task: () => void) {
      skippedMs += 10_000
      return systemClock.after(delayMs, task)
    },
  }
  const primary = { tools: dc1, datacenter: 'dc1', valuesFiles: [], set: primarySet }
  const secondary = { tools: dc2, datacenter: 'dc2', valuesFiles: [], set: secondarySet }
  await federateClusters(
    { ...RELEASE, primary, secondary, ...options },
    { clock, random: systemRandom, signal: dc1.signal, print, warn, verify: async () => [] },
  ).catch((error: unknown) => print(errorMessageOf(error)))
  return lines.join('\n')
}

const CLASSIC = 'EKS with Classic Load Balancers'
const MODELS: readonly (readonly [names: string, objects: readonly object[], version?: string])[] = [
  ['', [node({})]],
  ['kind', [provider('kind://docker/dc1/one')]],
  ['k3s or k3d', [], 'v1.33.1+k3s1'],
  ['minikube', [node({ labels: { 'minikube.k8s.io/version': 'v1.36.0' } })]],
  ['RKE2', [], 'v1.33.1+rke2r1'],
  ['Talos', [node({}, { status: { nodeInfo: { osImage: 'Talos (v1.11.5)' } } })]],
  [`${CLASSIC}, AWS, Cilium`, [cilium({ ipam: 'eni' })], EKS],
  [`${CLASSIC}, EKS with an overlay, AWS, Cilium`, [cilium({ ipam: 'cluster-pool' })], EKS],
  [`${CLASSIC}, EKS with an overlay, AWS, Calico`, [...calico({}), ...calico({}, 'IPPool')], EKS],
  ['EKS with the AWS Load Balancer Controller, AWS', [crd('elbv2.k8s.aws')], EKS],
  ['EKS Auto Mode, AWS', [node({ labels: { 'eks.amazonaws.com/compute-type': 'auto' } })], EKS],
  ['EKS Auto Mode, AWS', [crd('eks.amazonaws.com')], EKS],
  ['GKE Standard, Google Cloud', [node({ name: 'gke-one' }), crd('auto.gke.io')], GKE],
  ['GKE Autopilot, Google Cloud', [node({ name: 'gk3-one' })], GKE],
  ['AKS, Azure', [node({ labels: { 'kubernetes.azure.com/cluster': 'one' } })]],
  ['OpenShift, AWS', [crd('security.openshift.io'), provider('aws:///zone/i-1')]],
  ['Another cloud', [provider('digitalocean://1')]],
]
const recognized = async () => {
  const facts = await readClusterFacts(dc1)
  return PLATFORMS.flatMap(({ name, matches }) => (matches(facts) ? name : [])).join(', ')
}

test('every platform is recognized by its objects', async (t) => {
  for (const { name } of PLATFORMS)
    assert.ok(
      MODELS.some(([names]) => names.split(', ').includes(name)),
      name,
    )
  for (const [names, objects, version] of MODELS)
    await t.test(names || 'none', async (each) => {
      await dc1.model(each, objects, version)
      await eventually(names, async () => (await recognized()) === names)
    })
})

test("every row's flags pass through a shell and Helm, and give a valid Service", async () => {
  const sets = PLATFORMS.flatMap(({ needs = [], loadBalancers = {} }) => [
    Object.assign({}, ...needs.map(({ values }) => values)),
    ...Object.values(loadBalancers),
  ])
  const dualStack = '--set meshGateway.service.additionalSpec.ipFamilyPolicy=PreferDualStack'
  for (const flags of new Set(sets.map(toHelmFlags))) {
    const words = execFileSync('sh', ['-c', `printf '%s\\n' ${flags} ${dualStack}`], { encoding: 'utf8' })
      .trim()
      .split('\n')
    const values = { global: { name: 'consul', defaults: '0.6' }, meshGateway: { enabled: true } }
    const objects = await render(values, [...words, '--namespace=default', '--api-versions=security.openshift.io/v1'])
    assert.doesNotMatch(JSON.stringify(objects.find(({ kind }) => kind === 'Notes')), /no effect/, flags)
    const service = objects.filter(({ kind, metadata }) => `${kind.toLowerCase()}/${metadata.name}` === GATEWAY)
    const create = [
      'create',
      '--namespace=default',
      '--dry-run=server',
      '--filename=-',
      '--output=jsonpath={.spec.ipFamilies}',
    ]
    assert.equal(await dc1.kubectl(create, listOf(service)), '["IPv4","IPv6"]')
  }
})

test('a socket load balancer is reported only while it acts in pods', async (t) => {
  for (const [name, objects, warnings] of [
    ['Cilium', [cilium({ 'kube-proxy-replacement': 'true' })], 1],
    ['Cilium', [cilium({ 'kube-proxy-replacement': 'true', 'bpf-lb-sock-hostns-only': 'true' })], 0],
    ['Calico', calico({ bpfEnabled: true }), 1],
    ['Calico', calico({ bpfEnabled: true, bpfConnectTimeLoadBalancing: 'Disabled' }), 0],
    ['Calico', calico({ bpfConnectTimeLoadBalancing: 'TCP' }), 0],
  ] as const)
    await t.test(name, async (each) => {
      await dc1.model(each, objects)
      assert.equal((await checkSocketBalancer(dc1)).length, warnings)
      assert.equal((await socketBalancerAdvice(dc1)).cause.startsWith(name), warnings > 0)
    })
})

test('what the user may not read is not known', async (t) => {
  await dc1.model(t, [provider('kind://docker/dc1/one'), cilium({ 'kube-proxy-replacement': 'true' })])
  dc1.impersonation = ['--as=developer']
  assert.equal(await recognized(), '')
  assert.match((await socketBalancerAdvice(dc1)).remedy, /Cilium.*Calico/)
})

test('preflight prints the values that the user has not set', async (t) => {
  await dc1.model(t, [cilium({ 'kube-proxy-replacement': 'true' })], 'v1.33.1+k3s1')
  const preflight = async (...set: string[]) =>
    JSON.stringify(
      await runPreflightChecks(
        { ...RELEASE, valuesFiles: [], set: ['global.tls.enabled=true', ...set] },
        { tools: dc1, clock: systemClock },
        false,
      ),
    )
  assert.match(await preflight(), /socketLB\.hostNamespaceOnly.*--set meshGateway\.service\.port=8443/)
  assert.doesNotMatch(await preflight('meshGateway.service.port=444'), /Traefik/)
})

test('missing flags are reported before anything is installed', async (t) => {
  await dc1.model(t, [], EKS)
  assert.match(
    await federate({}),
    /Nothing was installed:\ndc1: .*\n.*-allow-public-load-balancer[\s\S]*dc2: .*\n.*-allow-privileged/,
  )
  const output = await federate({ allowPublicLoadBalancer: false }, ['meshGateway.service.annotations=team: a'])
  assert.match(output, /Nothing was installed:\ndc1: platform: cannot request an internal load balancer/)
  assert.equal(await dc1.get(['namespace', 'consul']), undefined)
})

test('an outbound-only secondary on a cloud is not asked about its load balancer', async (t) => {
  await dc2.model(t, [], EKS)
  const output = await federate({ outboundOnly: true })
  assert.match(output, /Nothing was installed:\ndc2: .*\n.*-allow-privileged/)
  assert.doesNotMatch(output, /load.balancer/)
})

test('an unknown cloud gets a load balancer only if the user has allowed a public one', async (t) => {
  await dc1.model(t, [provider('other://one')])
  assert.match(await federate({}), /Nothing was installed:\ndc1: .*\n.*-allow-public-load-balancer/)
  assert.match(await federate({ allowPublicLoadBalancer: false }), /Nothing was installed:\ndc1: .*are not known/)
})

test('a pending load balancer gets a hint', async (t) => {
  await dc1.model(t, [], 'v1.33.1+k3s1')
  const output = await federate({ allowPrivileged: true })
  assert.match(output, /port=8443[\s\S]*Warning: dc1: .*pending\n.*no Events[\s\S]*Timed out.*\n.*\n.*-primary-set/)
  assert.equal(await dc1.gateway('.spec.ports[0].port'), '8443')
})

test('a new flag changes a pending load balancer, whose Events are shown', async (t) => {
  await dc1.model(t, [], EKS)
  const involvedObject = { kind: 'Service', namespace: 'consul', uid: await dc1.gateway('.metadata.uid') }
  const event = {
    apiVersion: 'v1',
    kind: 'Event',
    metadata: { name: 'one' },
    involvedObject,
    reason: 'Failed',
    message: 'no\nsubnet',
  }
  await dc1.kubectl(['create', '--filename=-'], listOf([event]))
  assert.match(await federate({ allowPrivileged: true, allowPublicLoadBalancer: false }), /event: Failed: no subnet/)
  assert.match(await dc1.gateway('.metadata.annotations'), /timeout":"3600".*-internal":"true"/)
  await federate({ allowPrivileged: true, allowPublicLoadBalancer: true })
  assert.match(await dc1.gateway('.metadata.annotations'), /timeout":"3600","[^"]*-scheme":"internet-facing"/)
})

test("a working gateway never changes, and the hint's flags repair the secondary", async (t) => {
  await dc1.model(t, [provider('aws:///zone/i-1')], 'v1.33.1+k3s1')
  const status = '--patch={"status":{"loadBalancer":{"ingress":[{"ip":"192.0.2.1"}]}}}'
  await dc1.kubectl(['patch', GATEWAY, '--subresource=status', status])
  const read = () => Promise.all(['.metadata.uid', '.metadata.annotations', '.spec', '.status'].map(dc1.gateway))
  const working = await read()
  const output = await federate({ allowPrivileged: true, allowPublicLoadBalancer: false })
  assert.match(
    output,
    /does not change the load balancer[\s\S]*dc2: platform: setting dns\.enableRedirection=true[\s\S]*Timed out/,
  )
  assert.ok(await dc2.get(['daemonset/consul-redirector', '--namespace=kube-system']))
  const set = [...(output.match(/(?<=-secondary-set )\S+/g) ?? []), 'dns.enableRedirection=false']
  assert.match(await federate({}, [], set), /^7\. [\s\S]*dc2: hint: [\s\S]*^Federated/m)
  assert.equal(await dc2.gateway('.spec.ports[0].nodePort'), '30043')
  assert.deepEqual(await read(), working)
})

test('kind federates without flags', async (t) => {
  await dc1.model(t, [provider('kind://docker/dc1/one')])
  await dc1.helm(['uninstall', 'consul', '--no-hooks'])
  assert.match(await federate({}), /dc1: platform: kind\n.*NodePort[\s\S]*^Federated/m)
  assert.equal(await dc1.gateway('.spec.type'), 'NodePort')
})
