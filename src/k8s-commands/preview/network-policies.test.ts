/**
 * Tests what `hanse k8s check` says about NetworkPolicies that block the connections that Hanse needs.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parse } from 'yaml'
import { INJECTED_METADATA_KEYS } from '#kubernetes'
import { labeledPod, PolicyCluster, releasePod } from '../testing/policy-cluster.ts'

const NAME_LABEL = 'kubernetes.io/metadata.name'

const linesOf = async (cluster: PolicyCluster) =>
  (await cluster.check()).map(({ level, what, text }) => `${level} ${what}: ${text}`).join('\n')

test("a policy that admits only the release's namespace is a problem for each blocked party", async () => {
  const cluster = new PolicyCluster()
  cluster.deny('consul', 'Ingress', [{ from: [{ podSelector: {} }] }])
  const lines = await linesOf(cluster)
  for (const blocked of [
    /to the servers from \w+ shop\/web, \w+ bank\/web \(TCP 8501, TCP 8502\)$/,
    /to the servers from cluster DNS \(UDP 8600, TCP 8600\)$/,
    /to the controller from the Kubernetes API server \(TCP 9443\)$/,
    /to the mesh gateways from other clusters' mesh gateways \(TCP 8443\)$/,
    /to the mesh gateways from \w+ shop\/web, .*\(TCP 8443\)$/,
  ])
    assert.match(lines, new RegExp(`^problem NetworkPolicy consul/deny: blocks connections ${blocked.source}`, 'm'))
  assert.equal(lines.split('\n').length, 5, lines)
})

test('in every namespace and direction, the printed policies remove the problems', async () => {
  const applicationPort = [{ ports: [{ port: 8080 }], from: [{ namespaceSelector: {} }] }]
  for (const [namespace, type, rules, expected] of [
    ['consul', 'Ingress', [], /the servers \(TCP 8300, TCP 8301, UDP 8301, TCP 8302, UDP 8302, TCP 2379, TCP 2380\)/],
    ['consul', 'Egress', [], /API server \(TCP 6443\).*other clusters' mesh gateways \(TCP 443\)/s],
    ['shop', 'Ingress', [], /from the mesh gateways \(TCP 20000\)/],
    ['shop', 'Ingress', applicationPort, /problem .* arrive on port 20000/],
    ['shop', 'Egress', [], /to the servers .* to the mesh gateways .* to cluster DNS/],
    ['kube-system', 'Ingress', [], /to cluster DNS from/],
    ['kube-system', 'Egress', [], /from cluster DNS to the servers/],
  ] as const) {
    const cluster = new PolicyCluster()
    cluster.deny(namespace, type, rules)
    assert.match(await linesOf(cluster), expected)
    for (const { level, manifest = '' } of await cluster.check()) {
      assert.equal(level, 'problem')
      cluster.policies.push(parse(manifest))
    }
    assert.equal(await linesOf(cluster), '')
  }
})

test('an address range admits the pods in it, and the API server only if it has its address', async () => {
  const withRange = (ipBlock: object) => {
    const cluster = new PolicyCluster()
    cluster.deny('consul', 'Egress', [{ to: [{ ipBlock }] }])
    return linesOf(cluster)
  }
  assert.match(
    await withRange({ cidr: '10.0.0.0/8' }),
    /^warning .* from the controller to the Kubernetes API server \(TCP 6443\), unless .* Service's address$/,
  )
  assert.equal(await withRange({ cidr: '0.0.0.0/0' }), '')
  const lines = await withRange({ cidr: '0.0.0.0/0', except: ['10.0.0.0/8'] })
  assert.match(lines, /from the controller to the servers/)
  assert.doesNotMatch(lines, /API server|other clusters/)
})

test('what may work is no problem: the host network, the own node, proxies, a DNS cache, a lone datacenter', async () => {
  const cluster = new PolicyCluster()
  cluster.deny('consul', 'Ingress', [{ from: [{ namespaceSelector: {} }] }])
  assert.match(await linesOf(cluster), /^warning .* API server .*, unless .*\nwarning .* other clusters.*, unless .*$/)
  cluster.apiServer.addresses = ['192.0.2.10']
  const onHost = releasePod('mesh-gateway', 0, { hostNetwork: true })
  cluster.selected['app=consul,release=consul'] = [releasePod('server'), releasePod('controller'), onHost]
  cluster.selected['k8s-app in (kube-dns,node-local-dns)'] = ['kube-dns', 'node-local-dns'].map((name) =>
    labeledPod(`kube-system/${name}`, { 'k8s-app': name }),
  )
  cluster.deny('kube-system', 'Ingress')
  assert.equal(await linesOf(cluster), '')

  const alone = new PolicyCluster()
  alone.api = async () => ({})
  alone.deny('shop', 'Ingress')
  assert.match(await linesOf(alone), /^warning .*once there are other datacenters$/)
})

test('what the user may not list is not taken for blocked', async () => {
  const cluster = new PolicyCluster()
  cluster.deny('shop', 'Egress', [{ to: [{ namespaceSelector: { matchLabels: { team: 'platform' } } }] }])
  assert.match(await linesOf(cluster), /^problem/)
  cluster.failures['namespaces'] = 'Error from server (Forbidden)'
  assert.equal(await linesOf(cluster), '')
  cluster.failures['networkpolicies.networking.k8s.io'] = 'Error from server (Forbidden)'
  assert.match(await linesOf(cluster), /^(?:warning not checked: could not list .*\n?)+$/)
})

test('a policy is named even while no server responds', async () => {
  const cluster = new PolicyCluster()
  cluster.api = () => Promise.reject(new Error('no leader'))
  cluster.selected['app=consul,component=server,release=consul'] = []
  cluster.deny('consul', 'Ingress')
  assert.match(await linesOf(cluster), /^problem NetworkPolicy consul\/deny: .*TCP 2380/m)
})

/** Applies the printed policies, and returns what the check says afterwards. */
async function afterApplying(cluster: PolicyCluster) {
  for (const { manifest = '' } of await cluster.check()) cluster.policies.push(parse(manifest))
  return linesOf(cluster)
}

test("a network plugin's own policies may allow what a NetworkPolicy does not", async () => {
  for (const [resource, namespace, level] of [
    ['ciliumnetworkpolicies.cilium.io', 'consul', 'warning'],
    ['ciliumnetworkpolicies.cilium.io', 'shop', 'problem'],
    ['globalnetworkpolicies.crd.projectcalico.org', undefined, 'warning'],
  ] as const) {
    const cluster = new PolicyCluster()
    cluster.deny('consul', 'Egress', [{ to: [{ namespaceSelector: {} }] }])
    cluster.objects[resource] = [{ metadata: { name: 'allow', ...(namespace && { namespace }) } }]
    const lines = await linesOf(cluster)
    assert.match(lines, new RegExp(`^(?:${level} .*\\n?)+$`))
    assert.equal(lines.includes(`unless one of the ${resource} allows`), level === 'warning')
  }
})

test('a member that dials through a proxy needs the port of the proxy, and not that of the gateways', async () => {
  const linesWith = (variable: object, port: number) => {
    const cluster = new PolicyCluster()
    Object.assign(cluster.settings, { invitation: { secretName: 'invitation' } })
    const containers = [{ name: 'tunnel', env: [{ name: 'HTTPS_PROXY', ...variable }] }]
    cluster.selected['app=consul,release=consul'] = [releasePod('mesh-gateway', 0, { containers })]
    const toProxy = { to: [{ namespaceSelector: { matchLabels: { [NAME_LABEL]: 'bank' } } }], ports: [{ port }] }
    cluster.deny('consul', 'Egress', [toProxy, { to: [{ namespaceSelector: {} }], ports: [{ protocol: 'UDP' }] }])
    return linesOf(cluster).then((lines) => /other clusters.*/.exec(lines)?.[0])
  }
  assert.equal(await linesWith({ value: 'http://proxy.bank:3128' }, 3128), undefined)
  assert.equal(await linesWith({ valueFrom: { secretKeyRef: { name: 'proxy', key: 'url' } } }, 3128), undefined)
  assert.match((await linesWith({ value: 'http://proxy.bank:3128' }, 443)) ?? '', /TCP 3128/)
})

test('a pod needs a rule for DNS if the nodes have a DNS cache', async () => {
  const cluster = new PolicyCluster()
  cluster.selected['k8s-app in (kube-dns,node-local-dns)'] = [
    labeledPod('kube-system/cache', { 'k8s-app': 'node-local-dns' }, { hostNetwork: true }),
  ]
  cluster.deny('shop', 'Egress')
  assert.match(await linesOf(cluster), /^warning .* to the node's DNS cache \(UDP 53, TCP 53\), unless/m)
  assert.equal(await afterApplying(cluster), '')
})

test('a gateway in the host network of another node needs a rule', async () => {
  const cluster = new PolicyCluster()
  const gateway = releasePod('mesh-gateway', 0, { hostNetwork: true })
  const status = { ...gateway.status, podIP: '192.0.2.11', hostIP: '192.0.2.11' }
  cluster.selected['app=consul,release=consul'] = [{ ...gateway, status }]
  cluster.deny('shop', 'Ingress')
  assert.match(await linesOf(cluster), /^problem .* from the mesh gateways \(TCP 20000\)$/)
  assert.deepEqual(parse((await cluster.check())[0]?.manifest ?? '').spec.ingress, [
    { ports: [{ protocol: 'TCP', port: 20_000 }] },
  ])
  assert.equal(await afterApplying(cluster), '')
})

test('a printed policy opens nothing for pods without a sidecar, and its hint says which rules are wide', async () => {
  const cluster = new PolicyCluster()
  cluster.deny('shop', 'Egress')
  const [ofSidecars] = await cluster.check()
  assert.deepEqual(parse(ofSidecars?.manifest ?? '').spec.podSelector, {
    matchLabels: { [INJECTED_METADATA_KEYS.status]: 'injected' },
  })
  assert.doesNotMatch(ofSidecars?.hint ?? '', /every/)
  cluster.deny('consul', 'Egress')
  const hint = async () => (await cluster.check()).find(({ text }) => text.includes('API server'))?.hint ?? ''
  assert.match(await hint(), /every address, so narrow/)
  cluster.objects['endpointslices'] = []
  assert.match(await hint(), /every address and port, so narrow/)
})
