/**
 * Overhead of Hanse's Envoy configuration: a service in an invited datacenter calls a pod in the primary over HTTP,
 * through four Envoys (sidecar, gateway, gateway, sidecar), with ACLs, intentions and issuer binding.
 *
 * Baseline: four more Envoys of the same build with a minimal static configuration (static-envoys.ts) and the same kind
 * of certificates. The two chains are loaded alternately in short rounds, because machine speed drifts. Requires
 * HANSE_ENVOY, the path of an Envoy binary.
 */
import { ACLToken } from '#codec'
import { findFreePorts } from '#local'
import type { Datacenter } from '../../test/support/datacenter.ts'
import { startEnvoy } from '../../test/support/envoy.ts'
import { eventually } from '../../test/support/eventually.ts'
import { type Fleet, serviceName } from '../../test/support/fleet/fleet.ts'
import { invite, joined, makeInvited } from '../../test/support/invited.ts'
import { runEnvoy, startSidecar } from '../fleet/loopback-sidecar.ts'
import { median } from '../support/child.ts'
import { type Connection, open } from '../support/http-load.ts'
import {
  FEDERATED,
  staticIdentity,
  untilCallSucceeds,
  untilIssuersAreChecked,
  withFleet,
} from '../support/loopback-mesh.ts'
import { type BenchResult, benchResult } from '../support/result.ts'
import { sized } from '../support/smoke.ts'
import { application, calledSidecar, callingSidecar, gateway } from '../support/static-envoys.ts'

const LOOPBACK = '127.0.0.1'
const CALLER = 'web'
const CONNECTIONS = 16
const WARM_MS = sized(5_000, 100)
const RUN_MS = sized(1_000, 200)
const ROUNDS = sized(15, 1)

/** Result of one round of requests. */
interface Round {
  readonly perSecond: number
  readonly p99Ms: number
}

/** Sends requests on all connections for `runMs`, one at a time per connection. */
async function ask(connections: readonly Connection[], runMs: number): Promise<Round> {
  const beginMs = performance.now()
  const tookMs: number[] = []
  await Promise.all(
    connections.map(async (connection) => {
      for (let startedMs = beginMs; startedMs < beginMs + runMs;) {
        await connection.ask()
        const now = performance.now()
        tookMs.push(now - startedMs)
        startedMs = now
      }
    }),
  )
  const perSecond = (tookMs.length * 1_000) / (performance.now() - beginMs)
  tookMs.sort((left, right) => left - right)
  return { perSecond, p99Ms: tookMs[Math.floor(tookMs.length * 0.99)] ?? Number.NaN }
}

/** Starts the Envoy of a proxy that is registered with a server, with a token for its service. */
async function startProxy(fleet: Fleet, where: Datacenter, ServiceName: string, id: string): Promise<void> {
  const { name, client, ports } = where
  const { programs, root, ca } = fleet.bed
  const body = { Local: true, ServiceIdentities: [{ ServiceName }] }
  let token = ''
  await eventually(`${name} creates a token`, async () => {
    token = (await client.send('PUT', { path: '/v1/acl/token', kind: ACLToken }, { body })).SecretID
  })
  const datacenter = { name, client, ports: { grpc: ports.grpc ?? fleet.grpcPort } }
  const tls = where === fleet.datacenter && { xdsCaPem: ca.certPem }
  await startEnvoy(programs, { folder: root, datacenter, id, token, ...tls })
}

const register = ({ client }: Datacenter, body: object) =>
  eventually('the service is registered', () => client.expect('PUT', '/v1/agent/service/register', { body }))

async function startGateway(fleet: Fleet, where: Datacenter): Promise<void> {
  const [Port = 0] = await findFreePorts(1)
  const address = { Address: LOOPBACK, Port }
  await register(where, {
    Kind: 'mesh-gateway',
    Name: 'mesh-gateway',
    ...address,
    Meta: { 'consul-wan-federation': '1' },
    TaggedAddresses: { lan: address, wan: address },
  })
  await startProxy(fleet, where, 'mesh-gateway', 'mesh-gateway')
}

async function startMember(fleet: Fleet): Promise<Datacenter> {
  const invitation = await invite(fleet.datacenter, 'dc2')
  const [http = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0] = await findFreePorts(5)
  const ports = { http, dns: -1, server, serf_lan, serf_wan, grpc }
  const { datacenter } = await makeInvited(fleet.bed, invitation, { name: 'dc2', ports })
  datacenter.startServer()
  await datacenter.ready()
  await joined(datacenter, fleet.datacenter)
  await startGateway(fleet, datacenter)
  await eventually('dc1 reads dc2', () => fleet.datacenter.reads('dc2'))
  return datacenter
}

/** @returns the port that leads through the four Envoys */
async function startMeshChain(fleet: Fleet, applicationPort: number): Promise<number> {
  const pod = fleet.addPod(0)
  const Name = serviceName(pod.service)
  fleet.putService(pod.service)
  await fleet.write()
  await fleet.put('/v1/config', { Kind: 'proxy-defaults', Name: 'global', MeshGateway: { Mode: 'local' } })
  await fleet.put('/v1/config', { Kind: 'service-defaults', Name, Protocol: 'http' })
  await fleet.setIntentions(Name, [CALLER])
  await startGateway(fleet, fleet.datacenter)
  const member = await startMember(fleet)
  await untilIssuersAreChecked(await startSidecar(fleet, pod, { applicationPort }))
  await eventually('dc2 has the entries', () => member.client.expect('GET', `/v1/config/service-defaults/${Name}`))
  const [Port = 0, LocalBindPort = 0] = await findFreePorts(2)
  const Upstreams = [{ DestinationName: Name, Datacenter: 'dc1', LocalBindPort }]
  const Connect = { SidecarService: { Port, Proxy: { Upstreams } } }
  await register(member, { Name: CALLER, Address: LOOPBACK, Port: applicationPort, Connect })
  await startProxy(fleet, member, CALLER, `${CALLER}-sidecar-proxy`)
  return LocalBindPort
}

/** @returns the port that leads through the four Envoys */
async function startStaticChain(fleet: Fleet, applicationPort: number): Promise<number> {
  const identity = await staticIdentity(fleet)
  const [calling = 0, first = 0, second = 0, called = 0] = await findFreePorts(4)
  runEnvoy(fleet, 'called', calledSidecar(called, applicationPort, identity))
  runEnvoy(fleet, 'second-gateway', gateway(second, called))
  runEnvoy(fleet, 'first-gateway', gateway(first, second))
  runEnvoy(fleet, 'calling', callingSidecar(calling, first, identity))
  return calling
}

async function measure(fleet: Fleet): Promise<readonly BenchResult[]> {
  const [app = 0] = await findFreePorts(1)
  runEnvoy(fleet, 'application', application(app))
  const [meshPort, staticPort] = [await startMeshChain(fleet, app), await startStaticChain(fleet, app)]
  for (const port of [meshPort, staticPort]) await untilCallSucceeds(port)
  const ours = await open(meshPort, '/', CONNECTIONS)
  const baseline = await open(staticPort, '/', CONNECTIONS)
  for (const each of [ours, baseline]) await ask(each, WARM_MS)
  const rounds: { ours: Round; baseline: Round }[] = []
  while (rounds.length < ROUNDS) rounds.push({ ours: await ask(ours, RUN_MS), baseline: await ask(baseline, RUN_MS) })
  for (const connection of [...ours, ...baseline]) connection.close()
  const of = (who: keyof (typeof rounds)[number], what: keyof Round) => median(rounds.map((each) => each[who][what]))
  const question = 'HTTP through sidecar, gateway, gateway and sidecar'
  return [
    benchResult(`${question}: rate`, 'requests/s', of('ours', 'perSecond'), of('baseline', 'perSecond'), {
      ratioAtLeast: 0.95,
    }),
    benchResult(`${question}: 99th percentile`, 'ms', of('ours', 'p99Ms'), of('baseline', 'p99Ms'), {
      ratioAtMost: 1.1,
    }),
  ]
}

export const run = (): Promise<readonly BenchResult[]> => withFleet(FEDERATED, measure)
