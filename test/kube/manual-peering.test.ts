/**
 * Follows the manual's page on peering in two separately installed clusters. An unchanged application then calls
 * HTTP, gRPC and TCP services of the peer.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { Page } from '../support/pages.ts'
import { Clusters } from './clusters.ts'
import { Namespace } from './unchanged-applications.ts'

const SERVICES = [
  { SERVICE: 'web', PROTOCOL: 'http', PROGRAM: 'server.ts' },
  { SERVICE: 'pay', PROTOCOL: 'grpc', PROGRAM: 'grpc-server.ts' },
  { SERVICE: 'cache', PROTOCOL: 'tcp', PROGRAM: 'tcp-server.ts' },
]
const NAMES = SERVICES.map(({ SERVICE }) => SERVICE)
const CLIENT = 'deployment/client'
const FAILED = /^failed: |^grpc-status [1-9]/

const page = new Page('docs/guides/peering.md')
let clusters: Clusters

before(
  async () => {
    clusters = new Clusters()
    const change = (command: string) => `${command} -verify=false -set server.replicas=1,meshGateway.replicas=1`
    await page.run('install', clusters, { change })
    await page.run('start', clusters)
  },
  { timeout: 900_000 },
)
after(() => clusters?.end())

const inRelease = (context: string, command: string) =>
  clusters.sh(`kubectl --context ${context} --namespace consul ${command}`)

test('one command peers the clusters, leaves nothing of its test, and can be repeated', async () => {
  const output = await page.run('peer', clusters)
  assert.match(output, /^ok +dc1 to dc2: call/m)
  assert.match(output, /^ok +dc2 to dc1: call/m)
  const token = () => inRelease('dc1', 'get secret peering-token-partner --output jsonpath={.data.token}')
  const first = token()
  assert.ok(!output.includes(Buffer.from(first, 'base64').toString()))
  for (const context of ['dc1', 'dc2']) {
    const left = inRelease(context, 'get exportedservices,serviceintentions,serviceresolvers --all-namespaces')
    assert.doesNotMatch(left, /exportedservices|hanse-verify/)
    inRelease(context, 'rollout restart deployment/consul-controller')
    inRelease(context, 'rollout status deployment/consul-controller')
  }
  assert.match(await page.run('peer', clusters), /already peered/)
  assert.equal(token(), first)
})

test("the example's client calls the peer, fails over to it, and loses access with the export", async () => {
  clusters.write('export.yaml', page.text('export.yaml'))
  clusters.write('allow-home.yaml', page.text('allow-home.yaml'))
  clusters.write('redirect.yaml', page.text('redirect.yaml'))
  clusters.write('failover.yaml', page.text('failover.yaml'))
  await page.run('export', clusters)
  await page.run('redirect', clusters)
  await page.until('call', clusters)
  await page.run('fail-over', clusters)
  await page.until('call-failover', clusters)
  await page.run('end-export', clusters)
  await page.until('call-ended', clusters)
})

test('HTTP, gRPC and TCP calls fail over to the peer, and the end of the export closes an open connection', async () => {
  const [home, partner] = [new Namespace(clusters, 'dc1', 'shop'), new Namespace(clusters, 'dc2', 'store')]
  const deployments = NAMES.map((name) => `deployment/${name}`)
  const expectCalls = (http: string | RegExp, grpc: string | RegExp, tcp: string | RegExp) =>
    home.expectCalls(CLIENT, { 'http://web': http, 'grpc://pay:80': grpc, 'redis://cache:80/PING': tcp })
  const admit = (namespace: Namespace, source: object) =>
    namespace.configure('ServiceIntentions', 'all', { destination: { name: '*' }, sources: [source] })
  home.apply('client.yaml')
  for (const service of SERVICES) {
    home.applyTemplate('partner.yaml', { ...service, CLUSTER: 'dc1' })
    partner.applyTemplate('partner.yaml', { ...service, CLUSTER: 'dc2' })
    const targets = [{ peer: 'partner', namespace: 'store', service: service.SERVICE }]
    home.configure('ServiceResolver', service.SERVICE, { failover: { '*': { targets } } })
  }
  admit(home, { name: 'client', action: 'allow' })
  admit(partner, { peer: 'home', namespace: 'shop', name: 'client', action: 'allow' })
  const services = NAMES.map((name) => ({ name, namespace: 'store', consumers: [{ peer: 'home' }] }))
  const resource = { apiVersion: 'consul.hashicorp.com/v1alpha1', kind: 'ExportedServices' }
  clusters.write('exports.json', { ...resource, metadata: { name: 'default' }, spec: { services } })
  inRelease('dc2', 'apply --filename exports.json')
  await clusters.shAsync(`${home.rollouts([CLIENT, ...deployments])} && ${partner.rollouts(deployments)}`)
  await expectCalls('dc1:8080', 'grpc-status 0', 'dc1')

  home.sh(`scale --replicas 0 ${deployments.join(' ')}`)
  await clusters.until(
    'the local pods are gone',
    `${home.kubectl} get pods --selector app --output name`,
    (text) => !text,
  )
  await expectCalls('dc2:8080', 'grpc-status 0', 'dc2')

  const held = clusters.try(`${home.exec(CLIENT, 'node /app/hold.ts cache')} > held`)
  await clusters.until('the connection is open', 'cat held', (text) => text.startsWith('dc2\n'))
  assert.equal(clusters.sh('cat held'), 'dc2\n')
  inRelease('dc2', 'delete --filename exports.json')
  await clusters.until('the connection is closed', 'cat held', (text) => text === 'dc2\nclosed\n')
  await held
  await expectCalls(FAILED, FAILED, FAILED)
})

test('deleting the resources ends the peering, and deletes the tokens', async () => {
  await page.run('undo', clusters)
  for (const context of ['dc1', 'dc2']) {
    assert.doesNotMatch(clusters.sh(`hanse peering list -context ${context}`), /home|partner/)
    const secrets = `kubectl --context ${context} --namespace consul get secrets --output name`
    await clusters.until('the token is deleted', secrets, (text) => !text.includes('peering-token'))
  }
})
