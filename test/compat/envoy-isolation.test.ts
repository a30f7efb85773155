/**
 * A real Envoy rejects (NACKs) one service's part of a shared listener: only that service is closed, the NACK is
 * reported, and the service recovers once the fault is fixed. Intentions still take effect in the meantime, and while a
 * cluster is warming.
 */
import assert from 'node:assert/strict'
import { generateKeyPairSync, sign } from 'node:crypto'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { Agent, request } from 'node:https'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { CONNECTED_PROXIES_RESOURCE } from '#client'
import { IndexedCARoots } from '#codec'
import { findFreePorts } from '#local'
import type { Datacenter } from '../support/datacenter.ts'
import { type Envoy, OLD_ENVOY, startEnvoy } from '../support/envoy.ts'
import { identityOf } from '../support/envoy-service.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'

const LOOPBACK = '127.0.0.1'
const bed = new TestBed()
const application = createServer((_, response) => response.end())
const silentDns = createSocket('udp4')
const agents: Agent[] = []
let datacenter: Datacenter
let envoy: Envoy
let port = 0
let identity: Awaited<ReturnType<typeof identityOf>>
let trustDomain = ''

const write = (body: object) => datacenter.client.expect('PUT', '/v1/config', { body })
const intend = (Name: string, Action: string, more = {}) =>
  write({ Kind: 'service-intentions', Name, Sources: [{ Name: 'web', Action }], ...more })

function register(Service: string, Address = LOOPBACK) {
  const { port: Port } = application.address() as AddressInfo
  const body = { Node: 'outside', Address: LOOPBACK, Service: { Service, Address, Port } }
  return datacenter.client.expect('PUT', '/v1/catalog/register', { body })
}

const start = (binary?: string) =>
  startEnvoy(bed.programs, {
    ...{ folder: bed.root, datacenter, id: 'exit', dnsPort: silentDns.address().port },
    ...(binary ? { binary } : {}),
  })

function newAgent(): Agent {
  agents.push(new Agent({ keepAlive: true, ...identity }))
  return agents.at(-1)!
}

/** Returns the status of a request through the gateway. */
async function call(service: string, agent = newAgent(), headers = {}): Promise<number | 'closed'> {
  const servername = `${service}.default.dc1.internal.${trustDomain}`
  try {
    const [response] = await once(request({ host: LOOPBACK, port, servername, agent, headers }).end(), 'response')
    await once(response.resume(), 'end')
    return response.statusCode
  } catch {
    return 'closed'
  }
}

const gets = (service: string, status: number | 'closed') =>
  eventually(`${service} is ${status}`, async () => assert.equal(await call(service), status))

const proxies = async () => (await datacenter.client.get(CONNECTED_PROXIES_RESOURCE)).Proxies ?? []
const refusals = async () => (await proxies()).flatMap(({ Refusals }) => Refusals ?? []).map(({ Reason }) => Reason)
const stat = async (name: string) =>
  Number(/: (\d+)/.exec(String((await envoy.admin.request('GET', `/stats?filter=${name}$`)).body))?.[1])

before(async () => {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0, gateway = 0] = await findFreePorts(7)
  port = gateway
  datacenter = await bed.make({ name: 'dc1', ports: { http, dns, server, serf_lan, serf_wan, grpc } })
  datacenter.startServer()
  await datacenter.ready()
  await once(application.listen(0, LOOPBACK), 'listening')
  await once(silentDns.bind(0, LOOPBACK), 'listening')
  for (const name of ['billing', 'ledger', 'wiki']) await register(name)
  for (const Name of ['billing', 'wiki']) await write({ Kind: 'service-defaults', Name, Protocol: 'http' })
  await write({ Kind: 'terminating-gateway', Name: 'exit', Services: [{ Name: '*' }] })
  const body = { Kind: 'terminating-gateway', Name: 'exit', Address: LOOPBACK, Port: port }
  await datacenter.client.expect('PUT', '/v1/agent/service/register', { body })
  envoy = await start()
  identity = await identityOf(datacenter, 'web')
  trustDomain = (await datacenter.client.get({ path: '/v1/connect/ca/roots', kind: IndexedCARoots })).TrustDomain
})

after(async () => {
  for (const each of agents) each.destroy()
  application.close()
  silentDns.close()
  await bed.stop()
})

test('a missing JWKS file at a terminating gateway closes only the affected service, until the file exists', async () => {
  const kept = newAgent()
  await gets('wiki', 200)
  assert.equal(await call('wiki', kept), 200)
  const Filename = join(bed.root, 'keys.json')
  await write({ Kind: 'jwt-provider', Name: 'login', Issuer: 'login', JSONWebKeySet: { Local: { Filename } } })
  await intend('wiki', 'allow', { JWT: { Providers: [{ Name: 'login' }] } })
  const others = new Set<number | 'closed'>()
  await eventually('wiki is closed', async () => {
    const status = await call('wiki')
    others.add(await call('billing')).add(await call('ledger'))
    assert.equal(status, 'closed')
  })
  assert.deepEqual([...others], [200])
  await eventually('requests on existing connections fail', async () => assert.notEqual(await call('wiki', kept), 200))
  assert.match((await refusals()).join('\n'), /^filter chain "wiki\.\S+" is closed: Invalid path: \S+keys\.json$/)

  await intend('ledger', 'deny')
  await gets('ledger', 'closed')
  await intend('ledger', 'allow')

  await envoy.program.stop()
  await eventually('an Envoy that has stopped is not listed', async () => assert.deepEqual(await proxies(), []), {
    timeoutMs: 10_000,
  })
  envoy = await start(OLD_ENVOY)
  await gets('billing', 200)
  await gets('ledger', 200)
  assert.equal(await call('wiki'), 'closed')

  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  writeFileSync(Filename, JSON.stringify({ keys: [publicKey.export({ format: 'jwk' })] }))
  const signed = [{ alg: 'ES256' }, { iss: 'login' }]
    .map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
    .join('.')
  const signature = sign('sha256', Buffer.from(signed), { key: privateKey, dsaEncoding: 'ieee-p1363' })
  const headers = { authorization: `Bearer ${signed}.${signature.toString('base64url')}` }
  await eventually('wiki accepts a JWT', async () => assert.equal(await call('wiki', newAgent(), headers), 200))
  await eventually('nothing is rejected', async () => assert.deepEqual(await refusals(), []))
  await gets('wiki', 401)
})

test('a deny takes effect while a cluster waits for an unresponsive DNS server', async () => {
  await register('far', 'far.example.test')
  await eventually('a cluster warms', async () => assert.equal(await stat('cluster_manager.warming_clusters'), 1))
  await intend('billing', 'deny')
  await intend('ledger', 'deny')
  await gets('billing', 403)
  await gets('ledger', 'closed')
  await register('later')
  await gets('later', 200)
  assert.equal(await stat('cluster_manager.warming_clusters'), 1)
})
