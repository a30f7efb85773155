/**
 * The mesh that features.ts measures: a fleet with one pod for each Service, and every other kind of data in proportion.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { TRAFFIC_REPORT_INTERVAL_MS } from '#traffic'
import { type Fleet, inParallel, serviceName as name, namespaceOf, numbers } from '../../test/support/fleet/fleet.ts'
import { GATEWAY_NODE, registerGateway } from '../../test/support/fleet/gateways.ts'
import { peer, startMesh } from '../../test/support/peered-meshes.ts'
import { Reports } from '../fleet/reports.ts'
import { sized } from '../support/smoke.ts'

/** The service that all others may call. */
export const POPULAR = name(0)
export const PEER = 'partner'
const CALLERS = 5
const KEYS_PER_SERVICE = 10

export const limitOf = (Name: string, RequestsPerSecond: number) => ({
  Kind: 'service-defaults',
  Name,
  Protocol: 'http',
  RateLimits: { InstanceLevel: { Routes: [{ PathPrefix: '/api', PerCaller: { RequestsPerSecond } }] } },
})

const resolverOf = (at: number, ConnectTimeout: string) => ({
  Kind: 'service-resolver',
  Name: name(at),
  ConnectTimeout,
  Failover: { '*': { Service: name(at + 1) } },
})

async function writeEntries(fleet: Fleet, services: number): Promise<void> {
  const all = numbers(services)
  const every = (step: number) => all.filter((at) => at % step === 1)
  await fleet.setIntentions(POPULAR, all.slice(1).map(name))
  await inParallel(all, (at) => fleet.put('/v1/config', limitOf(name(at), 100)))
  await inParallel(every(5), async (at) => {
    await fleet.put('/v1/config', resolverOf(at, '5s'))
    await fleet.put('/v1/local-config', resolverOf(at, '6s'))
  })
  await inParallel(every(10), async (at) => {
    await fleet.put(`/v1/connect/intentions/blocks?source=retired${at}&destination=${name(at)}`, {})
    const Destination = { Addresses: [`192.0.2.${(at % 250) + 1}`], Port: 5000 + at }
    await fleet.put('/v1/config', { Kind: 'service-defaults', Name: `external${at}`, Destination })
    await fleet.setIntentions(`external${at}`, [name(at)])
  })
  const links = every(10).map((at) => ({ Name: `external${at}` }))
  await fleet.put('/v1/config', { Kind: 'terminating-gateway', Name: 'terminating-gateway', Services: links })
  await fleet.put('/v1/internal/namespace-policies', { Namespace: namespaceOf(1), Egress: 'audit' })
  const Services = every(2).map((at) => ({ Name: name(at), Consumers: [{ Peer: PEER }] }))
  await fleet.put('/v1/config', { Kind: 'exported-services', Name: 'default', Services })
}

async function writeAccess(fleet: Fleet, at: number): Promise<void> {
  const Name = `policy${at}`
  await fleet.put('/v1/acl/policy', { Name, Rules: `key_prefix "app${at}/" { policy = "write" }` })
  await fleet.put('/v1/acl/role', { Name: `role${at}`, Policies: [{ Name }] })
  await fleet.put('/v1/acl/token', { Description: `deploys ${name(at)}`, Roles: [{ Name: `role${at}` }] })
}

async function writeKeys(fleet: Fleet, at: number): Promise<void> {
  const keys = numbers(KEYS_PER_SERVICE).map((key) => ({
    KV: { Verb: 'set', Key: `app${at}/${key}`, Value: 'dHJ1ZQ==' },
  }))
  await fleet.put('/v1/txn', keys)
}

/** Starts and fills the fleet, and peers it. The proxies stay connected, but stop reporting, which would hide small costs. */
export async function fill(fleet: Fleet, services: number): Promise<Reports> {
  await fleet.start()
  const { datacenter, bed, token } = fleet
  await fleet.populate(services, services, CALLERS)
  await peer({ datacenter, token, peerName: PEER, gateway: undefined }, await startMesh(bed, 'dc3', 'shop'))
  await writeEntries(fleet, services)
  // The pods' logins add a token for each service.
  await inParallel(numbers(services / 5), (at) => writeAccess(fleet, at))
  await inParallel(numbers(services), (at) => writeKeys(fleet, at))
  await registerGateway(datacenter, 'terminating-gateway', 1)
  fleet.startGateway('terminating-gateway-1', GATEWAY_NODE, token)
  datacenter.startGateway(await bed.address())
  await fleet.connect()
  const reports = new Reports(fleet, services, services, [POPULAR])
  await sleep(sized(2.2, 0.2) * TRAFFIC_REPORT_INTERVAL_MS)
  reports.isPaused = true
  return reports
}
