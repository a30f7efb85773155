/**
 * Tests changes to the CoreDNS configuration, which all pods of a cluster depend on.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { kubernetesError } from '#kubernetes'
import {
  addServerBlock,
  clusterDnsObstacle,
  configureDomainForwarding,
  diagnoseDnsForwarding,
  dnsOutageNotes,
  isDomainForwardingConfigured,
  removeClusterSetDnsForwarding,
  removeDomainForwarding,
  removeServerBlock,
} from './cluster-dns.ts'
import { nodeLocalDnsManualSteps } from './node-local-dns.ts'

const COREFILE = `.:53 {
    errors
    kubernetes cluster.local in-addr.arpa {
        pods insecure
    }
    forward . /etc/resolv.conf
}
`
const HERE = { domain: 'consul', address: '10.0.0.9' }

test('addServerBlock() appends a block once, and replaces it when the address changes', () => {
  const once = addServerBlock(COREFILE, HERE)
  assert.ok(once.startsWith(COREFILE))
  assert.match(once, /^consul:53 \{$[\s\S]*forward \. 10\.0\.0\.9$/m)
  assert.equal(addServerBlock(once, HERE), once)
  const moved = addServerBlock(once, { ...HERE, address: '10.0.0.10' })
  assert.equal(moved, once.replace('10.0.0.9', '10.0.0.10'))
  assert.equal(removeServerBlock(moved, 'consul'), COREFILE)
})

test('addServerBlock() keeps the blocks of other domains and datacenters', () => {
  const both = addServerBlock(addServerBlock(COREFILE, { domain: 'dc1.example', address: '10.0.0.1' }), HERE)
  assert.match(both, /forward \. 10\.0\.0\.1$/m)
  assert.match(removeServerBlock(both, 'consul'), /forward \. 10\.0\.0\.1$/m)
})

test('addServerBlock() rejects a Corefile that already has an unmanaged block for the domain', () => {
  for (const line of [
    'consul {',
    'consul:53 {',
    'example.org consul.:53 {',
    'dns://consul, other {',
    '  consul {',
    'CONSUL:53 {',
    '"consul" {',
    'consul,\n  other {',
    'consul:{$PORT} {',
  ]) {
    const corefile = `${COREFILE}${line}\n    forward . 10.0.0.3\n}\n`
    assert.throws(() => addServerBlock(corefile, HERE), { code: 'DNS_TAKEN' }, line)
  }
  assert.doesNotThrow(() => addServerBlock(`${COREFILE}my.consul {\n    forward . 10.0.0.3\n}\n`, HERE))
})

const FOREIGN = 'consul:53 {\n    forward . 10.0.0.8\n}\n'
const MANAGED = `${COREFILE}import /etc/coredns/custom/*.server\n`
/** The block that the first release wrote. */
const EARLIER = addServerBlock('', HERE).replace(' verify', '')

type Data = Record<string, string>

/** Fakes the ConfigMaps of kube-system, and a kubectl that applies merge patches to them. */
function cluster(maps: Record<string, Data>, coreDnsPod?: object) {
  const annotations: Record<string, Data> = {}
  const merged = (into: Data = {}, patch: Record<string, string | null> = {}): Data =>
    Object.fromEntries(
      Object.entries({ ...into, ...patch }).flatMap(([key, text]) => (text === null ? [] : [[key, text]])),
    )
  return {
    maps,
    get: async <T>([kind, name = '']: readonly string[]) => {
      if (kind === 'deployment') return (coreDnsPod && { spec: { template: { spec: coreDnsPod } } }) as T | undefined
      if (kind === 'service') return (name === 'kube-dns' ? { spec: { clusterIP: '10.96.0.10' } } : undefined) as T
      return (maps[name] && { metadata: { annotations: annotations[name] }, data: maps[name] }) as T | undefined
    },
    kubectl: async ([verb, , name = '', ...rest]: readonly string[]) => {
      const { metadata, data } = verb === 'patch' ? JSON.parse(rest.at(-1) ?? '') : { metadata: {}, data: {} }
      maps[name] = merged(maps[name], data)
      annotations[name] = merged(annotations[name], metadata.annotations)
      return ''
    },
  }
}

test('the block listens on the same address and port as the root zone', () => {
  const corefile = addServerBlock('.:1053 {\n    bind 10.0.0.1 # the node\n}\n', HERE)
  assert.match(corefile, /^consul:1053 \{\n.*\n {4}bind 10\.0\.0\.1\n/m)
})

test('nothing is written if the domain has another owner, or if the result would not load', async () => {
  const mounts = { containers: [], volumes: [{ configMap: { name: 'extra' } }] }
  const cases: readonly (readonly [string, Record<string, Data>, string?])[] = [
    ['DNS_TAKEN', { coredns: { Corefile: MANAGED }, 'coredns-custom': { 'mine.server': FOREIGN } }],
    ['DNS_TAKEN', { coredns: { Corefile: MANAGED + FOREIGN } }],
    ['DNS_TAKEN', { coredns: { Corefile: `${COREFILE}import *.conf\n`, 'mine.conf': FOREIGN } }],
    ['DNS_TAKEN', { coredns: { Corefile: `${COREFILE}import /extra/*\n` }, extra: { mine: FOREIGN } }],
    ['DNS_TAKEN', { 'kube-dns': { stubDomains: '{"consul":["10.0.0.8"]}' } }],
    ['DNS_TAKEN', { coredns: { Corefile: COREFILE } }, 'cluster.local'],
    ['DNS_UNSAFE', { coredns: { Corefile: COREFILE } }, 'consul {'],
    ['DNS_UNSAFE', { coredns: { Corefile: '.:53\nerrors\n' } }],
    ['DNS_UNSAFE', { 'kube-dns': { stubDomains: '[' } }],
  ]
  for (const [code, maps, domain = 'consul'] of cases) {
    const tools = cluster(structuredClone(maps), mounts)
    await assert.rejects(configureDomainForwarding({ ...HERE, domain }, tools), { code }, JSON.stringify(maps))
    assert.equal(await removeDomainForwarding(domain, tools, HERE.address), false)
    assert.deepEqual(tools.maps, maps)
  }
})

test('with each of the three DNS setups, the domain is written once, follows the Service, and is removed cleanly', async () => {
  const ways: readonly Record<string, Data>[] = [
    { coredns: { Corefile: COREFILE } },
    { coredns: { Corefile: MANAGED }, 'coredns-custom': { 'mine.server': 'example.org {\n}\n', unused: FOREIGN } },
    { 'kube-dns': { stubDomains: '{"example.org":["10.0.0.8"]}' } },
  ]
  for (const maps of ways) {
    const tools = cluster(structuredClone(maps))
    assert.deepEqual(
      [await configureDomainForwarding(HERE, tools), await configureDomainForwarding(HERE, tools)],
      [true, false],
    )
    const moved = { ...HERE, address: '10.0.0.10' }
    assert.equal(await isDomainForwardingConfigured(moved, tools), false)
    await configureDomainForwarding(moved, tools)
    assert.equal(await isDomainForwardingConfigured(moved, tools), true)
    assert.equal(await removeDomainForwarding('consul', tools), true)
    assert.deepEqual(tools.maps, maps)
  }
})

test('access to the ConfigMap coredns is enough, unless the Corefile imports coredns-custom', async () => {
  const restricted = (Corefile: string) => {
    const tools = cluster({ coredns: { Corefile } }, { containers: [], volumes: [{ configMap: { name: 'extra' } }] })
    const get = <T>(args: readonly string[]) =>
      args[1] === 'coredns' ? tools.get<T>(args) : Promise.reject(new Error('Forbidden'))
    return { ...tools, get }
  }
  const tools = restricted(COREFILE)
  assert.equal(await configureDomainForwarding(HERE, tools), true)
  assert.equal(await removeDomainForwarding('consul', tools), true)
  assert.deepEqual(tools.maps, { coredns: { Corefile: COREFILE } })
  await assert.rejects(configureDomainForwarding(HERE, restricted(MANAGED)), /Forbidden/)
  await assert.rejects(removeDomainForwarding('consul', restricted(MANAGED)), /Forbidden/)
})

test('the block of an earlier release is reported, updated and removed', async () => {
  const plain = cluster({ coredns: { Corefile: COREFILE + EARLIER } })
  assert.match((await diagnoseDnsForwarding(HERE, plain))?.text ?? '', /outdated/)
  await configureDomainForwarding(HERE, plain)
  assert.equal(plain.maps['coredns']?.['Corefile'], addServerBlock(COREFILE, HERE))
  // The import was added later. Two blocks for the zone would stop CoreDNS.
  const managed = cluster({ coredns: { Corefile: MANAGED + EARLIER } })
  await configureDomainForwarding(HERE, managed)
  assert.deepEqual(managed.maps, {
    coredns: { Corefile: MANAGED },
    'coredns-custom': { 'hanse-consul.server': addServerBlock('', HERE) },
  })
  const kubeDns = cluster({ 'kube-dns': { stubDomains: '{"consul":["10.0.0.9"]}' } })
  assert.equal(await removeDomainForwarding('consul', kubeDns, HERE.address), true)
})

test("a user's block between the markers is kept, and one after them does not make the block outdated", () => {
  const mine = 'example.org {\n}\n'
  assert.equal(removeServerBlock(EARLIER.replace('# hanse: end', `${mine}# hanse: end`), 'consul'), mine)
  const followed = addServerBlock(COREFILE, HERE) + mine
  assert.equal(addServerBlock(followed, HERE), followed)
})

const ofVersion = (version: string) => ({ containers: [{ image: `registry:5000/coredns:${version}` }] })

test('CoreDNS gets only the options that its version accepts, and keeps them if the version is unknown', async () => {
  for (const [version, options] of [
    ['v1.8.7-eksbuild.1', undefined],
    ['latest', 'verify'],
    ['v1.9.3', 'verify'],
    ['v1.10.0', 'verify,servfail,max_concurrent'],
    ['1.12.1', 'verify,servfail,max_concurrent'],
  ] as const) {
    const tools = cluster({ coredns: { Corefile: COREFILE } }, ofVersion(version))
    await configureDomainForwarding(HERE, tools)
    assert.equal(tools.maps['coredns']?.['Corefile']?.match(/verify|servfail|max_concurrent/g)?.join(), options)
    if (options) assert.equal(await configureDomainForwarding(HERE, cluster(tools.maps)), false)
    assert.equal((await dnsOutageNotes(HERE, tools)).length, options?.includes('servfail') ? 0 : 1)
    await removeDomainForwarding('consul', tools)
    assert.deepEqual(tools.maps, { coredns: { Corefile: COREFILE } })
  }
})

test('during an upgrade of CoreDNS, the old pods can load the rule too', async () => {
  const deployment = { spec: { template: { spec: ofVersion('1.12.2') } }, status: { replicas: 2, updatedReplicas: 1 } }
  for (const [pod, options] of [
    [{ spec: ofVersion('1.8.7') }, undefined],
    [{ spec: ofVersion('1.8.7'), status: { phase: 'Failed' } }, 'verify,servfail'],
    [{ spec: ofVersion('1.11.3') }, 'verify,servfail'],
    [{ spec: { ...ofVersion('1.11.3'), hostNetwork: true } }, 'verify'],
    [{ spec: ofVersion('latest') }, 'verify'],
    ['forbidden', 'verify'],
  ] as const) {
    const tools = cluster({ coredns: { Corefile: COREFILE } })
    const get = async <T>(args: readonly string[]) => {
      if (args[0] === 'deployment') return deployment as T
      if (args[0] !== 'pods') return tools.get<T>(args)
      if (pod === 'forbidden') throw new Error('Forbidden')
      return { items: [pod] } as T
    }
    await configureDomainForwarding(HERE, { ...tools, get })
    assert.equal(tools.maps['coredns']?.['Corefile']?.match(/verify|servfail/g)?.join(), options, JSON.stringify(pod))
  }
})

test('an outdated block for clusterset.local is removed, unless it belongs to another release', async () => {
  const forwarded = { ...HERE, domain: 'clusterset.local' }
  const tools = cluster({ coredns: { Corefile: addServerBlock(COREFILE, forwarded) } }, ofVersion('1.12.2'))
  assert.match((await diagnoseDnsForwarding(forwarded, tools))?.text ?? '', /CoreDNS is outdated/)
  assert.deepEqual(await removeClusterSetDnsForwarding('10.0.0.1', tools), [])
  await removeClusterSetDnsForwarding(HERE.address, tools)
  assert.deepEqual(tools.maps, { coredns: { Corefile: COREFILE } })
})

test('a NodeLocal DNSCache that bypasses the forwarding and has no bind address is reported', async () => {
  const block = (zone: string, to: string) => `${zone}:53 {\n    forward . ${to} {\n        force_tcp\n    }\n}\n`
  const cache = (more: string) => ({ Corefile: block('cluster.local', '10.0.0.10') + more })
  const usual = block('.', '__PILLAR__UPSTREAM__SERVERS__')
  const bypassed = cluster({ coredns: { Corefile: COREFILE }, 'node-local-dns': cache(usual) })
  await assert.rejects(configureDomainForwarding(HERE, bypassed), { code: 'DNS_NODE_LOCAL' })
  assert.match((await diagnoseDnsForwarding(HERE, bypassed))?.text ?? '', /NodeLocal DNSCache/)
  for (const more of [
    usual + block('consul', HERE.address),
    usual + block('consul', '192.0.2.1:8600'),
    usual.replace('    forward', '    forward consul 192.0.2.1\n    forward'),
    block('.', '10.0.0.10'),
    block('.', 'dns://10.0.0.10:53'),
    block('.', '10.96.0.10'),
  ]) {
    bypassed.maps['node-local-dns'] = cache(more)
    assert.equal(await isDomainForwardingConfigured(HERE, bypassed), true, more)
  }
  bypassed.maps['node-local-dns'] = cache(block('.', '10.96.0.10 192.0.2.53'))
  assert.equal(await isDomainForwardingConfigured(HERE, bypassed), false)
  assert.equal(await configureDomainForwarding(HERE, cluster({ 'kube-dns': {}, 'node-local-dns': cache(usual) })), true)
})

const CACHE = `cluster.local:53 {
    reload
    bind __PILLAR__LOCAL__DNS__ __PILLAR__DNS__SERVER__
    forward . __PILLAR__CLUSTER__DNS__
}
.:53 {
    bind __PILLAR__LOCAL__DNS__ __PILLAR__DNS__SERVER__
    forward . __PILLAR__UPSTREAM__SERVERS__
}
`

test('NodeLocal DNSCache gets a block on its own addresses, which queries cluster DNS and is removed cleanly', async () => {
  const maps = { coredns: { Corefile: COREFILE }, 'node-local-dns': { Corefile: CACHE } }
  const tools = cluster(structuredClone(maps))
  const cached = () => tools.maps['node-local-dns']?.['Corefile'] ?? ''
  assert.deepEqual(
    [await configureDomainForwarding(HERE, tools), await configureDomainForwarding(HERE, tools)],
    [true, false],
  )
  assert.match(cached(), /^consul:53 \{\n.*\n {4}bind __PILLAR__LOCAL__DNS__ __PILLAR__DNS__SERVER__\n/m)
  tools.maps['node-local-dns'] = { Corefile: addServerBlock(CACHE, HERE) }
  assert.match((await diagnoseDnsForwarding(HERE, tools))?.text ?? '', /NodeLocal DNSCache is outdated/)
  await configureDomainForwarding(HERE, tools)
  assert.match(cached(), /^consul:53 \{[^}]*forward \. __PILLAR__CLUSTER__DNS__ \{\s+force_tcp$/m)
  assert.deepEqual(nodeLocalDnsManualSteps('cache', cached(), {}, HERE), [])
  const managed = { 'addonmanager.kubernetes.io/mode': 'Reconcile' }
  assert.match(nodeLocalDnsManualSteps('cache', cached(), managed, HERE).join(), /an add-on manager, .* copy the block/)
  assert.match(
    nodeLocalDnsManualSteps('cache', cached().replace('reload', ''), {}, HERE).join(),
    /restart its DaemonSet/,
  )
  assert.equal(await removeDomainForwarding('consul', tools), true)
  assert.deepEqual(tools.maps, maps)

  await configureDomainForwarding(HERE, tools)
  tools.maps['node-local-dns'] = { Corefile: CACHE }
  assert.match((await diagnoseDnsForwarding(HERE, tools))?.hint ?? '', /^hanse k8s dns; if an add-on manager reverts/)
})

test('stored blocks with another rule are reported as outdated, and replaced', async () => {
  const block = (lines: string) =>
    `# hanse: names of "consul"\nconsul:53 {\n    errors\n    ${lines}\n    forward . 10.0.0.9\n}\n# hanse: end of "consul"\n`
  const maps = {
    coredns: { Corefile: COREFILE + block('cache 10 {\n        serve_stale 24h verify\n    }') },
    'node-local-dns': { Corefile: CACHE + block('bind __PILLAR__LOCAL__DNS__ __PILLAR__DNS__SERVER__\n    cache 10') },
  }
  const tools = cluster(maps, ofVersion('1.12.2'))
  assert.match((await diagnoseDnsForwarding(HERE, tools))?.text ?? '', /in CoreDNS is outdated/)
  assert.equal(await configureDomainForwarding(HERE, tools), true)
  assert.equal(await diagnoseDnsForwarding(HERE, tools), undefined)
})

test('NodeLocal DNSCache is not edited if it might then load the zone twice', async () => {
  const cases: readonly Record<string, Data>[] = [
    { 'node-local-dns': { Corefile: `${CACHE}import /etc/extra/*\n` } },
    { 'node-local-dns': { Corefile: CACHE }, 'kube-dns': { stubDomains: '{"Consul.":["10.0.0.8"]}' } },
  ]
  for (const maps of cases) {
    const tools = cluster({ coredns: { Corefile: COREFILE }, ...structuredClone(maps) })
    await assert.rejects(configureDomainForwarding(HERE, tools), { code: 'DNS_NODE_LOCAL' })
    assert.deepEqual(tools.maps['node-local-dns'], maps['node-local-dns'])
  }
})

test('cluster DNS that cannot be edited is an obstacle, and the errors name dns.enableRedirection', async () => {
  const failing = (reason: string) => ({
    ...cluster({ 'kube-dns': {} }),
    kubectl: () => Promise.reject(kubernetesError('TOOL_FAILED', { program: 'kubectl', command: 'patch', reason })),
  })
  for (const tools of [cluster({ 'rke2-coredns-rke2-coredns': { Corefile: COREFILE } }), failing('is forbidden')]) {
    assert.ok(await clusterDnsObstacle(tools))
    await assert.rejects(configureDomainForwarding(HERE, tools), { hint: /dns\.enableRedirection=true/ })
  }
  assert.equal(await clusterDnsObstacle(failing('connection refused')), undefined)
})

test('clusterDnsObstacle() sends only dry runs', async () => {
  for (const Corefile of [COREFILE, MANAGED]) {
    const dryRuns: boolean[] = []
    const kubectl = async (words: readonly string[]) => String(dryRuns.push(words.includes('--dry-run=server')))
    assert.equal(await clusterDnsObstacle({ ...cluster({ coredns: { Corefile } }), kubectl }), undefined)
    assert.deepEqual(dryRuns, [true])
  }
})
