/**
 * Intention.*: operations on single source-destination intentions. Such intentions are only a view: the
 * service-intentions config entries are what is stored and replicated. Writes run only in the primary.
 *
 * Source: docs/protocol/rpc.md §10.
 */

import { isDeepStrictEqual } from 'node:util'
import { aclError } from '#acl'
import { intentionPatternCovers, splitPeerSource, uuid } from '#base'
import {
  type ConfigEntry,
  downgradeIntentionsForConsul,
  IndexedIntentionMatches,
  IndexedIntentions,
  type Intention,
  IntentionCheckResponse,
  IntentionListRequest,
  IntentionQueryRequest,
  IntentionRequest,
  intentionAsEntry,
  type ServiceIntentions,
  string,
} from '#codec'
import {
  blockOfIntention,
  type ConfigEntrySource,
  createLegacyIntention,
  evaluateIntentions,
  findExactIntention,
  intentionById,
  listIntentions,
  matchBlocks,
  matchIntentions,
  meshError,
  removeIntention,
  removeLegacyIntention,
  sourceOfIntention,
  updateLegacyIntention,
  upsertIntention,
  validateConfigEntryDelete,
  validateConfigEntryWrite,
} from '#mesh'
import type { WriteTx } from '#state'
import { isDefaultIntentionAllow } from '../acl-settings.ts'
import { checkCasIndex } from '../check-and-set.ts'
import { endpointError } from '../errors.ts'
import { intentionFilterFields } from '../filter-fields.ts'
import { defineCallOperation, defineReadOperation, defineWriteOperation } from '../operation.ts'
import { readPeerIntentions } from '../peering/peer-access.ts'
import { type AclPermissions, filterVisibleItems, type TokenAgnosticPermissions } from '../permissions.ts'
import { applyFilterExpression } from '../selection.ts'
import { requireEnforceableIntentions, requirePrimarySupportsIntention } from './caller-datacenters.ts'
import { forOlderConsul } from './consul-readers.ts'
import { requireMembersKnowRestrictions, requirePrimaryKnowsEntry } from './consul-writes.ts'
import { findDestinationBypass } from './destination-access.ts'
import { checkEnforcedIntention } from './enforced-intentions.ts'
import { configEntrySourceForReads, configEntrySourceForWrites } from './entry-source.ts'

export { applyBlock, listBlocks } from './intention-blocks.ts'

/** Tells secondaries that intentions are stored in config entries, so there are no legacy intentions to replicate. */
const DATA_ORIGIN = 'config'

const invalid = (text: string): Error => endpointError('INVALID_REQUEST', { text })

/** Returns the request's intention. @throws HanseError INVALID_REQUEST if there is none */
function intentionOf({ Intention: given }: IntentionRequest): Intention {
  if (given === null) throw invalid('Must provide an intention')
  return given
}

/**
 * The new service-intentions config entry for one destination. `entry` is null if the change deletes the config entry.
 */
interface EntryChange {
  readonly destination: string
  readonly entry: ServiceIntentions | null
  /** The ID to return to the client, if the intention has one. */
  readonly id: string
}

/**
 * Writes or deletes one intention. `Op` is `upsert` or `delete` for an intention identified by source and destination.
 * Legacy clients use `create`, `update` or `delete` with an intention ID.
 */
export const apply = defineWriteOperation({
  name: 'Intention.Apply',
  args: IntentionRequest,
  reply: string,
  scope: 'primary',
  authorize: (args, permissions, { readState: look }) =>
    look((tx) => requireWrite(permissions, args, configEntrySourceForReads(tx))),
  checkSent({ Intention: given }, datacenter, ports) {
    requirePrimarySupportsIntention(ports, datacenter, given)
    if (given !== null) requirePrimaryKnowsEntry(ports, datacenter, intentionAsEntry(given))
  },
  async run({ state, datacenter, clock, random, permissions, ports }, args) {
    const given = intentionOf(args)
    requireDefaultTenancy(given)
    const issue = { id: given.ID === '' ? uuid(random) : given.ID, now: new Date(clock.wallMs()).toISOString() }
    const { value } = await state.write((tx) => {
      const entries = configEntrySourceForWrites(tx, ports)
      // Authorize again: the ID may refer to an intention that this server had not seen when the request arrived.
      requireWrite(permissions, args, entries)
      if (args.CAS) checkIntentionIndex(entries, given)
      const change = changeOf(entries, args.Op, given, issue)
      if (change === undefined) return ''
      const before = entries.get('service-intentions', change.destination)
      if (args.Op !== 'delete' && given.JWT?.Providers?.length && !isDeepStrictEqual(given.JWT, before?.JWT)) {
        throw invalid('JWT applies to all sources, so it can be changed only in the service-intentions config entry')
      }
      const stored = commit(tx, entries, change, datacenter)
      if (stored) {
        requireEnforceableIntentions(ports, tx, before, stored)
        requireMembersKnowRestrictions(ports, before, stored)
      }
      return change.id
    })
    return value
  },
})

const TENANCY_FIELDS = [
  'SourceNS',
  'DestinationNS',
  'SourcePartition',
  'DestinationPartition',
  'Namespace',
  'Partition',
] as const

/** Rejects Consul Enterprise's namespaces and partitions. Ignoring them would select another service of the same name. */
function requireDefaultTenancy(given: Partial<Record<(typeof TENANCY_FIELDS)[number], string>> | null): void {
  const field = TENANCY_FIELDS.find((each) => !['', 'default', '*'].includes(given?.[each] ?? ''))
  if (field === undefined) return
  throw invalid(
    `${field} must be "default": Hanse has no partitions, and a namespace is part of the service name, as in "shop_api"`,
  )
}

function checkIntentionIndex(entries: ConfigEntrySource, given: Intention): void {
  const { ID, SourceName, DestinationName, ModifyIndex } = given
  const stored =
    ID === '' ? findExactIntention(entries, sourceOfIntention(given), DestinationName) : intentionById(entries, ID)
  checkCasIndex(`intention "${SourceName}" to "${DestinationName}"`, stored, ModifyIndex)
}

/**
 * Requires write permission on both the requested destination and the intention's current destination. @throws
 * HanseError PERMISSION_REFUSED
 */
function requireWrite({ allows }: AclPermissions, args: IntentionRequest, entries: ConfigEntrySource): void {
  const { ID, DestinationName } = intentionOf(args)
  const held = ID === '' ? undefined : intentionById(entries, ID)?.DestinationName
  const allowed = [held ?? '', DestinationName].every((name) => name === '' || allows.intentionWrite(name))
  if (!allowed) throw aclError('PERMISSION_REFUSED', { reason: '' })
}

function changeOf(
  entries: ConfigEntrySource,
  operation: string,
  given: Intention,
  issue: { readonly id: string; readonly now: string },
): EntryChange | undefined {
  const { SourceName: source, DestinationName: destination } = given
  switch (operation) {
    case 'create':
      if (given.ID !== '') throw invalid('ID must be empty when creating a new intention')
      return { destination, entry: createLegacyIntention(entries, given, issue), id: issue.id }
    case 'update':
      return { destination, entry: updateLegacyIntention(entries, given, issue), id: issue.id }
    case 'upsert':
      return { destination, entry: upsertIntention(entries, { source, destination, intention: given }), id: '' }
    case 'delete': {
      if (given.ID !== '') {
        const left = removeLegacyIntention(entries, given.ID)
        if (left === undefined) throw meshError('INTENTION_NOT_FOUND', {})
        return { ...left, id: given.ID }
      }
      const entry = removeIntention(entries, sourceOfIntention(given), destination)
      return entry === undefined ? undefined : { destination, entry, id: '' }
    }
    default:
      throw invalid(`Invalid intention operation "${operation}"`)
  }
}

/**
 * Writes the changed entry with the same validation as any config entry. @returns the stored entry, unless it was
 * deleted
 */
function commit(
  tx: WriteTx,
  entries: ConfigEntrySource,
  { entry, destination }: EntryChange,
  datacenter: string,
): ConfigEntry | undefined {
  if (entry !== null) {
    const stored = validateConfigEntryWrite(entries, entry, datacenter)
    tx.putConfigEntry(stored)
    return stored
  }
  validateConfigEntryDelete(entries, 'service-intentions', destination, datacenter)
  tx.deleteConfigEntry('service-intentions', destination)
  return undefined
}

const adaptIntentions = forOlderConsul<IndexedIntentions>((version, reply) => ({
  ...reply,
  Intentions: downgradeIntentionsForConsul(version, reply.Intentions),
}))

/** Reads one intention, by its exact source and destination or by its ID. @throws HanseError INTENTION_NOT_FOUND */
export const get = defineReadOperation({
  name: 'Intention.Get',
  args: IntentionQueryRequest,
  reply: IndexedIntentions,
  scope: 'datacenter',
  check({ IntentionID, Exact }) {
    if (IntentionID === '' && Exact === null) throw invalid('must specify IntentionID or Exact')
    requireDefaultTenancy(Exact)
    if (IntentionID !== '' && IntentionID.length !== UUID_CHARACTERS) {
      throw endpointError('INTENTION_ID_INVALID', {})
    }
  },
  authorize({ IntentionID, Exact }, permissions, { readState: look }) {
    const found =
      IntentionID === '' ? undefined : look((tx) => intentionById(configEntrySourceForReads(tx), IntentionID))
    const name = found?.DestinationName ?? Exact?.DestinationName
    if (name !== undefined) requireRead(name, permissions)
  },
  query(tx, { IntentionID, Exact }) {
    const entries = configEntrySourceForReads(tx)
    // As in the ACL check, the ID takes precedence over the names.
    const found =
      IntentionID === '' && Exact
        ? findExactIntention(entries, sourceOfIntention(Exact), Exact.DestinationName)
        : intentionById(entries, IntentionID)
    if (found === undefined) throw meshError('INTENTION_NOT_FOUND', {})
    return IndexedIntentions.of({ Intentions: [found] })
  },
  adaptReply: adaptIntentions,
})

const UUID_CHARACTERS = 36

function requireRead(name: string, permissions: AclPermissions): void {
  if (permissions.allows.intentionRead(name)) return
  if (permissions.allows.serviceRead(name)) permissions.needMoreThanCatalog()
  permissions.need(false, 'intention:read', name)
}

const isVisible =
  ({ allows }: TokenAgnosticPermissions) =>
  (intention: Intention | null): boolean =>
    intention !== null &&
    (allows.intentionRead(intention.DestinationName) || allows.intentionRead(intention.SourceName))

/** Lists all intentions, highest precedence first. */
export const list = defineReadOperation({
  name: 'Intention.List',
  args: IntentionListRequest,
  reply: IndexedIntentions,
  scope: 'datacenter',
  query(tx, { Legacy }) {
    // `Legacy` requests legacy intentions for replication. There are none, because all intentions replicate as config
    // entries.
    const Intentions = Legacy ? [] : listIntentions(configEntrySourceForReads(tx))
    return IndexedIntentions.of({ Intentions, DataOrigin: DATA_ORIGIN })
  },
  filter(reply, permissions) {
    const { items, filtered: left } = filterVisibleItems(reply.Intentions, isVisible(permissions))
    return { reply: { ...reply, Intentions: items }, filtered: left }
  },
  select: (reply, { Filter }) => ({
    ...reply,
    Intentions: applyFilterExpression(reply.Intentions ?? [], Filter, intentionFilterFields),
  }),
  adaptReply: adaptIntentions,
})

/** Lists the intentions that match each requested name, in evaluation order. */
export const match = defineReadOperation({
  name: 'Intention.Match',
  args: IntentionQueryRequest,
  reply: IndexedIntentionMatches,
  scope: 'datacenter',
  check({ Match }) {
    if (Match === null) throw invalid('must specify Match')
    for (const each of Match.Entries ?? []) requireDefaultTenancy(each)
    if (Match.Type !== 'source' && Match.Type !== 'destination') {
      throw invalid("'by' parameter must be one of 'source' or 'destination'")
    }
  },
  authorize({ Match }, permissions) {
    for (const { Name } of Match?.Entries ?? []) requireRead(Name, permissions)
  },
  query(tx, { Match }) {
    const entries = configEntrySourceForReads(tx)
    const by = Match?.Type === 'source' ? 'source' : 'destination'
    const Matches = (Match?.Entries ?? []).map(({ Name }) => {
      const { peer, name } = splitPeerSource(Name)
      if (by === 'destination' || peer === '') return orNull(matchIntentions(entries, { by, name: Name }))
      return orNull(
        listIntentions(entries).filter(
          (each) => each.SourcePeer === peer && intentionPatternCovers(each.SourceName, name),
        ),
      )
    })
    const blocks = (Match?.Entries ?? []).flatMap(({ Name }) =>
      matchBlocks(tx.intentionBlocks.all(), { by, name: Name }),
    )
    return IndexedIntentionMatches.of({ Matches, Blocks: orNull([...new Set(blocks)]) })
  },
  adaptReply: forOlderConsul<IndexedIntentionMatches>((version, reply) => ({
    ...reply,
    Matches: reply.Matches?.map((each) => downgradeIntentionsForConsul(version, each)) ?? null,
  })),
})

const orNull = <T>(items: readonly T[]): readonly T[] | null => (items.length === 0 ? null : items)

/** Checks whether a source may open connections to a destination. */
export const check = defineCallOperation({
  name: 'Intention.Check',
  args: IntentionQueryRequest,
  reply: IntentionCheckResponse,
  scope: 'datacenter',
  authorize: ({ Check }, permissions) => permissions.needServiceConfig(Check?.DestinationName ?? ''),
  async run({ state, permissions, acl, datacenter: here }, { Check }) {
    if (Check === null) throw invalid('must specify Check')
    requireDefaultTenancy(Check)
    const { SourceType, SourceName: source, DestinationName: destination } = Check
    if (SourceType !== '' && SourceType !== 'consul') {
      throw invalid(`unsupported SourceType: ${JSON.stringify(SourceType)}`)
    }
    // A member credential's rules deny by default, whatever the datacenter's default policy.
    const defaultAllow =
      acl.intentionPolicy || permissions.member
        ? isDefaultIntentionAllow(acl)
        : permissions.allows.intentionDefaultAllow()
    const datacenter = Check.SourceDatacenter || here
    const query = { source, datacenter, destination, defaultAllow, allowsRequests: Check.AllowsRequests }
    const { value } = state.read((tx) =>
      Check.SourcePeer === ''
        ? checkEnforcedIntention(tx, query, here)
        : evaluateIntentions(readPeerIntentions(tx, Check.SourcePeer, destination), { ...query, defaultAllow: false }),
    )
    const mayBypass = !value.allowed && Check.SourcePeer === '' && datacenter === here
    const Bypass = (mayBypass && state.read((tx) => findDestinationBypass(tx, query)).value) || ''
    return { Allowed: value.allowed, Block: blockOfIntention(value.intention) ?? null, Bypass }
  },
})
