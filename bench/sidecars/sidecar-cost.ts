/**
 * What a real Envoy costs in the recommended set-up: its start with 300 upstreams, and the CPU time of two sidecars for
 * a request and for a new connection. Requires HANSE_ENVOY, the path of an Envoy binary.
 *
 * The baselines are release 0.4.0, and a minimal static configuration with TLS 1.3 (static-envoys.ts). The pairs are
 * loaded alternately in short rounds, because machine speed drifts.
 */
import { findFreePorts } from '#local'
import { type Fleet, type FleetOptions, numbers, serviceName } from '../../test/support/fleet/fleet.ts'
import { invite } from '../../test/support/invited.ts'
import type { Program } from '../../test/support/programs.ts'
import { runEnvoy, startSidecar } from '../fleet/loopback-sidecar.ts'
import { baselineRelease, NO_WORSE } from '../support/baseline.ts'
import { median } from '../support/child.ts'
import { open } from '../support/http-load.ts'
import {
  FEDERATED,
  staticIdentity,
  untilCallSucceeds,
  untilIssuersAreChecked,
  withFleet,
} from '../support/loopback-mesh.ts'
import { memoryOf, scheduledUsOf } from '../support/process-use.ts'
import { type BenchResult, benchResult } from '../support/result.ts'
import { sized } from '../support/smoke.ts'
import { application, calledSidecar, callingSidecar } from '../support/static-envoys.ts'

const UPSTREAMS = sized(300, 10)
const CONCURRENCY = 16
const CALLERS = 5
const ROUNDS = sized(15, 1)
/** The work of each concurrent client in one round. */
const LOADS = { http: { connections: 1, requests: 200 }, tcp: { connections: 20, requests: 1 } }
type Protocol = keyof typeof LOADS

/** Two sidecars, and the port that leads through both. */
export interface Pair {
  readonly port: number
  readonly envoys: readonly Program[]
}

/** Returns the CPU time of all the programs so far, in microseconds. */
export const cpuUsOf = (programs: readonly Program[]): number =>
  programs.reduce((sum, { pid }) => sum + scheduledUsOf(pid), 0)

const measureStart = (options: FleetOptions) =>
  withFleet(options, async (fleet) => {
    await fleet.populate(UPSTREAMS, UPSTREAMS, 'all')
    const { program } = await startSidecar(fleet, [...fleet.pods][0]!)
    return { cpuS: cpuUsOf([program]) / 1e6, mib: memoryOf(program.pid) / 2 ** 20 }
  })

/** Measures the start of a sidecar that may call every Service. The baseline has the server and defaults of 0.4.0. */
async function startCost(): Promise<BenchResult[]> {
  const now = await measureStart({})
  const released = await measureStart(baselineRelease())
  const question = (what: string) => `An Envoy with ${UPSTREAMS} upstreams: ${what}, against 0.4.0`
  return [
    benchResult(question('CPU time until it is ready'), 's', now.cpuS, released.cpuS),
    benchResult(question('anonymous memory'), 'MiB', now.mib, released.mib, NO_WORSE),
  ]
}

/** Starts the sidecars of two new Services, in a fleet that has invited another datacenter. */
export async function meshPair(fleet: Fleet, protocol: Protocol | 'grpc', applicationPort: number): Promise<Pair> {
  const [port = 0] = await findFreePorts(1)
  const [callee, caller] = [fleet.addPod(fleet.pods.size), fleet.addPod(fleet.pods.size)]
  for (const { service } of [callee, caller]) fleet.putService(service, protocol)
  await fleet.write()
  const DestinationName = serviceName(callee.service)
  await fleet.put('/v1/config', { Kind: 'service-defaults', Name: DestinationName, Protocol: protocol })
  await fleet.setIntentions(
    DestinationName,
    numbers(CALLERS).map((at) => serviceName(caller.service + 100 * at)),
  )
  const called = await startSidecar(fleet, callee, { applicationPort })
  const calling = await startSidecar(fleet, caller, { Upstreams: [{ DestinationName, LocalBindPort: port }] })
  await untilIssuersAreChecked(called)
  return { port, envoys: [calling.program, called.program] }
}

async function staticPair(fleet: Fleet, protocol: Protocol, applicationPort: number, tls: object = {}): Promise<Pair> {
  const [port = 0, inbound = 0] = await findFreePorts(2)
  const identity = await staticIdentity(fleet)
  const configs = [
    callingSidecar(port, inbound, identity, protocol, tls),
    calledSidecar(inbound, applicationPort, identity, protocol),
  ]
  return { port, envoys: configs.map((config, at) => runEnvoy(fleet, `static-${port}-${at}`, config)) }
}

/** Returns the CPU time of both sidecars for one call, in microseconds. */
async function round({ port, envoys }: Pair, protocol: Protocol): Promise<number> {
  const { connections, requests } = LOADS[protocol]
  const beforeUs = cpuUsOf(envoys)
  const client = async () => {
    for (let opened = 0; opened < connections; opened++) {
      const [connection] = await open(port, '/', 1)
      for (let sent = 0; sent < requests; sent++) await connection?.ask()
      connection?.close()
    }
  }
  await Promise.all(numbers(CONCURRENCY).map(client))
  return (cpuUsOf(envoys) - beforeUs) / (CONCURRENCY * connections * requests)
}

async function compare(pairs: readonly Pair[], protocol: Protocol): Promise<number[]> {
  for (const pair of pairs) {
    await untilCallSucceeds(pair.port)
    await round(pair, protocol)
  }
  const costs = pairs.map((): number[] => [])
  for (const _ of numbers(ROUNDS))
    for (const [at, pair] of pairs.entries()) costs[at]?.push(await round(pair, protocol))
  return costs.map(median)
}

/** Measures calls in a federation with issuer binding, to a Service with one pod. */
async function callCost(fleet: Fleet, released: Fleet): Promise<BenchResult[]> {
  for (const { datacenter, bed } of [fleet, released]) {
    datacenter.startGateway(await bed.address())
    await invite(datacenter, 'dc2')
  }
  const [app = 0] = await findFreePorts(1)
  runEnvoy(fleet, 'application', application(app))
  const pairsFor = async (protocol: Protocol) => [
    await meshPair(fleet, protocol, app),
    await staticPair(fleet, protocol, app),
  ]
  const http = [...(await pairsFor('http')), await meshPair(released, 'http', app)]
  const [request = 0, staticRequest, releasedRequest] = await compare(http, 'http')
  const tcp = [...(await pairsFor('tcp')), await staticPair(fleet, 'tcp', app, { max_session_keys: 32 })]
  const [connection = 0, staticConnection, resumed] = await compare(tcp, 'tcp')
  const question = (what: string, other = 'static mTLS') => `CPU time of two sidecars for ${what}, against ${other}`
  return [
    benchResult(question('an HTTP request'), 'µs', request, staticRequest, { ratioAtMost: 1.15 }),
    benchResult(question('an HTTP request', '0.4.0'), 'µs', request, releasedRequest, NO_WORSE),
    benchResult(question('a new connection'), 'µs', connection, staticConnection, { ratioAtMost: 1.25 }),
    benchResult(`${question('a new connection')} with as large a session cache`, 'µs', connection, resumed),
  ]
}

export async function run(): Promise<readonly BenchResult[]> {
  const earlier = { ...FEDERATED, ...baselineRelease() }
  const calls = await withFleet(FEDERATED, (fleet) => withFleet(earlier, (released) => callCost(fleet, released)))
  return [...(await startCost()), ...calls]
}
