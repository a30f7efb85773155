/**
 * A connection keeps the certificate with which it opened. After a name migration, `web` in a lane is therefore the
 * caller that intentions call `shop_web`, or the reverse after a rollback. This module ties a lane to the intentions for
 * those other names. Pure.
 *
 * A flat name does not tell its namespace, so the lane answers to every service that may be behind it.
 */
import { DEFAULT_NAMESPACE, intentionNamespace, isWildcardName, namespaceWildcard, qualifiedName } from '#base'
import type { KnownCallers } from '#mesh'
import { flatNameOf, isFlat } from '../../resources/inbound/port-aliases.ts'
import { buildCallerTable, type CallerTable, lookUpCaller, sourcesIn } from './caller-table.ts'
import { coversGrant, type Grant, type Grants, OTHERS } from './grants.ts'
import type { LaneRecord } from './lane-record.ts'

/** Whether a migration may remove a name. A qualified name ends only with a rollback. */
export const canBeRenamed = (source: string, remaining: RemainingNames): boolean =>
  isFlat(source) || remaining === 'flat'

/** Returns the other names of a service, or of the services that a wildcard matches, as far as intentions differ. */
function aliasesOf(source: string, listed: readonly string[]): readonly string[] {
  if (!isFlat(source) && !isWildcardName(source)) return [flatNameOf(source)]
  const others = listed.filter((each) => source === OTHERS || isFlat(each) !== isFlat(source))
  const isOwn = (each: string) => isWildcardName(source) || isWildcardName(each) || flatNameOf(each) === source
  return [isFlat(source) ? OTHERS : namespaceWildcard(DEFAULT_NAMESPACE), ...others.filter(isOwn)]
}

const callersIn = (known: KnownCallers | undefined, datacenter: string) =>
  known?.find(({ Datacenter }) => Datacenter === datacenter)

function knownIn(known: KnownCallers | undefined, datacenter: string): readonly string[] {
  const { Sources = [], Namesakes = [] } = callersIn(known, datacenter) ?? {}
  return [...Sources.filter((each) => !isWildcardName(each)), ...Namesakes]
}

const covers = (now: Grant | null, grant: Grant): boolean => now !== null && coversGrant(now, grant)

/** Whether the services that are known to be behind a name, or else all that may be, keep that name's grant. */
export function isCoveredByAliases(
  grants: Grants,
  known: KnownCallers,
  [datacenter, source]: readonly [string, string],
  grant: Grant,
): boolean {
  const all = aliasesOf(source, [...grants.sources, ...knownIn(known, datacenter)])
  const named = isWildcardName(source) ? [] : all.filter((each) => !isWildcardName(each))
  return (named.length > 0 ? named : all).every((alias) => covers(grants.of(datacenter, alias), grant))
}

/** Whether a lane has a caller that is allowed only under another name. */
export const hasRenamedCallers = ({ admitted }: LaneRecord): boolean =>
  [...admitted.values()].some((row) => [...row.values()].some((grant) => grant?.[0] === 'renamed'))

/** The kind of names that a migration leaves behind. */
export type RemainingNames = 'flat' | 'qualified'

/** Tells from a service and its intentions in which direction a migration has ended. */
export const remainingNamesOf = (service: string, { sources }: Grants): RemainingNames =>
  [service, ...sources].every(isFlat) ? 'flat' : 'qualified'

/** A grant that a caller has lost under another name. */
export interface LostAlias {
  readonly datacenter: string
  readonly source: string
  readonly grant: Grant
}

/**
 * Returns the grants of the other names of a lane's callers, and those that these names have lost.
 *
 * @param known - undefined after the migration, when a name that gains access is no longer an alias
 */
export function reviewAliases(
  lane: LaneRecord,
  grants: Grants,
  known: KnownCallers | undefined,
  remaining: RemainingNames,
  isMigrating: boolean,
): { readonly callers: CallerTable<Grant>; readonly lost: readonly LostAlias[] } {
  const review: Review = { lane, grants, known, remaining, isMigrating }
  const before: CallerTable<Grant> = lane.aliases?.callers ?? new Map()
  const lost: LostAlias[] = []
  const namesIn = (datacenter: string) => [
    ...sourcesIn(before, datacenter),
    ...aliasesOf(lane.source, [...grants.sources, ...knownIn(known, datacenter)]),
  ]
  const callers = buildCallerTable(lane.admitted.keys(), namesIn, (datacenter, source): Grant | null => {
    const recorded = lookUpCaller(before, datacenter, source)
    const now = grants.of(datacenter, source)
    const uncovered = uncoveredNames(lane, datacenter, source, now)
    const alias: Alias = { datacenter, source, recorded, now, uncovered }
    if (takesOverWithoutGrant(review, alias)) lost.push({ datacenter, source, grant: ['alias', []] })
    if (!recorded?.[1].length) return known ? grantToRecord(review, alias) : null
    if (uncovered.length === 0 || covers(now, recorded) || isRetired(review, alias)) return grantToRecord(review, alias)
    lost.push({ datacenter, source, grant: recorded })
    return recorded
  })
  return { callers, lost }
}

/** The inputs that are the same for all aliases of a lane. */
interface Review {
  readonly lane: LaneRecord
  readonly grants: Grants
  readonly known: KnownCallers | undefined
  readonly remaining: RemainingNames
  readonly isMigrating: boolean
}

/** Another name for some of a lane's callers. */
interface Alias {
  readonly datacenter: string
  readonly source: string
  /** Its grant in the lane's record. */
  readonly recorded: Grant | null
  /** Its grant under the current intentions. */
  readonly now: Grant | null
  readonly uncovered: readonly string[]
}

/** Returns the names under which a lane may know the callers with this alias. */
function namesInLane({ admitted, source: pattern }: LaneRecord, datacenter: string, alias: string): readonly string[] {
  if (!isWildcardName(pattern)) return [pattern]
  const sources = [...sourcesIn(admitted, datacenter)]
  if (isWildcardName(alias)) return [pattern, ...sources]
  if (!isFlat(pattern)) return [qualifiedName(intentionNamespace(pattern), alias)]
  if (!isFlat(alias)) return [flatNameOf(alias)]
  return [alias, ...sources.filter((each) => isWildcardName(each) || flatNameOf(each) === alias)]
}

/** Returns the names under which a lane has admitted more than their alias is granted now. */
const uncoveredNames = (lane: LaneRecord, datacenter: string, alias: string, now: Grant | null): readonly string[] =>
  namesInLane(lane, datacenter, alias).filter((name) => {
    const own = lookUpCaller(lane.admitted, datacenter, name)
    return own !== null && !covers(now, own)
  })

/** Whether the end of the migration makes an alias the only name of a caller whose grant it does not cover. */
function takesOverWithoutGrant({ lane, remaining, isMigrating }: Review, { source, uncovered }: Alias): boolean {
  const endsMigration = !isMigrating && lane.aliases?.isMigrating === true
  // A wildcard need not allow the callers that intentions name.
  const dependents = isWildcardName(source) ? uncovered.filter(isWildcardName) : uncovered
  if (!endsMigration || dependents.length === 0) return false
  if (isFlat(source) && source !== OTHERS) return remaining === 'flat'
  return remaining === 'qualified' && (isWildcardName(lane.source) || !isWildcardName(source))
}

/**
 * Returns an alias's entry in the lane's record. A namesake that depends on its flat name or on an alias needs its own
 * entry, because the catalog may stop listing it before this proxy's migration ends.
 */
function grantToRecord({ grants, known, isMigrating }: Review, alias: Alias): Grant | null {
  const { datacenter, source, recorded, now, uncovered } = alias
  const isDependent = uncovered.length > 0 || now?.[0] === 'alias'
  if (!isMigrating || !isDependent || grants.sources.includes(source)) return now
  const isNamesake = recorded?.[0] === 'renamed' || callersIn(known, datacenter)?.Namesakes?.includes(source)
  return isNamesake ? ['renamed', now?.[1] ?? []] : now
}

/**
 * Whether an alias has lost its grant only because a migration removes aliases, and flat names end with it. A rule for
 * that very name is still a deny.
 */
function isRetired({ lane, grants, remaining, isMigrating }: Review, alias: Alias): boolean {
  const { datacenter, source, recorded, uncovered } = alias
  const isRenamed = (name: string) => lookUpCaller(lane.admitted, datacenter, name)?.[0] === 'renamed'
  const isNeeded = source !== OTHERS && uncovered.some((name) => name !== source && isRenamed(name))
  const hasFlatNameEnded = !isFlat(lane.source) && !isMigrating && remaining === 'qualified'
  return !isNeeded && (recorded?.[0] === 'alias' || hasFlatNameEnded) && !grants.isByName(datacenter, source)
}
