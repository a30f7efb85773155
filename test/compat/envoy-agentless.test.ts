/**
 * Real Envoys for agentless services, as in Kubernetes pods: the services exist only in the catalog, on nodes that are
 * not gossip members. The launcher fetches the bootstrap parameters from the server, as Consul's dataplane does.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import { Client, credentials, Metadata } from '@grpc/grpc-js'
import { EnvoyBootstrapRequest, EnvoyBootstrapResponse } from '#codec'
import { findFreePorts } from '#local'
import type { Datacenter } from '../support/datacenter.ts'
import { type Envoy, startEnvoy } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'

const LOOPBACK = '127.0.0.1'
const PARAMETERS = '/hashicorp.consul.dataplane.DataplaneService/GetEnvoyBootstrapParams'
const bed = new TestBed()
const application = createServer((_, answer) => answer.end('hello'))
const envoys: Envoy[] = []
let datacenter: Datacenter
let client: Client
let upstream = 0

const register = (body: object) => datacenter.client.expect('PUT', '/v1/catalog/register', { body })

/** Registers a service and its sidecar on their own node, and starts Envoy with the server's bootstrap parameters. */
async function start(service: string, port: number, sidecar: number, Upstreams: readonly object[]): Promise<void> {
  const Node = `${service}-virtual`
  const ProxyID = `${service}-sidecar-proxy`
  const node = { Node, Address: LOOPBACK, SkipNodeUpdate: false }
  await register({ ...node, Service: { Service: service, Port: port } })
  const destination = { DestinationServiceName: service, DestinationServiceID: service }
  const proxy = { ...destination, LocalServiceAddress: LOOPBACK, LocalServicePort: port, Upstreams }
  await register({
    ...node,
    Service: { Kind: 'connect-proxy', ID: ProxyID, Service: ProxyID, Port: sidecar, Proxy: proxy },
  })
  const asked = { NodeID: '', ServiceID: '', Partition: '', Namespace: '', NodeName: Node, ProxyID }
  const told = await new Promise<Buffer>((resolve, reject) => {
    const same = (bytes: Buffer) => bytes
    client.makeUnaryRequest(
      PARAMETERS,
      same,
      same,
      EnvoyBootstrapRequest.encode(asked),
      new Metadata(),
      (error, answer) => (answer ? resolve(answer) : reject(error)),
    )
  })
  const { NodeName, Service } = EnvoyBootstrapResponse.decode(told)
  assert.equal(Service, service)
  envoys.push(await startEnvoy(bed.programs, { folder: bed.root, datacenter, id: ProxyID, node: NodeName }))
}

before(async () => {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0, ...more] = await findFreePorts(9)
  const [web = 0, api = 0] = more
  upstream = more[2] ?? 0
  datacenter = await bed.make({ name: 'dc1', ports: { http, dns, server, serf_lan, serf_wan, grpc } })
  datacenter.startServer()
  await datacenter.ready()
  client = new Client(`${LOOPBACK}:${grpc}`, credentials.createInsecure())
  await once(application.listen(0, LOOPBACK), 'listening')
  await start('api', (application.address() as AddressInfo).port, api, [])
  await start('web', 1, web, [{ DestinationType: 'service', DestinationName: 'api', LocalBindPort: upstream }])
})

after(async () => {
  client?.close()
  application.close()
  await bed.stop()
})

async function ask(): Promise<string> {
  const [answer] = await once(request({ host: LOOPBACK, port: upstream, agent: false }).end(), 'response')
  return text(answer)
}

test('services without an agent call each other through their Envoys, until an intention denies it', async () => {
  await eventually('api responds', async () => assert.equal(await ask(), 'hello'))
  const Sources = [{ Name: 'web', Action: 'deny' }]
  await datacenter.client.expect('PUT', '/v1/config', { body: { Kind: 'service-intentions', Name: 'api', Sources } })
  await eventually('web is denied', () => assert.rejects(ask()))
  for (const { program } of envoys) assert.doesNotMatch(program.output, /deprecated|rejected/i, program.name)
})
