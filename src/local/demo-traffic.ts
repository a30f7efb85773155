/**
 * `hanse up -demo-traffic`: makes a few calls per second through the mesh.
 */
import { errorMessageOf, sleep, systemClock } from '#base'
import { HttpClient } from '#client'
import { DemoShop, type DemoTrafficTarget, randomExponentialDelayMs } from './demo-shop.ts'
import type { DatacenterPlan, LocalFederationPlan } from './plan.ts'

const CALL_TIMEOUT_MS = 3_000

export interface DemoTrafficOptions {
  /**
   * Whether to run the demo shop. False with -data-dir, so that the shop's services, tokens and intentions are not
   * persisted.
   */
  readonly hasShop: boolean
  /** Returns a client with the management token. */
  readonly clientOf: (datacenter: DatacenterPlan) => HttpClient
  readonly print: (line: string) => void
  readonly signal: AbortSignal
}

/** Generates traffic until the signal aborts. Never rejects, because the federation is useful without the demo. */
export async function runDemoTraffic(
  plan: LocalFederationPlan,
  { hasShop, clientOf, print, signal }: DemoTrafficOptions,
): Promise<void> {
  const hellos = plan.datacenters.map(({ ports }) => keepCalling({ port: ports.upstream, perSecond: 1 }, signal))
  const shop = new DemoShop(plan, clientOf, signal)
  try {
    if (hasShop) await Promise.all((await shop.start()).map((route) => keepCalling(route, signal)))
  } catch (error) {
    if (!signal.aborted) print(`WARNING: failed to start the demo shop: ${errorMessageOf(error)}`)
  }
  await Promise.all([...hellos, shop.stopped()])
}

async function keepCalling({ port, perSecond }: DemoTrafficTarget, signal: AbortSignal): Promise<void> {
  const client = new HttpClient({ address: `127.0.0.1:${port}` })
  while (!signal.aborted) {
    // Ignore errors. Some demo calls fail on purpose, so that the traffic metrics include failures.
    await client.request('GET', '/', { signal, timeoutMs: CALL_TIMEOUT_MS }).catch(() => undefined)
    await sleep(systemClock, randomExponentialDelayMs(1000 / perSecond), signal).catch(() => undefined)
  }
  client.close()
}
