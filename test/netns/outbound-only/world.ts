/**
 * The federation of docs/reference/tunnels.md, with a round trip of 80 ms between any two datacenters.
 *
 *     dc2 ── NAT ─────────────────┬── load balancer ── dc1, the primary and hub
 *     dc3 ── NAT ── HTTP proxy ───┘
 *
 * Each datacenter runs the TCP service `app`, so each call to it is a new connection through all gateways.
 */
import assert from 'node:assert/strict'
import { errorMessageOf } from '#base'
import { eventually } from '../../support/eventually.ts'
import type { Service, Site } from '../wan/site.ts'
import { WanWorld } from '../wan/world.ts'
import { HttpProxy, LoadBalancer } from './middleboxes.ts'

/** The link of each datacenter. */
export const LINK = { delayMs: 20 }
/** Starts and stops all processes. */
export const world = new WanWorld()
/** The only way out of dc3. */
export const proxy = new HttpProxy()
/** The only address that dc1 publishes. */
export const balancer = new LoadBalancer()

const apps = new Map<Site, { readonly service: Service; readonly upstreams: readonly string[] }>()

/** Polls slowly, because an attempt crosses the WAN or starts a process. */
export const until = (what: string, attempt: () => unknown, pollMs = 250) => eventually(what, attempt, { pollMs })

/** Starts dc1. */
export async function startHub(): Promise<Site> {
  const hub = await world.startPrimary({ link: LINK, acceptTunnels: true, gateway: { wan: balancer.address } })
  balancer.backends = hub.gateways.map(({ wan }) => wan)
  await Promise.all([balancer.listen(), proxy.listen(), world.allow('app', 'app')])
  return hub
}

/** Starts dc2 and dc3. */
export function startMembers(): Promise<[Site, Site]> {
  const member = { link: LINK, outboundOnly: true, gateway: { flags: ['-outbound-only'] } }
  const env = { HTTPS_PROXY: proxy.url, NO_PROXY: '', no_proxy: '' }
  return Promise.all([
    world.startSecondary('dc2', { ...member, env: { HTTPS_PROXY: '', https_proxy: '' } }),
    world.startSecondary('dc3', { ...member, env, prepare: (link) => proxy.confine(link) }),
  ])
}

/** Starts `app`, with the other datacenters' as upstreams. @param more - further upstreams, such as "api in dc3" */
export async function startApp(site: Site, sites: readonly Site[], more: readonly string[] = []): Promise<void> {
  const names = [...sites.filter((each) => each !== site).map(({ name }) => `app in ${name}`), ...more]
  const upstreams = names
    .map((name) => name.split(' in '))
    .map(([DestinationName, Datacenter]) => ({ DestinationName, Datacenter }))
  apps.set(site, { service: await site.startService('app', { upstreams }), upstreams: names })
}

/** Returns a datacenter's `app`, and the names of its upstreams. */
export const appOf = (site: Site) => apps.get(site) ?? assert.fail(`${site.name} has no app`)

/** Calls an upstream of a datacenter's `app`. @returns the instance that responded, such as "api-1 in dc3" */
export function call(from: Site, upstream: string): Promise<string> {
  const { service, upstreams } = appOf(from)
  return service
    .call(upstreams.indexOf(upstream))
    .catch((error) => assert.fail(`${from.name} cannot call ${upstream}: ${errorMessageOf(error)}`))
}

/** Asserts that one datacenter's `app` reaches another's. */
export async function assertCall(from: Site, to: Site): Promise<void> {
  assert.equal(await call(from, `app in ${to.name}`), `app in ${to.name}`)
}

/** Returns a call for each direction between the datacenters. */
export const directions = (sites: readonly Site[]) =>
  sites.flatMap((from) => sites.filter((to) => to !== from).map((to) => () => assertCall(from, to)))

/** Waits until each direction has worked. */
export async function untilConnected(sites: readonly Site[]): Promise<void> {
  await Promise.all(directions(sites).map((each) => until('the call works', each)))
}

/** Runs a `hanse` command, and asserts its exit status. @returns its output */
export async function hanse(site: Site, line: string, status = 0): Promise<string> {
  const { code, output } = await site.hanse(line.split(' '))
  assert.equal(code, status, `${site.name}$ hanse ${line}\n${output}`)
  return output
}

/** Waits until no datacenter's status has a problem. */
export async function untilHealthy(sites: readonly Site[]): Promise<void> {
  for (const { name, datacenter } of sites)
    await until(`${name} is healthy`, async () => assert.deepEqual(await datacenter.problems(), []), 1_000)
}

/** Waits until a datacenter's status shows this many tunnels to another. */
export function untilTunnels(at: Site, to: Site, count: number): Promise<number> {
  const attempt = async () => {
    const { Tunnel } = await at.datacenter.statusOf(to.name)
    assert.equal(Tunnel?.Open, count, JSON.stringify(Tunnel))
  }
  return until(`${at.name} has ${count} tunnels to ${to.name}`, attempt, 1_000)
}
