/**
 * Helpers for tests of `hanse federation promote`: the command, what each datacenter takes for the primary, and
 * services that call each other across datacenters.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import { errorMessageOf } from '#base'
import { findFreePorts } from '#local'
import type { Datacenter } from './datacenter.ts'
import { eventually } from './eventually.ts'
import type { TestBed } from './federation.ts'

/** Passing from the start, because the default check runs only every ten seconds. */
const ALIVE = { Name: 'alive', TTL: '1h', Status: 'passing' }
const CALL_PAUSE_MS = 40

/** Runs a `hanse` command line against a datacenter. */
export function hanseAt(bed: TestBed, { host, ports }: Datacenter, line: string, token = '') {
  const env = { CONSUL_HTTP_ADDR: `${host}:${ports.http}`, CONSUL_HTTP_TOKEN: token }
  return bed.programs.hanse(line.split(' ').slice(1), env)
}

export async function primaryOf({ client }: Datacenter): Promise<string> {
  const self = (await client.json('GET', '/v1/agent/self')) as { Config: { PrimaryDatacenter: string } }
  return self.Config.PrimaryDatacenter
}

export function untilFollowing(primary: string, datacenters: readonly Datacenter[]): Promise<number> {
  return eventually(`${datacenters.map(({ name }) => name)} follow ${primary}`, async () => {
    for (const each of datacenters) assert.equal(await primaryOf(each), primary, each.name)
  })
}

export function writeEntry({ client }: Datacenter, Name: string) {
  return client.expect('PUT', '/v1/config', { body: { Kind: 'service-defaults', Name, Protocol: 'http' } })
}

export async function entryNames({ client }: Datacenter): Promise<readonly string[]> {
  const entries = (await client.json('GET', '/v1/config/service-defaults')) as { Name: string }[]
  return entries.map(({ Name }) => Name)
}

/** Writes a config entry through each datacenter, and waits until all have replicated those entries and the CA roots. */
export async function replicatesEverywhere(prefix: string, datacenters: readonly Datacenter[]): Promise<void> {
  const names = datacenters.map(({ name }) => `${prefix}-${name}`)
  for (const each of datacenters) {
    await eventually(`${each.name} accepts a write`, () => writeEntry(each, `${prefix}-${each.name}`))
  }
  await eventually('every datacenter has every entry', async () => {
    for (const each of datacenters) {
      const found = await entryNames(each)
      for (const name of names) assert.ok(found.includes(name), `${each.name} lacks ${name}`)
    }
  })
  await eventually('all datacenters have one trust domain', async () => {
    const roots = await Promise.all(datacenters.map(({ client }) => client.json('GET', '/v1/connect/ca/roots')))
    assert.equal(new Set((roots as { TrustDomain: string }[]).map(({ TrustDomain }) => TrustDomain)).size, 1)
  })
}

/** One service in each datacenter, with the service of every other datacenter as an upstream. */
export class CallingServices {
  readonly #apps: Server[] = []
  readonly #routes: { readonly from: string; readonly to: string; readonly port: number }[] = []

  /** @param tokenIn - returns the token for a datacenter's sidecar */
  async start(datacenters: readonly Datacenter[], tokenIn: (datacenter: Datacenter) => Promise<string>) {
    for (const where of datacenters) {
      const app = createServer((_, response) => response.end(where.name)).listen(0, '127.0.0.1')
      this.#apps.push(app)
      await once(app, 'listening')
      const [Port, ...ports] = await findFreePorts(datacenters.length)
      const others = datacenters.filter((each) => each !== where)
      const routes = others.map(({ name }, at) => ({ from: where.name, to: name, port: ports[at] ?? 0 }))
      this.#routes.push(...routes)
      const Upstreams = routes.map(({ to, port }) => ({
        ...{ DestinationName: 'app', Datacenter: to, LocalBindPort: port },
        MeshGateway: { Mode: 'local' },
      }))
      const Connect = { SidecarService: { Port, Checks: [ALIVE], Proxy: { Upstreams } } }
      const body = { Name: 'app', Address: '127.0.0.1', Port: (app.address() as AddressInfo).port, Connect }
      await where.client.expect('PUT', '/v1/agent/service/register', { body })
      where.startSidecar('app', await tokenIn(where))
    }
    await this.untilWorking(datacenters)
  }

  stop(): void {
    for (const app of this.#apps) app.close()
  }

  untilWorking(datacenters: readonly Datacenter[]): Promise<number> {
    return eventually('all services reach each other', async () => assert.deepEqual(await this.#round(datacenters), []))
  }

  /** Makes calls among these datacenters for as long as `change` runs, and fails if any call fails. */
  async whileCalling(datacenters: readonly Datacenter[], change: () => Promise<void>): Promise<void> {
    const failures: string[] = []
    let isOver = false
    const calling = (async () => {
      while (!isOver) {
        failures.push(...(await this.#round(datacenters)))
        await delay(CALL_PAUSE_MS)
      }
      failures.push(...(await this.#round(datacenters)))
    })()
    try {
      await change()
    } finally {
      isOver = true
      await calling
    }
    assert.deepEqual(failures, [])
  }

  /** Calls the service in `to` on a new connection. @returns the datacenter that has responded, or the error */
  call(from: string, to: string): Promise<string> {
    const port = this.#routes.find((route) => route.from === from && route.to === to)?.port
    const options = { headers: { connection: 'close' }, signal: AbortSignal.timeout(15_000) }
    return fetch(`http://127.0.0.1:${port}`, options).then((answer) => answer.text(), errorMessageOf)
  }

  /** Makes one call on a new connection in each direction. @returns the failures */
  async #round(datacenters: readonly Datacenter[]): Promise<string[]> {
    const names = datacenters.map(({ name }) => name)
    const calls = this.#routes
      .filter(({ from, to }) => names.includes(from) && names.includes(to))
      .map(async ({ from, to }) => {
        const text = await this.call(from, to)
        return text === to ? [] : [`${new Date().toISOString()} ${from} to ${to}: ${text}`]
      })
    return (await Promise.all(calls)).flat()
  }
}
