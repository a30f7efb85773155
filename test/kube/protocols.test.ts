/**
 * Tests TCP and gRPC calls to another cluster, in the local and remote mesh gateway modes.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { configure, deploy } from './applications.ts'
import { Clusters } from './clusters.ts'
import { FEDERATE_FLAT, Installation } from './installation.ts'

/** A server-first TCP protocol: sends a greeting as soon as a client connects. */
const GREETING = "require('net').createServer((socket) => socket.end('hello')).listen(8080)"
/** Responds to each gRPC call with an empty message. */
const GRPC = `require('http2').createServer().on('stream', (stream) => {
  stream.respond({ 'content-type': 'application/grpc' }, { waitForTrailers: true })
  stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }))
  stream.end(Buffer.alloc(5))
}).listen(8080)`
/** Prints the TCP greeting and the gRPC status. */
const CALLER = `
  const greeting = new Promise((resolve) => {
    let text = ''
    require('net').connect(5001).on('data', (part) => { text += part }).on('close', () => resolve(text)).on('error', () => {})
  })
  const status = new Promise((resolve) => {
    const session = require('http2').connect('http://127.0.0.1:5002').on('error', () => resolve('none'))
    const headers = { ':method': 'POST', ':path': '/shop.Shop/Buy', 'content-type': 'application/grpc', te: 'trailers' }
    const call = session.request(headers).on('error', () => resolve('none')).end(Buffer.alloc(5))
    call.resume().on('trailers', (trailers) => resolve(trailers['grpc-status'])).on('close', () => { resolve('none'); session.close() })
  })
  Promise.all([greeting, status]).then(([text, code]) => console.log(text + ' ' + code))`

let clusters: Clusters
let dc2: Installation

before(async () => {
  clusters = new Clusters()
  dc2 = new Installation(clusters, 'dc2')
  clusters.write('small.json', { server: { replicas: 1 }, meshGateway: { replicas: 1 } })
  const values = '-primary-values small.json -secondary-values small.json'
  clusters.sh(`${FEDERATE_FLAT} ${values}`)
  clusters.write('caller.js', CALLER)
  deploy(clusters, 'dc2', 'greeter', { program: GREETING })
  deploy(clusters, 'dc2', 'shop', { program: GRPC })
  const annotations = {
    'consul.hashicorp.com/transparent-proxy': 'false',
    'consul.hashicorp.com/connect-service-upstreams': 'greeter:5001:dc2, shop:5002:dc2',
  }
  deploy(clusters, 'dc1', 'web', { annotations })
  await configure(clusters, 'ServiceDefaults', 'shop', { protocol: 'grpc' })
  for (const name of ['greeter', 'shop']) {
    const sources = [{ name: 'web', action: 'allow' }]
    await configure(clusters, 'ServiceIntentions', name, { destination: { name }, sources })
  }
})
after(() => clusters?.end())

for (const mode of ['local', 'remote']) {
  test(`with gateways in mode ${mode}, TCP and gRPC reach the other cluster`, async () => {
    await configure(clusters, 'ServiceDefaults', 'web', { protocol: 'http', meshGateway: { mode } })
    const path = '{.status.loadBalancer.ingress[0].ip}'
    const gateway = clusters.sh(dc2.kubectl(`get service consul-mesh-gateway --output jsonpath='${path}'`))
    assert.notEqual(gateway, '')
    const exec = 'kubectl --context dc1 exec --stdin deployment/web --container main --'
    // Envoy's admin interface lists the endpoints of each cluster.
    const ask = `${exec} node -e "fetch('http://127.0.0.1:19000/clusters').then(async (r) => console.log(await r.text()))"`
    await clusters.until(`calls go by mode ${mode}`, ask, (text) => {
      // The endpoints of an HTTP service are an internal listener, whose cluster has the gateways.
      const pattern = /^(?:(?:\w+~)?(?:greeter|shop)\.[^:]*|mesh_gateways~dc2)::\d.*::cx_active::/
      const endpoints = text.split('\n').filter((line) => pattern.test(line))
      return endpoints.length > 0 && endpoints.every((line) => line.includes(`::${gateway}:`) === (mode === 'remote'))
    })
    await clusters.until('both are answered', `${exec} node - < caller.js`, (text) => text === 'hello 0\n')
  })
}
