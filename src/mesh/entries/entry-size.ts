/**
 * The size limits of one config entry. Within them, every reader can decode it: a server that gets it from a client agent or a
 * secondary datacenter, and anything that finds it nested in a response.
 */
import {
  CONFIG_ENTRY_SCHEMAS,
  type ConfigEntry,
  codecError,
  decode,
  encodeConfigEntry,
  type Kind,
  MAX_WRITTEN_DEPTH,
} from '#codec'
import { MAX_CHAIN_BYTES, MIB, sizeOf, TARGET_BYTES } from '../chains/size.ts'
import { firstNewProblem } from './envoy/new-problems.ts'
import { MAX_EXTENSIONS } from './envoy/proxies.ts'

/** Each target is a priority of an aggregate cluster, whose settings depend on all the others. */
const MAX_FAILOVER_TARGETS = 256
/** Below MSGPACK_REQUEST_LIMITS, which also cover the request around the entry. */
const ENTRY_LIMITS = { records: 16_000, values: 900_000 }
/** The encoding of an entry has up to three versions of a field, for older readers. */
const MAX_ENCODED_COPIES = 3

function measure(entry: ConfigEntry | undefined): { depth: number; values: number } {
  const found = { depth: 0, values: 0 }
  const visit = (value: unknown, depth: number) => {
    found.values++
    if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return
    found.depth = Math.max(found.depth, depth)
    for (const member of Object.values(value)) visit(member, depth + 1)
  }
  visit(entry, 1)
  return found
}

function fitsRequest(entry: ConfigEntry): boolean {
  const schema: Kind<unknown> = CONFIG_ENTRY_SCHEMAS[entry.Kind]
  try {
    decode(schema, encodeConfigEntry(entry), ENTRY_LIMITS)
    return true
  } catch (error) {
    if (codecError.is(error, 'MSGPACK_LIMIT')) return false
    throw error
  }
}

function* exceededLimits(entry: ConfigEntry, values: number): Generator<string> {
  if (values * MAX_ENCODED_COPIES > ENTRY_LIMITS.records && !fitsRequest(entry))
    yield `the entry exceeds the limit of ${ENTRY_LIMITS.records} objects and ${ENTRY_LIMITS.values} values`
  if ('EnvoyExtensions' in entry && (entry.EnvoyExtensions?.length ?? 0) > MAX_EXTENSIONS)
    yield `EnvoyExtensions must have ${MAX_EXTENSIONS} items or fewer`
  if (entry.Kind !== 'service-resolver') return
  const failovers = Object.values(entry.Failover ?? {})
  if (
    failovers.some(({ Targets, Datacenters }) => ((Targets?.length || Datacenters?.length) ?? 0) > MAX_FAILOVER_TARGETS)
  )
    yield `a Failover must have ${MAX_FAILOVER_TARGETS} Targets or Datacenters or fewer`
  // Mesh and terminating gateways render every subset, also those that no chain uses.
  if (Object.keys(entry.Subsets ?? {}).length * (TARGET_BYTES + sizeOf(entry.LoadBalancer)) > MAX_CHAIN_BYTES)
    yield `Subsets would take more than ${MAX_CHAIN_BYTES / MIB} MiB of configuration, each with a copy of LoadBalancer`
}

/** Returns the limit that an entry exceeds, unless its previous version did: that must not block a new deny. */
export function findEntrySizeProblem(entry: ConfigEntry, previous: ConfigEntry | undefined): string | undefined {
  const { depth, values } = measure(entry)
  if (depth > MAX_WRITTEN_DEPTH && depth > measure(previous).depth)
    return `the entry is nested ${depth} levels deep; the limit is ${MAX_WRITTEN_DEPTH}`
  return firstNewProblem(exceededLimits(entry, values), () => (previous ? exceededLimits(previous, Infinity) : []))
}
