/**
 * ConfigEntry.*: operations on config entries, by kind and name. They are written only in the primary datacenter and
 * replicated to every secondary, so reads work while the primary is unreachable. Only exported-services is each
 * datacenter's own.
 *
 * Source: docs/protocol/rpc.md §4, §10, §11.
 */
import {
  bool,
  type ConfigEntry,
  ConfigEntryDeleteResponse,
  type ConfigEntryKind,
  ConfigEntryListAllRequest,
  ConfigEntryQuery,
  ConfigEntryRequest,
  ConfigEntryResponse,
  compileFilter,
  configEntryName,
  downgradeEntryForConsul,
  downgradeNamespaceDestinations,
  IndexedConfigEntries,
  IndexedGenericConfigEntries,
  isConfigEntryKind,
  ServiceConfigRequest,
  ServiceConfigResponse,
} from '#codec'
import {
  isPerDatacenterKind,
  meshError,
  normalizeAndHashEntry,
  validateConfigEntryDelete,
  validateConfigEntryWrite,
  validateEntry,
} from '#mesh'
import { authorizeDestination } from '../address-claims.ts'
import { QUERY_META_FIELDS, structWithCustomEncoding } from '../encoded-body.ts'
import { endpointError } from '../errors.ts'
import { configEntryFilterFields } from '../filter-fields.ts'
import { type CallContext, defineReadOperation, defineWriteOperation } from '../operation.ts'
import { bindApiGateways } from './api-gateway-bindings.ts'
import { requireEnforceableIntentions, requirePrimarySupportsIntention } from './caller-datacenters.ts'
import { filterConfigEntries, requireConfigEntryRead, requireConfigEntryWrite } from './config-entry-acl.ts'
import { forOlderConsul, forReplicatingServer } from './consul-readers.ts'
import { requireMembersKnowRestrictions, requirePrimaryKnowsEntry } from './consul-writes.ts'
import { requireMembersServeDestination, requirePrimaryServesDestination } from './destination-support.ts'
import { configEntrySourceForReads, configEntrySourceForWrites } from './entry-source.ts'
import { rejectHiddenKey, requireKeysForReplica, withoutForbiddenKey } from './private-keys.ts'
import { validateResolverSubsets } from './subset-checks.ts'
import { requirePrimaryStoresTrafficPolicies, withoutTrafficPolicies } from './traffic-policy-support.ts'
import { hasCurrentDefaults, keepHashIfUnchanged, resolveDefaults } from './unchanged-defaults.ts'

export { listEntryResources } from './entry-resources.ts'
export { applyLocalEntry, listEffectiveEntries, listLocalEntries } from './local-entries.ts'
export { applyLocalIntentions, listLocalIntentions } from './local-intentions.ts'

const request = structWithCustomEncoding(ConfigEntryRequest, {
  Kind: true,
  Op: true,
  Datacenter: true,
  Entry: true,
  Token: true,
})

/** The kinds returned to clients that do not list the kinds they support. */
const LEGACY_KINDS: readonly ConfigEntryKind[] = [
  'service-defaults',
  'proxy-defaults',
  'service-router',
  'service-splitter',
  'service-resolver',
  'ingress-gateway',
  'terminating-gateway',
]

const UPSERTS: ReadonlySet<string> = new Set(['', 'upsert', 'upsert-with-status'])
const CONDITIONAL_UPSERTS: ReadonlySet<string> = new Set(['cas', 'upsert-cas'])

/** Returns the request's config entry. @throws HanseError ENTRY_KIND for an unknown kind */
function entryOf({ Kind, Entry }: ConfigEntryRequest): ConfigEntry {
  if (Entry === null) throw meshError('ENTRY_KIND', { kind: Kind })
  return Entry
}

const isPerDatacenter = ({ Entry }: ConfigEntryRequest): boolean => isPerDatacenterKind(Entry?.Kind ?? '')

/** Validates the name of a config entry kind. @throws HanseError ENTRY_KIND */
function kindOf(kind: string): ConfigEntryKind {
  if (!isConfigEntryKind(kind)) throw meshError('ENTRY_KIND', { kind })
  return kind
}

/** Writes an entry. A `cas` operation writes only if `ModifyIndex` still matches, and returns false otherwise. */
export const apply = defineWriteOperation({
  name: 'ConfigEntry.Apply',
  args: request,
  reply: bool,
  scope: 'primary',
  isPerDatacenter,
  authorize(args, permissions, facts) {
    const entry = entryOf(args)
    requireConfigEntryWrite(entry, permissions)
    authorizeDestination(permissions, facts, entry)
  },
  checkSent({ Entry, Op }, datacenter, ports) {
    requirePrimarySupportsIntention(ports, datacenter, Entry)
    if (Entry === null || Op.startsWith('delete')) return
    requirePrimaryKnowsEntry(ports, datacenter, Entry)
    requirePrimaryServesDestination(ports, datacenter, Entry)
    requirePrimaryStoresTrafficPolicies(ports, datacenter, Entry)
  },
  async run(context, args) {
    const given = entryOf(args)
    if (args.Op === 'delete' || args.Op === 'delete-cas') return remove(context, given, args.Op === 'delete-cas')
    const conditional = CONDITIONAL_UPSERTS.has(args.Op)
    if (!conditional && !UPSERTS.has(args.Op)) {
      throw endpointError('INVALID_REQUEST', { text: `Invalid config entry operation "${args.Op}"` })
    }
    rejectHiddenKey(given)
    validateEntry(normalizeAndHashEntry(given))
    return upsert(context, given, conditional)
  },
})

async function upsert(
  { state, datacenter, ports }: CallContext,
  entry: ConfigEntry,
  conditional: boolean,
): Promise<boolean> {
  const name = configEntryName(entry)
  const { value } = await state.write((tx) => {
    const old = tx.federationEntries.get(entry.Kind, name)
    if (conditional && (old?.ModifyIndex ?? 0) !== entry.ModifyIndex) return false
    const stored = validateConfigEntryWrite(configEntrySourceForWrites(tx, ports), entry, datacenter)
    validateResolverSubsets(tx, old, stored)
    requireEnforceableIntentions(ports, tx, old, stored)
    requireMembersKnowRestrictions(ports, old, stored)
    requireMembersServeDestination(ports, tx, old, stored)
    tx.putConfigEntry(keepHashIfUnchanged(old, stored))
    bindApiGateways(tx, entry.Kind)
    return true
  })
  return value
}

async function remove(
  { state, datacenter, ports }: CallContext,
  entry: ConfigEntry,
  conditional: boolean,
): Promise<boolean> {
  const name = configEntryName(entry)
  const { value } = await state.write((tx) => {
    const old = tx.federationEntries.get(entry.Kind, name)
    if (conditional && (old?.ModifyIndex ?? 0) !== entry.ModifyIndex) return false
    // Deleting a missing entry succeeds.
    if (old === undefined) return true
    validateConfigEntryDelete(configEntrySourceForWrites(tx, ports), entry.Kind, name, datacenter)
    const deleted = tx.deleteConfigEntry(entry.Kind, name)
    bindApiGateways(tx, entry.Kind)
    return deleted
  })
  return value
}

/** Deletes an entry. `delete-cas` deletes only if `ModifyIndex` still matches. */
export const destroy = defineWriteOperation({
  name: 'ConfigEntry.Delete',
  args: request,
  reply: ConfigEntryDeleteResponse,
  scope: 'primary',
  isPerDatacenter,
  authorize: (args, permissions) => requireConfigEntryWrite(entryOf(args), permissions),
  async run(context, args) {
    return { Deleted: await remove(context, entryOf(args), args.Op === 'delete-cas') }
  },
})

export const get = defineReadOperation({
  name: 'ConfigEntry.Get',
  args: ConfigEntryQuery,
  reply: structWithCustomEncoding(ConfigEntryResponse, { Entry: true, ...QUERY_META_FIELDS }),
  scope: 'datacenter',
  check: ({ Kind }) => void kindOf(Kind),
  authorize: ({ Kind, Name }, permissions) => requireConfigEntryRead(kindOf(Kind), Name, permissions),
  query: (tx, { Kind, Name }) => {
    const Entry = tx.federationEntries.get(kindOf(Kind), Name) ?? null
    return { ...ConfigEntryResponse.zero(), Entry }
  },
  filter(reply, permissions, _, tx) {
    const Entry = reply.Entry && withoutForbiddenKey(reply.Entry, permissions, tx)
    return { reply: { ...reply, Entry }, filtered: Entry !== reply.Entry }
  },
  adaptReply: forOlderConsul<ConfigEntryResponse>((version, reply) => ({
    ...reply,
    Entry: reply.Entry && downgradeEntryForConsul(version, reply.Entry),
  })),
})

export const list = defineReadOperation({
  name: 'ConfigEntry.List',
  args: ConfigEntryQuery,
  reply: structWithCustomEncoding(IndexedConfigEntries, { Kind: true, Entries: true, ...QUERY_META_FIELDS }),
  scope: 'datacenter',
  check: ({ Kind }) => void kindOf(Kind),
  query: (tx, { Kind }) => {
    return { ...IndexedConfigEntries.zero(), Kind, Entries: tx.federationEntries.ofKind(kindOf(Kind)) }
  },
  filter(reply, permissions, _, tx) {
    const { items, filtered } = filterConfigEntries(reply.Entries ?? [], permissions, tx)
    return { reply: { ...reply, Entries: items }, filtered }
  },
  select: (reply, { Filter }) => ({ ...reply, Entries: applyFilter(reply.Entries ?? [], Filter) }),
  adaptReply: forOlderConsul<IndexedConfigEntries>((version, reply) => ({
    ...reply,
    Entries: reply.Entries?.map((entry) => downgradeEntryForConsul(version, entry)) ?? null,
  })),
})

/**
 * Removes `PrioritizeByLocality` from a service-resolver. The client may be a Consul community edition server, which
 * would reject a replicated entry that has this field.
 */
function withoutLocality(entry: ConfigEntry): ConfigEntry {
  if (entry.Kind !== 'service-resolver' || entry.PrioritizeByLocality === null) return entry
  return normalizeAndHashEntry({ ...entry, PrioritizeByLocality: null })
}

/**
 * Lists the entries of the kinds that the client supports. A client cannot decode the response at all if it contains
 * even one entry of an unknown kind.
 */
export const listAll = defineReadOperation({
  name: 'ConfigEntry.ListAll',
  args: ConfigEntryListAllRequest,
  reply: structWithCustomEncoding(IndexedGenericConfigEntries, { Entries: true, ...QUERY_META_FIELDS }),
  scope: 'datacenter',
  // A secondary without a replication token would take an empty list for the deletion of every entry.
  authorize: (_, permissions) => permissions.needMoreThanCatalog(),
  query: (tx, { Kinds, NamespaceWildcards, TrafficPolicies }) => {
    const known: ReadonlySet<string> = new Set(Kinds?.length ? Kinds : LEGACY_KINDS)
    const stored = tx.federationEntries.all().filter(({ Kind }) => known.has(Kind))
    const all = TrafficPolicies ? stored : stored.map(withoutTrafficPolicies)
    const Entries = NamespaceWildcards ? all : downgradeNamespaceDestinations(all).map(withoutLocality)
    return { ...IndexedGenericConfigEntries.zero(), Entries }
  },
  filter(reply, permissions, { NamespaceWildcards }, tx) {
    const { items, filtered } = filterConfigEntries(reply.Entries ?? [], permissions, tx)
    // Only Hanse sets this field, and its secondaries reject a filtered list themselves.
    if (filtered && !NamespaceWildcards) requireKeysForReplica(items)
    return { reply: { ...reply, Entries: items }, filtered }
  },
  select: (reply, { Filter }) => ({ ...reply, Entries: applyFilter(reply.Entries, Filter) }),
  adaptReply: forReplicatingServer,
})

/** Returns the entries that match a filter expression. @throws HanseError FILTER_INVALID, with Consul's text */
function applyFilter(entries: readonly ConfigEntry[], filter: string): readonly ConfigEntry[] {
  if (filter === '') return entries
  const matches = compileFilter(filter, configEntryFilterFields)
  return entries.filter((entry) => matches({ ...entry, Name: configEntryName(entry) }))
}

/** Returns the merged defaults for a service and its upstreams. */
export const resolveServiceConfig = defineReadOperation({
  name: 'ConfigEntry.ResolveServiceConfig',
  args: ServiceConfigRequest,
  reply: structWithCustomEncoding(ServiceConfigResponse, {
    ProxyConfig: true,
    UpstreamConfigs: true,
    MeshGateway: true,
    Expose: true,
    TransparentProxy: true,
    MutualTLSMode: true,
    Mode: true,
    Destination: true,
    AccessLogs: true,
    RateLimits: true,
    Meta: true,
    EnvoyExtensions: true,
    ...QUERY_META_FIELDS,
  }),
  scope: 'datacenter',
  authorize: ({ Name }, permissions) => permissions.needServiceConfig(Name),
  query: (tx, request) => resolveDefaults(configEntrySourceForReads(tx), request),
  isCallerCurrent: hasCurrentDefaults,
})
