/**
 * The steps that give each of the fleet's Services one config entry in the federation, and then a local copy of it.
 */
import assert from 'node:assert/strict'
import { type Fleet, inParallel, numbers, serviceName } from '../../test/support/fleet/fleet.ts'
import type { Figures, Meter } from './meter.ts'
import type { Reports } from './reports.ts'

interface Scenario {
  readonly fleet: Fleet
  readonly meter: Meter
  readonly services: number
  readonly reports?: Reports
}

const CALLERS = 10
const VERSIONS = { first: 0, edited: 1, differing: 2 }
const KINDS = [
  'service-intentions',
  'service-defaults',
  'service-router',
  'service-splitter',
  'service-resolver',
] as const

/** The versions of an entry have the same size, so that the proxies' configuration does not grow. */
function entryOf(service: number, services: number, version: number) {
  const before = (distance: number) => serviceName((service + services - distance) % services)
  const [Kind, Name, timeout] = [KINDS[service % KINDS.length]!, serviceName(service), `${5 + version}s`]
  const callers = [...numbers(CALLERS - 1), CALLERS - 1 + version].map((at) => before(at + 1))
  const fields = {
    'service-intentions': { Sources: callers.map((caller) => ({ Name: caller, Action: 'allow' })) },
    'service-defaults': { Protocol: 'http', MaxInboundConnections: 1_000 + version },
    'service-router': {
      Routes: [{ Match: { HTTP: { PathPrefix: '/api' } }, Destination: { RequestTimeout: timeout } }],
    },
    'service-splitter': { Splits: [{ Weight: 90 - version }, { Weight: 10 + version, Service: before(1) }] },
    'service-resolver': { ConnectTimeout: timeout },
  }
  return { Kind, Name, ...fields[Kind] }
}

/** The Meta with which a controller writes a resource's entry. */
const originOf = (name: string) => ({
  'external-source': 'kubernetes',
  'consul.hashicorp.com/source-datacenter': 'dc1',
  'hanse/kubernetes-resource': name.replace('_', '/'),
})

async function writeEntries({ fleet, meter, services, reports }: Scenario, version: number): Promise<Figures> {
  if (reports) reports.isPaused = true
  await inParallel(numbers(services), (service) => fleet.put('/v1/config', entryOf(service, services, version)))
  await meter.settle()
  if (reports) reports.isPaused = false
  return { entries: services }
}

/** Writes the local copies as a controller does, and counts the xDS responses that they cause. */
async function writeCopies({ fleet, meter, services, reports }: Scenario, version: number): Promise<Figures> {
  const { client } = fleet.datacenter
  if (reports) reports.isPaused = true
  await meter.settle()
  const before = fleet.totals.responses
  await inParallel(numbers(services), (service) => {
    const entry = entryOf(service, services, version)
    const body = { ...entry, Meta: originOf(entry.Name) }
    return client.json('PUT', '/v1/internal/local-entries', { body, query: { published: true } })
  })
  await meter.settle()
  const effective = (await client.json('GET', '/v1/effective-config/')) as readonly Readonly<Record<string, unknown>>[]
  const local = effective.filter(({ Origin }) => Origin === 'resource')
  assert.equal(local.length, services, 'not all local entries apply')
  const different = local.filter(({ Digest, FederationDigest }) => Digest !== FederationDigest)
  assert.equal(
    different.length,
    version === VERSIONS.edited ? 0 : services,
    "a wrong number of entries differ from the federation's",
  )
  if (reports) reports.isPaused = false
  return { entries: services, responses: fleet.totals.responses - before }
}

export const entries = (scenario: Scenario) => writeEntries(scenario, VERSIONS.first)
export const edit = (scenario: Scenario) => writeEntries(scenario, VERSIONS.edited)
export const identical = (scenario: Scenario) => writeCopies(scenario, VERSIONS.edited)
export const differing = (scenario: Scenario) => writeCopies(scenario, VERSIONS.differing)
