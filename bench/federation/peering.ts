/**
 * Peering benchmark: a datacenter exports 1,000 mesh services of ten instances, and one instance's check changes. A
 * peer and a federated datacenter take turns to wait for that with a blocking health query. Each of the three has one
 * server with ACLs and a built-in mesh gateway, through which the peering's stream and the federation's RPCs both pass.
 *
 * Baselines: the federated datacenter for the time, and a tenth of the services for the memory.
 */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Datacenter, readEachOther } from '../../test/support/datacenter.ts'
import { eventually } from '../../test/support/eventually.ts'
import { TestBed } from '../../test/support/federation.ts'
import { peer, peeringOf, startMesh } from '../../test/support/peered-meshes.ts'
import { median } from '../support/child.ts'
import { memoryOf } from '../support/process-use.ts'
import { type BenchResult, benchResult } from '../support/result.ts'
import { sized } from '../support/smoke.ts'

const LARGE = sized(1_000, 20)
const INSTANCES = 10
const NODES = 100
const WRITERS = 4
const WARM_UP_ROUNDS = sized(20, 1)
const ROUNDS = sized(61, 3)
/** Lets a query begin to block, and the work of the last change end. */
const PAUSE_MS = 30
/** Longer than the delay before the leader allocates virtual IPs. */
const SETTLE_MS = 2_000
const MIB = 2 ** 20

const range = (length: number) => Array.from({ length }, (_, at) => at)
const nodeName = (at: number) => `node-${at % NODES}`

function checkOf(service: number, instance: number, Status: string) {
  const ServiceID = `service-${service}-${instance}`
  return { Node: nodeName(service * INSTANCES + instance), CheckID: ServiceID, Name: 'ready', ServiceID, Status }
}

/** Returns the operations that register a service's instances, each with a check and a sidecar. */
const operationsOf = (service: number) =>
  range(INSTANCES).flatMap((instance) => {
    const Check = checkOf(service, instance, 'passing')
    const [name, ID] = [`service-${service}`, Check.ServiceID]
    const Address = `10.${instance + 1}.${service >> 8}.${service & 255}`
    const Meta = { 'pod-name': ID, 'k8s-namespace': 'default', 'k8s-service-name': name }
    const proxy = { DestinationServiceName: name, DestinationServiceID: ID }
    const sidecar = { Kind: 'connect-proxy', ID: `${ID}-sidecar-proxy`, Service: `${name}-sidecar-proxy`, Proxy: proxy }
    const services = [
      { ID, Service: name, Port: 8080 },
      { ...sidecar, Port: 20_000 },
    ]
    return [
      ...services.map((each) => ({ Service: { Verb: 'set', Node: Check.Node, Service: { ...each, Address, Meta } } })),
      { Check: { Verb: 'set', Check } },
    ]
  })

async function fill({ client }: Datacenter, services: number): Promise<void> {
  const nodes = range(NODES).map((at) => ({
    Node: { Verb: 'set', Node: { Node: nodeName(at), Address: `10.0.0.${at + 1}` } },
  }))
  await client.expect('PUT', '/v1/txn', { body: nodes })
  const remaining = range(services).values()
  const write = async () => {
    for (const service of remaining) await client.expect('PUT', '/v1/txn', { body: operationsOf(service) })
  }
  await Promise.all(range(WRITERS).map(write))
}

async function start(bed: TestBed) {
  const connect = { enabled: true, enable_mesh_gateway_wan_federation: true }
  const { ca, gossipKey } = bed
  const [exporter, importer] = await Promise.all([
    startMesh(bed, 'dc1', 'front', { ca, gossipKey, settings: { connect } }),
    startMesh(bed, 'dc3', 'shop'),
  ])
  const gateway = await bed.address()
  exporter.datacenter.startGateway(gateway)
  importer.datacenter.startGateway(await bed.address())
  const { token } = exporter
  const tokens = { agent: token, replication: token }
  const acl = { enabled: true, default_policy: 'deny', enable_token_replication: true, tokens }
  const federated = await bed.make({ name: 'dc2', primaryGateways: [gateway], token, settings: { acl } })
  federated.startServer()
  await federated.ready()
  await eventually('dc2 accepts the token', () => federated.client.expect('GET', '/v1/acl/token/self'))
  federated.startGateway(await bed.address())
  await readEachOther([exporter.datacenter, federated])
  for (const { datacenter } of [exporter, importer]) {
    const body = { Kind: 'mesh', Peering: { PeerThroughMeshGateways: true } }
    await datacenter.client.expect('PUT', '/v1/config', { body })
  }
  // The gateway gets its route to the servers only after the first token.
  await eventually('the meshes are peered', () => peer(exporter, importer), { timeoutMs: 15_000, pollMs: 500 })
  return { exporter, importer, federated }
}

/** Returns the time from the start of a write until the observer's blocking query has returned its result. */
async function timeChange(exporter: Datacenter, observer: Datacenter, where: object, service: number): Promise<number> {
  const read = (index?: number) =>
    observer.client.expect('GET', `/v1/health/service/service-${service}`, { query: { ...where, index, wait: '20s' } })
  const statusIn = ({ body }: { body: Buffer }) => (body.includes('"critical"') ? 'critical' : 'passing')
  const before = await read()
  assert.equal(JSON.parse(before.body.toString()).length, INSTANCES)
  const Check = checkOf(service, 0, statusIn(before) === 'passing' ? 'critical' : 'passing')
  const seen = read(before.index).then((answer) => ({ status: statusIn(answer), atMs: performance.now() }))
  await sleep(PAUSE_MS)
  const startedMs = performance.now()
  const body = [{ Check: { Verb: 'set', Check } }]
  const [{ status, atMs }] = await Promise.all([seen, exporter.client.expect('PUT', '/v1/txn', { body })])
  assert.equal(status, Check.Status)
  return atMs - startedMs
}

async function measure(services: number) {
  const bed = new TestBed()
  try {
    const { exporter, importer, federated } = await start(bed)
    const [from, to] = [exporter.datacenter, importer.datacenter]
    const memory = () => [from, to].map(({ server }) => memoryOf(server?.pid ?? 0) / MIB)
    await sleep(SETTLE_MS)
    const emptyMib = memory()
    await fill(from, services)
    const Services = [{ Name: '*', Consumers: [{ Peer: exporter.peerName }] }]
    await from.client.expect('PUT', '/v1/config', { body: { Kind: 'exported-services', Name: 'default', Services } })
    for (const at of range(services)) {
      await eventually(`service-${at} is imported`, async () => {
        const query = { peer: importer.peerName }
        assert.notDeepEqual(await to.client.json('GET', `/v1/health/connect/service-${at}`, { query }), [])
      })
    }
    await sleep(SETTLE_MS)
    const [peerMs, federatedMs]: [number[], number[]] = [[], []]
    for (const round of range(WARM_UP_ROUNDS + ROUNDS)) {
      peerMs.push(await timeChange(from, to, { peer: importer.peerName }, (2 * round) % services))
      federatedMs.push(await timeChange(from, federated, { dc: from.name }, (2 * round + 1) % services))
    }
    assert.equal((await peeringOf(importer)).StreamStatus.LastError, '')
    const typical = (all: readonly number[]) => median(all.slice(WARM_UP_ROUNDS))
    return { peerMs: typical(peerMs), federatedMs: typical(federatedMs), emptyMib, mib: memory() }
  } finally {
    await bed.stop()
  }
}

export async function run(): Promise<readonly BenchResult[]> {
  const [small, large] = [await measure(LARGE / 10), await measure(LARGE)]
  const what = '1,000 exported services of ten instances'
  const time = `${what}: a change reaches the peer (median of ${ROUNDS})`
  return [
    benchResult(`${time}; baseline: a federated datacenter`, 'ms', large.peerMs, large.federatedMs, { ratioAtMost: 2 }),
    benchResult(`${time}; baseline: 100 services`, 'ms', large.peerMs, small.peerMs),
    ...['exporting', 'importing'].flatMap((side, at) => {
      const whole = ({ mib }: typeof small) => mib[at] ?? Number.NaN
      const added = (each: typeof small) => whole(each) - (each.emptyMib[at] ?? Number.NaN)
      const label = (part: string) => `${what}: ${part} of the ${side} server; baseline: 100 services`
      return [
        benchResult(label('anonymous memory'), 'MiB', whole(large), whole(small), { ratioAtMost: 12 }),
        benchResult(label('growth of the anonymous memory'), 'MiB', added(large), added(small), { ratioAtMost: 12 }),
      ]
    }),
  ]
}
