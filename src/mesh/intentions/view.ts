/**
 * Presents service-intentions entries as individual intentions, and matches them against sources and destinations.
 */
import { createHash } from 'node:crypto'
import { foldCase, intentionPatternCovers, intentionWildcardRank, matchingIntentionPatterns } from '#base'
import { Intention, type ServiceIntentions, type SourceIntention } from '#codec'
import type { ConfigEntrySource } from '../entries/entry-source.ts'

/** Returns a destination's intentions, in the order in which the service-intentions entry lists them. */
export function intentionsFromConfigEntry(entry: ServiceIntentions): Intention[] {
  return (entry.Sources ?? []).flatMap((source) => (source === null ? [] : [intentionOf(entry, source)]))
}

function intentionOf(entry: ServiceIntentions, source: SourceIntention): Intention {
  const legacy =
    source.LegacyID === ''
      ? {}
      : {
          ID: source.LegacyID,
          Meta: source.LegacyMeta,
          ...(source.LegacyCreateTime === null ? {} : { CreatedAt: source.LegacyCreateTime }),
          ...(source.LegacyUpdateTime === null ? {} : { UpdatedAt: source.LegacyUpdateTime }),
        }
  const intention = Intention.of({
    Description: source.Description,
    SourcePeer: source.Peer,
    SourceSamenessGroup: source.SamenessGroup,
    SourceNS: 'default',
    SourceName: source.Name,
    SourceDatacenter: source.Datacenter,
    DestinationNS: 'default',
    DestinationName: entry.Name,
    SourceType: source.Type,
    Action: source.Action,
    Permissions: source.Permissions,
    JWT: entry.JWT,
    // The config entry's Meta shows whether a Kubernetes custom resource manages the entry. If so, the intention must
    // be edited in the custom resource.
    Meta: entry.Meta,
    Precedence: source.Precedence,
    CreateIndex: entry.CreateIndex,
    ModifyIndex: entry.ModifyIndex,
    ...legacy,
  })
  return source.LegacyID === '' ? intention : { ...intention, Hash: legacyHash(intention) }
}

/** A 32-byte content hash. Only legacy intentions (those with an ID) have one. */
function legacyHash(intention: Intention): Buffer {
  const { ID, Description, SourceName, DestinationName, SourceType, Action, Meta, Precedence } = intention
  const content = JSON.stringify([ID, Description, SourceName, DestinationName, SourceType, Action, Meta, Precedence])
  return createHash('sha256').update(content).update(intention.SourceDatacenter).digest()
}

/**
 * Sort order for intentions: highest precedence first, then the most specific source name, then those limited to a
 * source datacenter, then by name.
 */
export function compareIntentionPrecedence(a: Intention, b: Intention): number {
  return (
    b.Precedence - a.Precedence ||
    intentionWildcardRank(a.SourceName) - intentionWildcardRank(b.SourceName) ||
    Number(a.SourceDatacenter === '') - Number(b.SourceDatacenter === '') ||
    compare(a.SourcePeer, b.SourcePeer) ||
    compare(a.SourceName, b.SourceName) ||
    compare(a.SourceDatacenter, b.SourceDatacenter) ||
    compare(a.DestinationName, b.DestinationName)
  )
}

const compare = (a: string, b: string) => (a < b ? -1 : a > b ? 1 : 0)

/** Returns all intentions in precedence order. */
export function listIntentions(source: ConfigEntrySource): Intention[] {
  return source.all('service-intentions').flatMap(intentionsFromConfigEntry).sort(compareIntentionPrecedence)
}

/** Selects intentions by their source or destination service. */
export interface IntentionMatch {
  readonly by: 'source' | 'destination'
  readonly name: string
}

/** Returns the intentions that apply to a service as the source or as the destination. */
export function matchIntentions(source: ConfigEntrySource, { by, name }: IntentionMatch): Intention[] {
  const entries =
    by === 'source'
      ? source.all('service-intentions')
      : matchingIntentionPatterns(name).flatMap((key) => source.get('service-intentions', key) ?? [])
  const matches = (intention: Intention) => by === 'destination' || isOfSource(intention, name)
  return entries.flatMap(intentionsFromConfigEntry).filter(matches).sort(compareIntentionPrecedence)
}

/**
 * Whether an intention applies to a source service. Ignores case, like the catalog, so that different capitalization
 * cannot bypass a deny intention.
 */
function isOfSource({ SourceName, SourcePeer }: Intention, source: string): boolean {
  return SourcePeer === '' && intentionPatternCovers(SourceName, source)
}

/**
 * Returns the intentions for a peer's callers without their peer, so that they are evaluated like any others. They lose
 * their descriptions, because one marks the aliases of this mesh's name migration.
 */
export const intentionsOfPeer = (intentions: readonly Intention[], peer: string): readonly Intention[] =>
  intentions.flatMap((each) => (each.SourcePeer === peer ? { ...each, SourcePeer: '', Description: '' } : []))

/** A source service in one datacenter, or in all datacenters if `datacenter` is empty. */
export interface IntentionSource {
  readonly name: string
  readonly datacenter: string
  /** The cluster peer or sameness group of a service outside this federation. */
  readonly peer?: string
  readonly samenessGroup?: string
}

/** Whether an intention source refers to exactly this service, datacenter and peer. Names are case-insensitive. */
export function isSameIntentionSource(
  { Name, Datacenter, Peer, SamenessGroup }: SourceIntention,
  { name, datacenter, peer = '', samenessGroup = '' }: IntentionSource,
): boolean {
  return (
    foldCase(Name) === foldCase(name) &&
    Datacenter === datacenter.toLowerCase() &&
    Peer === peer &&
    SamenessGroup === samenessGroup
  )
}

/** Returns the intention with exactly this source and destination. */
export function findExactIntention(
  source: ConfigEntrySource,
  from: IntentionSource,
  to: string,
): Intention | undefined {
  const entry = source.get('service-intentions', to)
  const found = entry?.Sources?.find((one) => one && isSameIntentionSource(one, from))
  return entry && found ? intentionOf(entry, found) : undefined
}

/** Finds an intention by ID. Only the legacy API assigns IDs. */
export function intentionById(source: ConfigEntrySource, id: string): Intention | undefined {
  for (const entry of source.all('service-intentions')) {
    const found = entry.Sources?.find((one) => one?.LegacyID === id)
    if (found) return intentionOf(entry, found)
  }
  return undefined
}

/** The fields of a rule that determine which rule wins. */
export type RulePrecedenceFields = {
  readonly Precedence: number
  readonly SourceDatacenter: string
  readonly Action: string
} & ({ readonly Source: string } | { readonly SourceName: string })

/**
 * Picks the winning rule from those that match a source service. The rules must be sorted by precedence. Among rules of
 * equal precedence the most restrictive wins, because an entry from an earlier Hanse version may list the same source
 * twice, capitalized differently and with different actions.
 */
export function pickHighestPrecedenceRule<T extends RulePrecedenceFields>(fitting: readonly T[]): T | undefined {
  const [first] = fitting
  const breadthOf = (rule: RulePrecedenceFields) =>
    intentionWildcardRank('Source' in rule ? rule.Source : rule.SourceName)
  const equals = fitting.filter(
    (rule) =>
      rule.Precedence === first?.Precedence &&
      rule.SourceDatacenter === first.SourceDatacenter &&
      breadthOf(rule) === breadthOf(first),
  )
  // Prefer a deny, then a rule with L7 permissions (whose action is empty).
  return equals.find(({ Action }) => Action === 'deny') ?? equals.find(({ Action }) => Action === '') ?? first
}

/** Whether a connection is allowed, and why. */
export interface IntentionDecision {
  readonly allowed: boolean
  /** The matching intention; undefined if the default policy applied. */
  readonly intention: Intention | undefined
}

/** The inputs for deciding whether a source service may open connections. */
export interface IntentionQuery {
  readonly source: string
  /** The source's datacenter. */
  readonly datacenter: string
  readonly defaultAllow: boolean
  /** Whether an intention with L7 permissions is reported as allowing the connection. */
  readonly allowsRequests?: boolean
}

/**
 * Decides whether a source may open connections to a destination.
 *
 * By default, an intention with L7 permissions counts as a deny, because it can only be evaluated per request.
 */
export function evaluateIntentions(
  intentions: readonly Intention[],
  { source, datacenter, defaultAllow, allowsRequests = false }: IntentionQuery,
): IntentionDecision {
  const fits = (each: Intention) =>
    isOfSource(each, source) && (each.SourceDatacenter === '' || each.SourceDatacenter === datacenter.toLowerCase())
  const intention = pickHighestPrecedenceRule([...intentions].sort(compareIntentionPrecedence).filter(fits))
  if (intention === undefined) return { allowed: defaultAllow, intention }
  if ((intention.Permissions ?? []).length > 0) return { allowed: allowsRequests, intention }
  return { allowed: intention.Action === 'allow', intention }
}

/** Intention.Check: whether `source` may connect to `destination`. */
export function checkIntention(
  entries: ConfigEntrySource,
  question: IntentionQuery & { readonly destination: string },
): IntentionDecision {
  return evaluateIntentions(matchIntentions(entries, { by: 'destination', name: question.destination }), question)
}

/**
 * Returns a predicate for whether `source` may connect to a destination. Reads all intentions once, for queries about
 * many destinations.
 */
export function allowedDestinationPredicate(
  entries: ConfigEntrySource,
  question: IntentionQuery,
): (destination: string) => boolean {
  const ofSource = (entry: ServiceIntentions) =>
    (entry.Sources ?? []).flatMap((one) =>
      one && intentionPatternCovers(one.Name, question.source) ? [intentionOf(entry, one)] : [],
    )
  const byName = new Map(entries.all('service-intentions').map((entry) => [foldCase(entry.Name), ofSource(entry)]))
  // Evaluate each config entry separately. Among the entries that match the source, the entry with the most specific
  // destination wins.
  const decisions = new Map<string, boolean>()
  for (const [name, intentions] of byName) {
    const { allowed, intention } = evaluateIntentions(intentions, question)
    if (intention !== undefined) decisions.set(name, allowed)
  }
  return (destination) => {
    for (const name of matchingIntentionPatterns(destination)) {
      const allowed = decisions.get(name)
      if (allowed !== undefined) return allowed
    }
    return question.defaultAllow
  }
}
