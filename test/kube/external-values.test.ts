/**
 * Tests the chart's values for external servers and catalog sync. Needs Helm, but no cluster.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ControllerSettings, createReleaseReviewer } from '#kubernetes'
import { withClusterName } from '#mesh'
import { merged } from './installation.ts'
import { type Rendered, render, renderUpgrade } from './rendering.ts'

interface Manifest extends Rendered {
  readonly metadata: { readonly name: string; readonly annotations?: Readonly<Record<string, string>> }
}

const ON = { enabled: true }
const OWN = { global: { name: 'consul', defaults: '0.6', networkPolicy: ON } }
const VALUES = merged(OWN, {
  global: {
    tls: { caCert: { secretName: 'ca' } },
    acls: { bootstrapToken: { secretName: 'token' } },
    metrics: { serviceMonitor: ON },
    logJSON: true,
  },
  server: { enabled: false },
  externalServers: {
    enabled: true,
    clusterName: 'east',
    hosts: ['servers.example'],
    httpsPort: 443,
    grpcPort: 8503,
    k8sAuthMethodHost: 'https://kubernetes.example',
  },
  meshGateway: ON,
  ingressGateways: ON,
  terminatingGateways: ON,
  connectInject: { apiGateway: ON },
})

const renderWith = (change: object) => render(merged(VALUES, { ...change }))
const ofKind = (objects: readonly Rendered[], wanted: string) => objects.filter(({ kind }) => kind === wanted)
const jsonOf = (objects: readonly Rendered[], kind: string, name: string) =>
  JSON.stringify(ofKind(objects, kind).find(({ metadata }) => metadata.name.startsWith(`consul-${name}`)) ?? null)
const dataOf = (objects: readonly Rendered[], key: string) => objects.find(({ data }) => data?.[key])?.data?.[key] ?? ''
const settingsOf = (objects: readonly Rendered[]) =>
  ControllerSettings.fromJson(
    { ...JSON.parse(dataOf(objects, 'controller.json')), ...JSON.parse(dataOf(objects, 'further.json')) },
    '',
    { unknownKeys: 'skip' },
  )

const installed = await render(VALUES)
const exposing = await render({
  ...OWN,
  server: { exposeService: { ...ON, type: 'NodePort', nodePort: { grpc: 30014 } } },
})

test('a Service without a selector replaces all objects of the servers', () => {
  const left = installed.filter(({ metadata }) => /^consul-(server|ui)/.test(metadata.name))
  assert.deepEqual(
    left.map(({ kind }) => kind),
    ['Service'],
  )
  assert.deepEqual(JSON.parse(jsonOf(left, 'Service', 'server')).spec, {
    clusterIP: 'None',
    ports: [
      { name: 'https', port: 443 },
      { name: 'grpc', port: 8503 },
    ],
  })
  assert.equal(dataOf(installed, 'ignored-values'), '')
})

test("every pod gets the servers' ports and TLS name, and the cluster's auth method", () => {
  const method = withClusterName('consul-k8s-component-auth-method', 'east')
  const gateways = ['mesh', 'ingress', 'terminating'].map((kind) => jsonOf(installed, 'Deployment', `${kind}-gateway`))
  for (const gateway of [...gateways, JSON.stringify(settingsOf(installed).apiGateways.manifests)]) {
    assert.match(gateway, /svc:443".*svc:8503","-tls-server-name=server\.dc1\.consul","-cluster=east"/)
    assert.ok(gateway.includes(`"-method=${method}"`))
  }
  const proxy = jsonOf(installed, 'Deployment', 'dns-proxy')
  for (const pod of [proxy, jsonOf(installed, 'Deployment', 'controller')]) {
    assert.match(pod, /"secretName":"ca".*svc:443".*CONSUL_CACERT.*"server\.dc1\.consul"/)
  }
  assert.match(proxy, new RegExp(`"hasDNS":"true".*"${method}".*-grpc-port=8503.*-log-json`))
  assert.match(jsonOf(installed, 'NetworkPolicy', 'dns-proxy'), /8600,"protocol":"UDP"/)
})

test('an exposed Service and its NetworkPolicy admit the proxies of other clusters', () => {
  assert.match(jsonOf(exposing, 'Service', 'expose-servers'), /"port":8502,"nodePort":30014/)
  assert.ok(jsonOf(exposing, 'NetworkPolicy', 'server').includes('{"ports":[{"port":8502}]}'))
})

test('hosts alone join servers without TLS and ACLs, and the hook may then read no Secret', async () => {
  const objects = await render({
    global: { defaults: '0.6', name: 'consul', enabled: false },
    controller: { enabled: false },
    externalServers: { hosts: ['exec=echo 192.0.2.1 2001:db8::1'] },
  })
  const { cluster, tls, acls, servers, externalServers } = settingsOf(objects)
  assert.deepEqual([cluster, tls.enabled, acls.manage, servers.port], ['consul', false, false, 8500])
  assert.deepEqual([externalServers.hosts, externalServers.dnsProxy], [['192.0.2.1', '2001:db8::1'], false])
  assert.match(dataOf(objects, 'text'), /WARNING: connections to the servers are not encrypted/)
  const [hook] = JSON.parse(jsonOf(objects, 'Job', 'cleanup')).spec.template.spec.containers
  assert.ok(hook.args.includes('-detach'))
  assert.deepEqual(JSON.parse(hook.env[0].value).externalServers.hosts, externalServers.hosts)
  assert.doesNotMatch(jsonOf(objects, 'Role', 'cleanup'), /secrets|null/)
})

test('the values of disabled servers are reported, and change no pod', async () => {
  const objects = await renderWith({
    global: {
      enabled: false,
      gossipEncryption: { secretName: 'gossip', secretKey: 'key' },
      tls: { enableAutoEncrypt: true },
      federation: { ...ON, primaryDatacenter: 'dc0' },
    },
    server: { replicas: 2, bootstrapExpect: 1, snapshotAgent: ON, exposeService: ON },
    ui: ON,
    dns: { proxy: ON },
  })
  for (const kind of ['Deployment', 'Service']) assert.deepEqual(ofKind(objects, kind), ofKind(installed, kind))
  assert.match(dataOf(objects, 'ignored-values'), /gossipEncryption.*server\.replicas: .*ui\.enabled: /s)
})

test('with system roots, pods verify the first host and need no CA', async () => {
  const objects = await renderWith({ externalServers: { useSystemRoots: true }, meshGateway: { proxy: 'BuiltIn' } })
  assert.doesNotMatch(JSON.stringify(ofKind(objects, 'Deployment')), /ca-cert|CONSUL_CACERT|HANSE_CA_PEM/)
  assert.match(jsonOf(objects, 'Deployment', 'mesh-gateway'), /CONSUL_TLS_SERVER_NAME","value":"servers\.example"/)
})

test('client agents without the CA of the RPC port are a warning', async () => {
  const global = { tls: { caCert: { secretName: null } } }
  const objects = await renderWith({ global, externalServers: { useSystemRoots: true }, client: ON })
  assert.doesNotMatch(dataOf(objects, 'objects'), /consul-client/)
  assert.match(dataOf(objects, 'ignored-values'), /^client\.enabled: .*requires global\.tls\.caCert/)
})

test('external servers never get a token in plaintext by default', async () => {
  const externalServers = { ...ON, hosts: ['servers.example'], k8sAuthMethodHost: 'https://kubernetes.example' }
  const external = (global: object) => render({ global, server: { enabled: false }, externalServers })
  const acls = { bootstrapToken: { secretName: 'token' } }
  const plain = settingsOf(await external({}))
  assert.deepEqual([plain.tls.enabled, plain.acls.manage], [false, false])
  const secured = settingsOf(await external({ acls, tls: { caCert: { secretName: 'ca' } } }))
  assert.deepEqual([secured.tls.enabled, secured.acls.manage], [true, true])
  await assert.rejects(external({ acls }), /require global.tls.caCert.secretName/)
  assert.equal(settingsOf(await external({ acls, tls: { enabled: false } })).tls.enabled, false)
})

test('values that cannot work are rejected together, without quoting a host', async () => {
  await assert.rejects(
    render({ global: { defaults: '0.6', acls: { manageSystemACLs: true } }, externalServers: ON }),
    /mutually exclusive.*\n.*hosts is empty.*\n.*caCert.*\n.*bootstrapToken.*\n.*k8sAuthMethodHost/,
  )
  const wrong = {
    global: { federation: { invitation: { secretName: 'invitation' }, createFederationSecret: true } },
    server: { backup: { persistentVolumeClaim: 'backups' } },
    meshGateway: { acceptTunnels: true },
    externalServers: {
      hosts: ['exec=find hunter2', 'hunter2:8501'],
      clusterName: 'a_b',
      grpcPort: 443,
      useSystemRoots: true,
    },
  }
  await assert.rejects(renderWith(wrong), ({ message }: Error) => {
    assert.match(message, /\[0\] runs a command.*\[1\] must be.*clusterName.*both 443.*tlsServerName/s)
    assert.equal(message.match(/is not supported with external servers/g)?.length, 4)
    return !message.includes('hunter2')
  })
})

test('Helm and the webhook reject another cluster name, and a switch of servers in both directions', async () => {
  const upgrade = (from: readonly Rendered[], values: object) =>
    renderUpgrade(values, ofKind(from, 'StatefulSet'), ofKind(from, 'ConfigMap'))
  const verdict = async (from: readonly Manifest[], to: readonly Rendered[]) => {
    const rules = from.flatMap(({ metadata }) => JSON.parse(metadata.annotations?.['guard.hanse/rules'] ?? '[]'))
    return (await createReleaseReviewer('guard', async () => rules)({ object: ofKind(to, 'Service')[0] ?? null })) ?? ''
  }
  const renamed = merged(VALUES, { externalServers: { clusterName: 'west' } })
  await assert.rejects(upgrade(installed, renamed), /clusterName from "east" to "west"/)
  assert.match(await verdict(installed, await render(renamed)), /clusterName from "east" to "west"/)
  await assert.rejects(upgrade(installed, merged(VALUES, { global: { name: 'shore' } })), /cannot change global\.name/)
  await assert.rejects(upgrade(installed, OWN), /cannot switch from external servers/)
  assert.match(await verdict(installed, exposing), /cannot switch from external servers/)
  await assert.rejects(upgrade(exposing, VALUES), /cannot switch from the release's own servers/)
  assert.match(await verdict(exposing, installed), /server\.replicas from 3 to 0/)
  const moved = await upgrade(installed, merged(VALUES, { externalServers: { hosts: ['192.0.2.1'] } }))
  assert.equal(await verdict(installed, moved), '')
})

test('unused sections may hold anything', async () => {
  const unused = await render({
    externalServers: { hosts: 'a', httpPort: 1 },
    dns: { proxy: { replicas: 'many', serviceAccount: 'dns' } },
    syncCatalog: { toK8S: 'maybe' },
  })
  assert.doesNotMatch(dataOf(unused, 'further.json'), /catalogSync|externalServers/)
  const { catalogSync } = settingsOf(await render({ ...OWN, syncCatalog: { ...ON, toK8S: false } }))
  assert.deepEqual([catalogSync.toConsul, catalogSync.toK8S], [true, false])
})
