/**
 * Runs the commands of docs/guides/external-servers.md and catalog-sync.md. The clusters `east` and `west` join three servers
 * on machines. They have routed pod networks, and the same node name and Service range. Each test builds on the earlier ones.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { SHORTHAND } from '#base'
import { seconds } from '../support/eventually.ts'
import { Page } from '../support/pages.ts'
import { configure, deploy, endsOfCallsDuring } from './applications.ts'
import { Clusters } from './clusters.ts'
import { ExternalServers } from './external-servers.ts'
import { installGatewayApi } from './gateway-api.ts'
import { Installation } from './installation.ts'
import { Machine } from './machine.ts'

const SLOW = { timeout: 900_000 }
const CONTEXTS = { east: 'dc1', west: 'dc2' } as const
type Name = keyof typeof CONTEXTS
/** The ClusterIP of `api` in east, and of `web` in west. */
const CLUSTER_IP = '10.110.0.77'

const page = new Page('docs/guides/external-servers.md')
const guide = {
  serverConfig: page.text('kubernetes.hcl'),
  createToken: page.text('token'),
  createSecret: page.text('secret'),
  values: page.text('east.yaml'),
  install: page.commands('install'),
  uninstall: page.command('uninstall'),
  list: page.example('list'),
  expose: new Page('docs/reference/external-servers.md').text('expose'),
}

let clusters: Clusters
let servers: ExternalServers
let machine: Machine | undefined

/** Wraps commands of the guide so that they apply to this cluster. */
const inCluster = (name: Name, commands: string) =>
  `set -e; kubectl config use-context ${CONTEXTS[name]} > /dev/null\n${commands.replaceAll(/\beast\./g, `${name}.`)}`
const run = (name: Name, commands: string) => clusters.sh(inCluster(name, commands))
const read = <T = Record<string, unknown>[]>(path: string): T => JSON.parse(clusters.sh(servers.get(path)))

function onMachine(command: string): string {
  assert.ok(machine)
  return machine.on(command)
}

function valuesOf(name: Name, hosts = servers.addresses): string {
  return guide.values
    .replace('clusterName: east', `clusterName: ${name}`)
    .replace(/hosts: .*/, `hosts: [${hosts.join()}]`)
    .replace('https://east.example.com:6443', new Installation(clusters, CONTEXTS[name]).apiUrl)
}

/** Builds a command that prints the value of a promise, or its error, in the cluster's pod `client`. */
const inPod = (name: Name, promise: string) =>
  inCluster(
    name,
    `kubectl exec deployment/client --container main -- node -e "${promise}.catch(String).then(console.log)"`,
  )
const call = (name: Name, host: string) =>
  inPod(name, `fetch('http://${host}', { signal: AbortSignal.timeout(5000) }).then((r) => r.text())`)
const untilPrints = (command: string, expected: string) =>
  clusters.until(`the output is "${expected}"`, command, (text) => text.trim() === expected)

const intentionsOf = (name: string, sources: readonly string[]) => ({
  destination: { name },
  sources: sources.map((source) => ({ name: source, action: 'allow' })),
})
const allow = (name: Name, destination: string, ...sources: string[]) =>
  configure(clusters, 'ServiceIntentions', destination, intentionsOf(destination, sources), { context: CONTEXTS[name] })

/** Reads what the servers store for a cluster, with the indexes that any write would change. */
function dataOf(name: Name): Record<string, readonly unknown[]> {
  const own = (path: string) => read(path).filter((item) => new RegExp(`[_"/-]${name}\\b`).test(JSON.stringify(item)))
  const nodes = own('catalog/nodes')
  return {
    nodes,
    instances: nodes.map(({ Node }) => read(`catalog/node-services/${Node}`)),
    synced: own('catalog/service/web-shop'),
    checks: own('health/state/any'),
    services: read(`internal/kubernetes-services?cluster=${name}`),
    intentions: own('config/service-intentions'),
    authMethods: own('acl/auth-methods'),
    bindingRules: own('acl/binding-rules'),
    policies: own('acl/policies'),
    roles: own('acl/roles'),
    tokens: own('acl/tokens'),
  }
}

function assertRemoved(name: Name): void {
  assert.deepEqual(Object.values(dataOf(name)).flat(), [])
  assert.deepEqual(read(`internal/gateway-api?cluster=${name}`), read('internal/gateway-api?cluster=unknown'))
  assert.doesNotMatch(clusters.sh(servers.on(guide.list.command)), new RegExp(`^${name} `, 'm'))
}

before(async () => {
  clusters = new Clusters()
  const nodes = 'kubectl get nodes --output name'
  assert.equal(run('east', nodes), run('west', nodes))
  servers = new ExternalServers(clusters, guide.serverConfig)
  await servers.start()
  for (const name of ['east', 'west'] as const) {
    clusters.sh(servers.on(guide.createToken.replaceAll('east', name)))
    run(name, guide.createSecret)
  }
}, SLOW)
after(async () => {
  await machine?.end()
  await servers?.end()
  clusters?.end()
})

test('a cluster joins three servers on machines, and passes preflight, verify and status', SLOW, () => {
  clusters.write('east.yaml', valuesOf('east'))
  for (const command of guide.install) run('east', command)
  assert.equal(run('east', 'kubectl get statefulsets --all-namespaces --output name'), '')
  guide.list.assertPrinted(clusters.sh(servers.on(guide.list.command)))
})

test(
  "preflight and the controller refuse another cluster's name, and the uninstall leaves that cluster alone",
  SLOW,
  async () => {
    deploy(clusters, CONTEXTS.east, 'api', { clusterIP: CLUSTER_IP })
    deploy(clusters, CONTEXTS.east, 'client')
    await allow('east', 'api', 'client', 'billing')
    await untilPrints(call('east', 'api'), 'api in dc1')
    // A pod can call before its Service lists it as ready.
    const published = servers.get('internal/kubernetes-services?cluster=east')
    await clusters.until('both Services have a pod', published, (text) => !text.includes('IsVacant'))
    const { authMethods, services, intentions } = dataOf('east')

    const [preflight = '', install = ''] = guide.install
    const refusal = /is held by release .* in another cluster/
    clusters.write('west.yaml', valuesOf('west').replace('clusterName: west', 'clusterName: east'))
    assert.throws(() => run('west', preflight), refusal)
    run('west', install.replace(' --wait', ''))
    const logs = inCluster('west', 'kubectl logs --namespace consul --selector component=controller --tail 100')
    await clusters.until('the controller refuses', logs, (text) => refusal.test(text))
    run('west', guide.uninstall)
    assert.partialDeepStrictEqual(dataOf('east'), { authMethods, services, intentions })
  },
)

test('a second cluster with the same node name joins', SLOW, () => {
  installGatewayApi(clusters, CONTEXTS.west)
  const gateways = `connectInject: { apiGateway: { enabled: true, managedGatewayClass: { deployment: { defaultInstances: 1 } } } }
ingressGateways: { enabled: true, gateways: [{ name: ingress, replicas: 1, service: { type: LoadBalancer } }] }`
  clusters.write('west.yaml', valuesOf('west') + gateways)
  // A later test verifies both clusters at once.
  for (const command of guide.install) if (!command.includes('verify')) run('west', command)
  assert.match(clusters.sh(servers.on(guide.list.command)), /^east .*\nwest /m)
})

test('equal ClusterIPs reach their own Services, and pods call the other cluster', SLOW, async () => {
  deploy(clusters, CONTEXTS.west, 'web', { clusterIP: CLUSTER_IP })
  deploy(clusters, CONTEXTS.west, 'client')
  await allow('west', 'web', 'client', 'edge', 'ingress')
  await untilPrints(call('east', 'web.virtual.consul'), 'web in dc2')
  await untilPrints(call('west', 'api.virtual.consul'), 'api in dc1')
  assert.equal(clusters.sh(call('east', CLUSTER_IP)), 'api in dc1\n')
  assert.equal(clusters.sh(call('west', CLUSTER_IP)), 'web in dc2\n')
  assert.deepEqual(
    read('catalog/service/client').map(({ Node }) => Node),
    ['node_east-virtual', 'node_west-virtual'],
  )
})

test('a pod and a machine call each other', SLOW, async () => {
  const machines = new Page('docs/guides/join-machines-to-kubernetes.md')
  machine = new Machine(clusters, Object.values(CONTEXTS))
  clusters.write('agent.json', machines.text('agent.json'))
  clusters.sh(
    servers.on(`umask 077; cp consul-agent-ca.pem ca.pem; echo ${servers.addresses[0]} > servers.txt
    token() { hanse acl token create $1 | awk '/^SecretID/ { print $2 }'; }
    token -node-identity=vm1:dc1 > agent.token
    token -service-identity=billing > billing.token`),
  )
  // These servers' anonymous token may read nothing, so DNS needs a token.
  const agent = `${machines.command('agent')} -value-file acl.tokens.default=billing.token`
  await machine.start('agent', agent).says(/serving/, { timeoutMs: 120_000 })
  clusters.write('billing.hcl', machines.text('billing.hcl').replace('hello_server', 'api'))
  machine.start('billing', `node -e "http.createServer((_, r) => r.end('billing on vm1')).listen(9090, '127.0.0.1')"`)
  const [register = '', envoy = ''] = machines.commands('sidecar')
  await clusters.until('the service is registered', machine.on(register))
  machine.start('envoy', `${envoy} > envoy.log 2>&1`)
  await allow('east', 'billing', 'client')
  await untilPrints(machine.on('curl -sS --max-time 5 http://127.0.0.1:9191'), 'api in dc1')
  await untilPrints(call('east', 'billing.virtual.consul'), 'billing on vm1')
  await untilPrints(call('west', 'billing.virtual.consul'), 'billing on vm1')
})

test('verify, check and troubleshoot pass across both clusters, beside a client agent', SLOW, () => {
  const verified = clusters.sh('hanse k8s verify -context dc1 -context dc2')
  assert.equal(verified.match(/^ok .*from pod to pod/gm)?.length, 2, verified)
  assert.match(run('east', 'hanse k8s check'), /^ok +pods in the mesh/m)
  const pod = "$(kubectl get pods --selector app=client --output jsonpath='{.items[0].metadata.name}')"
  assert.match(run('east', `hanse k8s troubleshoot ${pod} web`), /^client can call web/)
})

test('an API gateway and an ingress gateway serve calls', SLOW, async () => {
  const resource = (kind: string, spec: object) => ({
    apiVersion: 'gateway.networking.k8s.io/v1',
    kind,
    metadata: { name: 'edge' },
    spec,
  })
  const items = [
    resource('Gateway', { gatewayClassName: 'consul', listeners: [{ name: 'http', protocol: 'HTTP', port: 80 }] }),
    resource('HTTPRoute', { parentRefs: [{ name: 'edge' }], rules: [{ backendRefs: [{ name: 'web', port: 80 }] }] }),
  ]
  clusters.write('edge.json', { apiVersion: 'v1', kind: 'List', items })
  run('west', 'kubectl apply --filename edge.json')
  const listeners = [{ port: 8080, protocol: 'tcp', services: [{ name: 'web', namespace: 'default' }] }]
  await configure(clusters, 'IngressGateway', 'ingress', { listeners }, { context: CONTEXTS.west, namespace: 'consul' })
  for (const query of [
    "gateway edge --output jsonpath='{.status.addresses[0].value}:80'",
    "service consul-ingress --namespace consul --output jsonpath='{.status.loadBalancer.ingress[0].ip}:8080'",
  ]) {
    const address = await clusters.until(
      'the gateway has an address',
      inCluster('west', `kubectl get ${query}`),
      (text) => /^\d/.test(text),
    )
    await untilPrints(onMachine(`curl -sS --max-time 5 http://${address}`), 'web in dc2')
  }
})

test('a machine resolves a Service that both clusters sync, and a pod calls an ExternalName', SLOW, async () => {
  const sync = new Page('docs/guides/catalog-sync.md')
  clusters.write('sync.yaml', sync.text('sync.yaml'))
  clusters.write('web.yaml', sync.text('web.yaml'))
  const dig = onMachine(sync.command('dig'))
  for (const name of ['east', 'west'] as const) {
    run(
      name,
      `${sync.text('start').replaceAll(' --context dc1', '')}
      kubectl apply --filename web.yaml
      helm upgrade consul "$(hanse k8s chart)" --namespace consul --values east.yaml --values sync.yaml --wait
      kubectl wait pod/web --namespace shop --for condition=Ready --timeout 2m`,
    )
    const address = run(name, "kubectl get pod web --namespace shop --output jsonpath='{.status.podIP}'")
    await clusters.until('the machine resolves the pod', dig, (text) => text.split(/\s/).includes(address))
  }
  assert.equal(clusters.sh(dig).match(/\sSRV\s+\d+ \d+ 8080 /g)?.length, 2)

  machine?.start('db', `node -e "http.createServer((_, r) => r.end('db on vm1')).listen(5432)"`)
  clusters.sh(onMachine('CONSUL_HTTP_TOKEN_FILE=management.token hanse services register -name db -port 5432'))
  await untilPrints(
    inCluster('east', "kubectl get service db --namespace consul --output jsonpath='{.spec.externalName}'"),
    'db.service.consul',
  )
  await untilPrints(call('east', 'db.consul.svc:5432'), 'db on vm1')
})

test('no call fails while a server is lost and replaced, and running pods get a later change', SLOW, async (t) => {
  const pods = "kubectl get pods --output jsonpath='{..containerID}' | xargs -n 1 | sort"
  const containers = run('east', pods)
  const [proxy] = read<{ Proxies: { Server: string }[] }>('internal/proxies?service=api').Proxies
  assert.ok(proxy)
  const slices =
    "kubectl get endpointslices --namespace consul --selector kubernetes.io/service-name=consul-server --output jsonpath='{..addresses[*]}' | xargs -n 1 | sort"
  const ends = await endsOfCallsDuring(clusters, 'client', 'http://web.virtual.consul', async () => {
    await servers.powerOff(proxy.Server)
    const lostMs = performance.now()
    servers.add(98)
    await servers.untilHealthy()
    for (const name of ['east', 'west'] as const)
      await untilPrints(inCluster(name, slices), servers.addresses.join('\n'))
    t.diagnostic(`power loss → both clusters list the new servers: ${seconds(performance.now() - lostMs)}`)
    assert.equal(clusters.sh(call('east', 'api')), 'api in dc1\n')
    await allow('east', 'api', 'billing')
    await untilPrints(call('east', 'api'), 'TypeError: fetch failed')
    await clusters.until('all proxies have the change', servers.on('hanse connect status -wait'))
    t.diagnostic(`power loss → all proxies have a later change: ${seconds(performance.now() - lostMs)}`)
  })
  t.diagnostic(`calls: ${JSON.stringify(ends)}`)
  assert.deepEqual(Object.keys(ends), ['web in dc2'], JSON.stringify(ends))
  assert.equal(clusters.sh(onMachine('curl -sS --max-time 5 http://127.0.0.1:9191')), 'api in dc1')
  assert.equal(run('east', pods), containers)
  await clusters.until('east is healthy', inCluster('east', 'hanse k8s status'))
})

test("an uninstall removes the cluster's data, and does not change the other's", SLOW, () => {
  const east = dataOf('east')
  for (const [kind, items] of [east, dataOf('west')].flatMap(Object.entries)) assert.notEqual(items.length, 0, kind)
  run('west', guide.uninstall)
  assertRemoved('west')
  assert.deepEqual(read('config/ingress-gateway'), [])
  assert.deepEqual(dataOf('east'), east)
  assert.equal(clusters.sh(call('east', 'billing.virtual.consul')), 'billing on vm1\n')
})

test("helm uninstall does the same, and leaves the machine's services", SLOW, () => {
  run('east', 'helm uninstall consul --namespace consul')
  assertRemoved('east')
  assert.deepEqual(Object.keys(read('catalog/services')).sort(), ['billing', 'billing-sidecar-proxy', 'consul', 'db'])
})

test('a cluster joins the servers of another cluster', SLOW, async () => {
  await machine?.end()
  machine = undefined
  await servers.end()
  for (const name of ['east', 'west'] as const) run(name, 'hanse k8s uninstall -delete-data')
  clusters.clean(clusters.names)
  new Installation(clusters, CONTEXTS.west).apply({
    global: { name: 'consul', defaults: SHORTHAND },
    server: { replicas: 1 },
    controller: { replicas: 1 },
  })
  await clusters.until('the servers are healthy', inCluster('west', 'hanse k8s status'))
  const address = clusters
    .sh(`set -e\n${guide.expose.replaceAll('dc1', CONTEXTS.west)}`)
    .split('\n')
    .slice(-1)
  deploy(clusters, CONTEXTS.west, 'web', { clusterIP: CLUSTER_IP })
  run('east', guide.createSecret)
  clusters.write('east.yaml', valuesOf('east', address).replace(/grpcPort.*/, 'skipServerWatch: true'))
  for (const command of guide.install) run('east', command)
  deploy(clusters, CONTEXTS.east, 'client')
  await allow('west', 'web', 'client')
  await untilPrints(call('east', 'web.virtual.consul'), 'web in dc2')
  run('west', 'hanse k8s status')
})
