/**
 * What a real Envoy costs in the recommended set-up: its start with 300 upstreams, and the CPU time of two sidecars for
 * a request and for a new connection, and how many connections resume a TLS session. Requires HANSE_ENVOY, the path of an
 * Envoy binary.
 *
 * The baselines are the previous release, and a minimal static configuration with TLS 1.3 (static-envoys.ts). The pairs are
 * loaded alternately in short rounds, because machine speed drifts.
 */
import { findFreePorts } from '#local'
import type { Envoy } from '../../test/support/envoy.ts'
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
/** The instances of the Service whose new connections are timed, and of the one whose resumed sessions are counted. */
const INSTANCES = { timed: sized(5, 2), counted: sized(10, 2) }
const ROUNDS = sized(15, 1)
/** The work of each concurrent client in one round. */
const LOADS = { http: { connections: 1, requests: 200 }, tcp: { connections: 20, requests: 1 } }
type Protocol = keyof typeof LOADS

/** A caller's sidecar and those of the instances that it calls, and the port that leads through them. */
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

/** Measures the start of a sidecar that may call every Service. The baseline has the server of the previous release. */
async function startCost(): Promise<BenchResult[]> {
  const now = await measureStart({})
  const baseline = baselineRelease()
  const released = await measureStart(baseline)
  const question = (what: string) => `An Envoy with ${UPSTREAMS} upstreams: ${what}, against ${baseline.version}`
  return [
    benchResult(question('CPU time until it is ready'), 's', now.cpuS, released.cpuS),
    benchResult(question('anonymous memory'), 'MiB', now.mib, released.mib, NO_WORSE),
  ]
}

/** Starts the sidecars of two new Services, in a fleet that has invited another datacenter. */
export async function meshPair(
  fleet: Fleet,
  protocol: Protocol | 'grpc',
  applicationPort: number,
  instances = 1,
): Promise<Pair & { readonly called: readonly Envoy[] }> {
  const [port = 0] = await findFreePorts(1)
  const [callee, caller] = [fleet.addPod(fleet.pods.size), fleet.addPod(fleet.pods.size)]
  const replicas = numbers(instances - 1).map(() => fleet.addPod(callee.service))
  for (const { service } of [callee, caller]) fleet.putService(service, protocol)
  await fleet.write()
  const DestinationName = serviceName(callee.service)
  await fleet.put('/v1/config', { Kind: 'service-defaults', Name: DestinationName, Protocol: protocol })
  await fleet.setIntentions(
    DestinationName,
    numbers(CALLERS).map((at) => serviceName(caller.service + 100 * at)),
  )
  const called: Envoy[] = []
  for (const pod of [callee, ...replicas]) called.push(await startSidecar(fleet, pod, { applicationPort }))
  const calling = await startSidecar(fleet, caller, { Upstreams: [{ DestinationName, LocalBindPort: port }] })
  await Promise.all(called.map(untilIssuersAreChecked))
  return { port, envoys: [calling, ...called].map(({ program }) => program), called }
}

async function staticPair(fleet: Fleet, protocol: Protocol, applicationPort: number): Promise<Pair> {
  const [port = 0, inbound = 0] = await findFreePorts(2)
  const identity = await staticIdentity(fleet)
  const configs = [
    callingSidecar(port, inbound, identity, protocol, { max_session_keys: 2 * CONCURRENCY }),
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

async function listenerTlsCount(envoys: readonly Envoy[], name: string): Promise<number> {
  const query = { filter: `^listener\\..*\\.ssl\\.${name}$` }
  const responses = await Promise.all(envoys.map(({ admin }) => admin.expect('GET', '/stats', { query })))
  const counts = responses.flatMap(({ body }) => [...String(body).matchAll(/: (\d+)$/gm)])
  return counts.reduce((sum, [, count]) => sum + Number(count), 0)
}

/** Returns the percentage of new connections that resume a TLS session, once the caller has called every instance. */
async function resumedPercent(fleet: Fleet, applicationPort: number): Promise<number> {
  const pair = await meshPair(fleet, 'tcp', applicationPort, INSTANCES.counted)
  const counts = () => Promise.all(['handshake', 'session_reused'].map((name) => listenerTlsCount(pair.called, name)))
  await untilCallSucceeds(pair.port)
  await round(pair, 'tcp')
  const [handshakesBefore = 0, resumedBefore = 0] = await counts()
  for (const _ of numbers(sized(3, 1))) await round(pair, 'tcp')
  const [handshakes = 0, resumed = 0] = await counts()
  return (100 * (resumed - resumedBefore)) / (handshakes - handshakesBefore)
}

/** Measures calls in a federation with issuer binding. */
async function callCost(fleet: Fleet, released: Fleet, version: string): Promise<BenchResult[]> {
  for (const { datacenter, bed } of [fleet, released]) {
    datacenter.startGateway(await bed.address())
    await invite(datacenter, 'dc2')
  }
  const [app = 0] = await findFreePorts(1)
  runEnvoy(fleet, 'application', application(app))
  const costsOf = async (protocol: Protocol, instances: number) => {
    const pairs = [
      await meshPair(fleet, protocol, app, instances),
      await meshPair(released, protocol, app, instances),
      await staticPair(fleet, protocol, app),
    ]
    return compare(pairs, protocol)
  }
  const [request = 0, releasedRequest, staticRequest] = await costsOf('http', 1)
  const [connection = 0, releasedConnection, staticConnection] = await costsOf('tcp', INSTANCES.timed)
  const [resumed, releasedResumed] = [await resumedPercent(fleet, app), await resumedPercent(released, app)]
  const question = (what: string, other: string) => `CPU time of two sidecars for ${what}, against ${other}`
  const toOneOf = (instances: number) => `a new connection to one of ${instances} instances`
  return [
    benchResult(question('an HTTP request', 'static mTLS'), 'µs', request, staticRequest, { ratioAtMost: 1.15 }),
    benchResult(question('an HTTP request', version), 'µs', request, releasedRequest, NO_WORSE),
    benchResult(question(toOneOf(INSTANCES.timed), version), 'µs', connection, releasedConnection, {
      ratioAtMost: 0.85,
    }),
    benchResult(question(toOneOf(INSTANCES.timed), 'static mTLS with one'), 'µs', connection, staticConnection),
    benchResult(
      `Resumed TLS sessions with ${INSTANCES.counted} instances, against ${version}`,
      '%',
      resumed,
      releasedResumed,
      { valueAtLeast: 95 },
    ),
  ]
}

export async function run(): Promise<readonly BenchResult[]> {
  const earlier = { ...FEDERATED, ...baselineRelease() }
  const calls = await withFleet(FEDERATED, (fleet) =>
    withFleet(earlier, (released) => callCost(fleet, released, earlier.version)),
  )
  return [...(await startCost()), ...calls]
}
