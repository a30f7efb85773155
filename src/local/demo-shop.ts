/**
 * A demo web shop whose services call each other across two datacenters, so that a new federation has traffic to show.
 *
 * The applications and their built-in sidecars run in this process, because eight more processes would double the
 * federation's memory. They are registered, authorized and configured like any other service.
 */
import { once } from 'node:events'
import { createServer } from 'node:http'
import { Metrics, silentLogger, sleep, systemClock, systemRandom, uuid, waitForAbort } from '#base'
import { HttpClient, serviceHealthResource } from '#client'
import { CONFIG_GRACE_PERIODS_MS, reportSidecarTraffic, Sidecar, watchSidecarConfig } from '#proxy'
import { findFreePorts } from './free-ports.ts'
import type { DatacenterPlan, LocalFederationPlan } from './plan.ts'

const LOOPBACK = '127.0.0.1'
const POLL_MS = 250

/**
 * The shop's services, with their simulated latency and error rate. `datacenter` indexes
 * `LocalFederationPlan.datacenters`.
 */
const SERVICES = {
  'shop-web': { datacenter: 0, latencyMs: 20, errorShare: 0 },
  'shop-orders': { datacenter: 0, latencyMs: 25, errorShare: 0 },
  'shop-stock': { datacenter: 1, latencyMs: 5, errorShare: 0 },
  'shop-payments': { datacenter: 1, latencyMs: 120, errorShare: 0.08 },
} as const
type Name = keyof typeof SERVICES

const CALLS: readonly { from: Name; to: Name; perSecond: number; action: 'allow' | 'deny' }[] = [
  { from: 'shop-web', to: 'shop-orders', perSecond: 3, action: 'allow' },
  { from: 'shop-web', to: 'shop-stock', perSecond: 4, action: 'allow' },
  { from: 'shop-orders', to: 'shop-stock', perSecond: 1, action: 'allow' },
  { from: 'shop-orders', to: 'shop-payments', perSecond: 2, action: 'allow' },
  { from: 'shop-web', to: 'shop-payments', perSecond: 0.3, action: 'deny' },
]

/** The local port of a sidecar's upstream listener, and the rate at which the demo sends requests to that port. */
export interface DemoTrafficTarget {
  readonly port: number
  readonly perSecond: number
}

/** Returns a random duration with an exponential distribution. */
export const randomExponentialDelayMs = (meanMs: number): number => -Math.log(1 - systemRandom.float()) * meanMs

export class DemoShop {
  readonly #plan: LocalFederationPlan
  readonly #clientOf: (datacenter: DatacenterPlan) => HttpClient
  readonly #signal: AbortSignal
  readonly #running: Promise<unknown>[] = []

  /**
   * @param clientOf - returns a client with the management token
   * @param signal - stops the shop
   */
  constructor(plan: LocalFederationPlan, clientOf: (datacenter: DatacenterPlan) => HttpClient, signal: AbortSignal) {
    this.#plan = plan
    this.#clientOf = clientOf
    this.#signal = signal
  }

  /** Starts the services, and resolves when all are healthy. @returns the upstream ports to send demo traffic to */
  async start(): Promise<DemoTrafficTarget[]> {
    const names = Object.keys(SERVICES) as Name[]
    const ports = await findFreePorts(CALLS.length)
    for (const name of names) await this.#configure(name)
    for (const name of names) await this.#startService(name, ports)
    for (const name of names) {
      const client = this.#clientOf(this.#datacenterOf(name))
      const options = { query: { passing: true }, signal: this.#signal }
      while ((await client.get(serviceHealthResource(`${name}-sidecar-proxy`), options)).length === 0) {
        await sleep(systemClock, POLL_MS, this.#signal)
      }
    }
    return CALLS.map(({ perSecond }, index) => ({ port: ports[index] ?? 0, perSecond }))
  }

  /** Resolves when everything has stopped, after the signal has aborted. */
  async stopped(): Promise<void> {
    await Promise.allSettled(this.#running)
  }

  #datacenterOf(name: Name): DatacenterPlan {
    return this.#plan.datacenters[SERVICES[name].datacenter]!
  }

  #put(datacenter: DatacenterPlan, path: string, body: object): Promise<unknown> {
    return this.#clientOf(datacenter).expect('PUT', path, { body, signal: this.#signal })
  }

  async #configure(Name: Name): Promise<void> {
    const datacenter = this.#datacenterOf(Name)
    await this.#put(datacenter, '/v1/config', { Kind: 'service-defaults', Name, Protocol: 'http' })
    // With ACLs enabled, create no deny intentions: the default-deny policy blocks those calls, as in a real mesh.
    const calls = CALLS.filter(({ to, action }) => to === Name && (action === 'allow' || !this.#plan.acls))
    const Sources = calls.map(({ from, action }) => ({ Name: from, Action: action }))
    if (Sources.length > 0) await this.#put(datacenter, '/v1/config', { Kind: 'service-intentions', Name, Sources })
  }

  /**
   * Starts and registers a service and its sidecar.
   * @param upstreamPorts - the local bind port for each entry of CALLS
   */
  async #startService(Name: Name, upstreamPorts: readonly number[]): Promise<void> {
    const datacenter = this.#datacenterOf(Name)
    const [Port = 0, sidecarPort = 0] = await findFreePorts(2)
    await this.#serve(Name, Port)
    const token = this.#plan.acls ? uuid(systemRandom) : undefined
    if (token !== undefined) {
      const identity = { Description: `${Name} of the demo shop`, ServiceIdentities: [{ ServiceName: Name }] }
      await this.#put(datacenter, '/v1/acl/token', { SecretID: token, ...identity })
    }
    const Upstreams = CALLS.flatMap(({ from, to }, index) =>
      from === Name
        ? [{ DestinationName: to, Datacenter: this.#datacenterOf(to).name, LocalBindPort: upstreamPorts[index] }]
        : [],
    )
    const Checks = [{ Name: 'Connect Sidecar Listening', TCP: `${LOOPBACK}:${sidecarPort}`, Interval: '2s' }]
    await this.#put(datacenter, '/v1/agent/service/register', {
      ...{ Name, Address: LOOPBACK, Port, Meta: { demo: 'true' } },
      Connect: { SidecarService: { Port: sidecarPort, Proxy: { Upstreams }, Checks } },
    })
    const address = `${LOOPBACK}:${datacenter.ports.http}`
    const client = new HttpClient({ address, ...(token === undefined ? {} : { token }) })
    this.#running.push(this.#runSidecar(`${Name}-sidecar-proxy`, client))
  }

  async #serve(name: Name, port: number): Promise<void> {
    const { latencyMs, errorShare } = SERVICES[name]
    // Disable the keep-alive timeout. Closing an idle connection could race with the next call, which would show as an
    // error.
    const server = createServer({ keepAliveTimeout: 0 }, (_, response) => {
      const status = systemRandom.float() < errorShare ? 500 : 200
      systemClock.after(latencyMs / 2 + randomExponentialDelayMs(latencyMs / 2), () =>
        response.writeHead(status).end(`${name}\n`),
      )
    })
    await once(server.listen(port, LOOPBACK), 'listening')
    this.#running.push(waitForAbort(this.#signal).then(() => server.close().closeAllConnections()))
  }

  async #runSidecar(id: string, client: HttpClient): Promise<void> {
    const shared = { client, clock: systemClock, random: systemRandom, log: silentLogger, signal: this.#signal }
    const sidecar = new Sidecar({ ...shared, metrics: new Metrics() })
    await Promise.allSettled([
      watchSidecarConfig(id, sidecar, { ...shared, graceMs: CONFIG_GRACE_PERIODS_MS }),
      reportSidecarTraffic(id, sidecar.traffic, shared),
    ])
    sidecar.close()
    client.close()
  }
}
