/**
 * Tests the chart's ingress and terminating gateways: external clients call services in two clusters, and pods call an
 * external service, subject to intentions.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { configure, deploy, endsOfCalls } from './applications.ts'
import { Clusters } from './clusters.ts'
import { FEDERATE_FLAT, Installation } from './installation.ts'

const SMALL = { server: { replicas: 1 }, meshGateway: { replicas: 1 } }
const GATEWAYS = {
  // Includes a port below 1024, which a non-root Envoy can bind only with the chart's sysctl.
  ingressGateways: {
    ...{ enabled: true, defaults: { terminationGracePeriodSeconds: 15 } },
    gateways: [{ name: 'edge', service: { ports: [{ port: 80 }, { port: 8443 }] } }],
  },
  terminatingGateways: { enabled: true, gateways: [{ name: 'exit', replicas: 1 }] },
}
const EDGE = 'http://consul-edge.consul.svc'
const OUTSIDE = 'outside.default.svc.cluster.local'

let clusters: Clusters
let dc1: Installation

before(() => {
  clusters = new Clusters()
  dc1 = new Installation(clusters, 'dc1')
  clusters.write('primary.json', { ...SMALL, ...GATEWAYS })
  clusters.write('secondary.json', SMALL)
  const values = '-primary-values primary.json -secondary-values secondary.json'
  clusters.sh(`${FEDERATE_FLAT} ${values}`)
  deploy(clusters, 'dc2', 'api')
  deploy(clusters, 'dc1', 'web')
  deploy(clusters, 'dc1', 'outside', { isInMesh: false })
})
after(() => clusters?.end())

/** Sends a request from a pod, and prints the response. @param host - overrides the Host header */
function call(from: string, url: string, host = new URL(url).host): string {
  const script = `require('http').get('${url}', { headers: { host: '${host}' }, timeout: 5000 }, (r) => r.pipe(process.stdout)).on('timeout', () => process.exit(1))`
  return `kubectl --context dc1 exec deployment/${from} --container main -- node -e "${script}"`
}

const allow = (destination: string, source: string, action = 'allow') =>
  configure(clusters, 'ServiceIntentions', destination, {
    destination: { name: destination },
    sources: [{ name: source, action }],
  })

test('a caller outside of the mesh reaches services of both clusters through an ingress gateway, until an intention stops it', async () => {
  for (const name of ['api', 'web']) await configure(clusters, 'ServiceDefaults', name, { protocol: 'http' })
  await configure(clusters, 'ServiceResolver', 'api', { redirect: { service: 'api', datacenter: 'dc2' } })
  const services = [
    { name: 'api', hosts: ['*'] },
    { name: 'web', hosts: ['web.example.com'] },
  ]
  await configure(clusters, 'IngressGateway', 'edge', { listeners: [{ port: 80, protocol: 'http', services }] })
  for (const name of ['api', 'web']) await allow(name, 'edge')
  for (const [name, context] of [
    ['api', 'dc2'],
    ['web', 'dc1'],
  ]) {
    const answered = (text: string) => text === `${name} in ${context}`
    await clusters.until(`${name} answers`, call('outside', EDGE, `${name}.example.com`), answered)
  }
  await allow('web', 'edge', 'deny')
  await clusters.until('web is denied', call('outside', EDGE, 'web.example.com'), (text) => /RBAC/.test(text))
})

test('a pod reaches a service outside of the mesh through a terminating gateway, until an intention stops it', async () => {
  // Without this setting, pods can bypass the gateway and call any address directly.
  await configure(clusters, 'Mesh', 'mesh', { transparentProxy: { meshDestinationsOnly: true } })
  const url = `http://${OUTSIDE}`
  await clusters.until('nobody calls it directly', `! ${call('web', url)}`)
  await configure(clusters, 'ServiceDefaults', 'outside', {
    protocol: 'http',
    destination: { addresses: [OUTSIDE], port: 80 },
  })
  await configure(clusters, 'TerminatingGateway', 'exit', { services: [{ name: 'outside' }] })
  await allow('outside', 'web')
  await clusters.until('it answers', call('web', url), (text) => text === 'outside in dc1')
  await allow('outside', 'web', 'deny')
  await clusters.until('it is denied', `! ${call('web', url)}`)
})

test('no call fails while the pods of an ingress gateway are replaced', () => {
  const rollout = (command: string) => dc1.kubectl(`rollout ${command} deployment/consul-edge`)
  const ends = endsOfCalls(clusters, 'outside', EDGE, 30, `${rollout('restart')} && ${rollout('status')}`)
  assert.deepEqual(Object.keys(ends), ['api in dc2'], JSON.stringify(ends))
})

test('hanse k8s check reports the listeners and services of the gateways', async () => {
  const check = await clusters.until('all is well', 'hanse k8s check -context dc1')
  assert.match(check, /^ok +gateway edge: listening on 80$/m)
  assert.match(check, /^ok +gateway exit: routes to outside$/m)
  clusters.sh('kubectl --context dc1 delete terminatinggateway exit')
  await clusters.until('it is named', 'hanse k8s status -context dc1', (text) =>
    /^WARNING +gateway exit: not configured: it has no TerminatingGateway/m.test(text),
  )
})
