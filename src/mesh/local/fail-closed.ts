/**
 * What stays in effect of an entry that cannot be applied as written, or whose cluster is gone, so that a cluster is never
 * more open than its manifests.
 */

import { isDeepStrictEqual } from 'node:util'
import { foldCase, HanseError } from '#base'
import {
  type ConfigEntry,
  configEntryFromJson,
  configEntryName,
  type EnvoyExtension,
  type ServiceIntentions,
  type SourceIntention,
} from '#codec'
import { normalizeAndHashEntry } from '../entries/normalize.ts'
import { MAX_ENTRY_LIST_ITEMS, validateEntry } from '../entries/validate.ts'
import { appliesToProxyKind, targetsOutboundListeners } from '../extensions/parse-extension.ts'
import { isRequiredExtension } from '../extensions/required.ts'
import { FORFEITED_DENY_DESCRIPTION } from '../intentions/forfeited.ts'
import { restrictsCaller } from '../intentions/local.ts'
import { asDeny, intentionCallerKey, intentionSourcesOf } from '../intentions/sources.ts'
import { disabledExtension, limitedPlaintext, withDestinationOf } from './bypasses.ts'
import { contentDigest } from './origin.ts'

const PROXY_KINDS = ['connect-proxy', 'api-gateway']

const effectOf = ({ Name, Datacenter, Peer, Action, Permissions }: SourceIntention) =>
  JSON.stringify([foldCase(Name), Datacenter, Peer, Action, Permissions])

const requiredExtensionsOf = (entry: ConfigEntry | undefined) =>
  entry && 'EnvoyExtensions' in entry ? (entry.EnvoyExtensions ?? []).filter(isRequiredExtension) : []

const isDeny = ({ Action }: SourceIntention): boolean => Action === 'deny'

/** Whether a source is anything but a plain allow. Unlike `restrictsCaller()`, it includes L7 permissions that only allow. */
const isConditional: typeof restrictsCaller = ({ Action }, jwt) => Action !== 'allow' || jwt !== null

/** Withdraws the access of sources. A restricted one becomes a deny, because a wildcard could otherwise admit it fully. */
const deniesFor = (
  sources: readonly SourceIntention[],
  entry: ServiceIntentions | undefined,
  isRestricted: typeof restrictsCaller,
): SourceIntention[] => sources.filter((each) => isRestricted(each, entry?.JWT ?? null)).map(asDeny)

function isValid(entry: ConfigEntry): boolean {
  try {
    validateEntry(entry)
    return true
  } catch (error) {
    if (error instanceof HanseError) return false
    throw error
  }
}

/** An invalid source may be a misspelled deny, so then even a plain allow must have been accepted before. */
function narrowedIntentions(rejected: ServiceIntentions, accepted: ServiceIntentions | undefined): ServiceIntentions {
  const isSameJwt = isDeepStrictEqual(rejected.JWT, accepted?.JWT ?? null)
  const known = new Set(isSameJwt ? intentionSourcesOf(accepted).map(effectOf) : [])
  const trustsAllows = rejected.JWT === null && isValid(rejected)
  const isWellFormed = (source: SourceIntention) => isValid({ ...rejected, Sources: [asDeny(source)] })
  const written = intentionSourcesOf(rejected).slice(0, MAX_ENTRY_LIST_ITEMS)
  const narrowed = written.flatMap((each) => {
    if (!isWellFormed(each)) return [asDeny({ ...each, Datacenter: '' })].filter(isWellFormed)
    return known.has(effectOf(each)) || (trustsAllows && each.Action === 'allow') ? each : asDeny(each)
  })
  const isComplete = narrowed.length === intentionSourcesOf(rejected).length
  const listed = new Set(narrowed.map(intentionCallerKey))
  const standing = intentionSourcesOf(accepted).filter((each) => isDeny(each) || !listed.has(intentionCallerKey(each)))
  const kept = isComplete ? [] : deniesFor(standing, accepted, restrictsCaller)
  // A caller that is listed twice, as when a deny was appended beside its allow, is denied.
  const Sources = [...Map.groupBy([...narrowed, ...kept], intentionCallerKey).values()].flatMap((all) =>
    all.slice(0, 1).map((first) => (all.every((each) => effectOf(each) === effectOf(first)) ? first : asDeny(first))),
  )
  return { ...rejected, Sources, JWT: isSameJwt ? rejected.JWT : null }
}

/**
 * Returns the entry to store in place of one that was rejected; undefined if the accepted one is strict enough.
 *
 * Intentions admit only the callers whose rules could be applied. A required extension that is new closes its listeners, and
 * plaintext that the edit ends does end.
 */
export function failClosedVersion(rejected: ConfigEntry, accepted: ConfigEntry | undefined): ConfigEntry | undefined {
  const bare = { ...configEntryFromJson(rejected.Kind, { Name: configEntryName(rejected) }).entry, Meta: rejected.Meta }
  if (rejected.Kind === 'service-intentions') {
    const narrowed = narrowedIntentions(rejected, accepted?.Kind === rejected.Kind ? accepted : undefined)
    return narrowed.Sources?.length || accepted ? normalizeAndHashEntry(narrowed) : undefined
  }
  const base = accepted ?? bare
  if (!('EnvoyExtensions' in base && 'EnvoyExtensions' in rejected) || !isValid(bare)) return undefined
  const roleOf = (each: EnvoyExtension) =>
    [each.Name, targetsOutboundListeners(each), ...PROXY_KINDS.map((kind) => appliesToProxyKind(each, kind))].join()
  const guards = Map.groupBy(requiredExtensionsOf(accepted), roleOf)
  const missing = [...Map.groupBy(requiredExtensionsOf(rejected), roleOf)].flatMap(([role, all]) =>
    all.slice(guards.get(role)?.length ?? 0),
  )
  const limited = { ...base, ...limitedPlaintext(base, rejected), Meta: rejected.Meta }
  // A rejected edit without a Destination has no namespace in its Meta, which must not free the Destination that stays.
  const isService = limited.Kind === 'service-defaults' && base.Kind === 'service-defaults'
  const strict = isService ? withDestinationOf(limited, base) : limited
  if (missing.length === 0) {
    const isNarrowed = accepted && contentDigest(strict) !== contentDigest(accepted)
    return isNarrowed ? normalizeAndHashEntry(strict) : undefined
  }
  const EnvoyExtensions = [...(base.EnvoyExtensions ?? []), ...missing.map(disabledExtension)]
  return normalizeAndHashEntry({ ...strict, EnvoyExtensions })
}

/**
 * Returns what remains of a silent cluster's entry after another cluster has deleted its copy: the denies and guards,
 * because its pods may still run. Undefined if nothing remains.
 */
export function remainsOfSilentCluster(entry: ConfigEntry): ConfigEntry | undefined {
  if (entry.Kind !== 'service-intentions') return requiredExtensionsOf(entry).length > 0 ? entry : undefined
  return normalizeAndHashEntry({ ...entry, Sources: deniesFor(intentionSourcesOf(entry), entry, restrictsCaller) })
}

/** Returns intentions that keep a forfeited entry's restrictions and allow nothing; undefined if it has none. */
export function onlyRestrictionsOf(entry: ConfigEntry): ConfigEntry | undefined {
  if (entry.Kind !== 'service-intentions') return undefined
  const denies = deniesFor(intentionSourcesOf(entry), entry, isConditional)
  const Sources = denies.map((each) => ({ ...each, Description: FORFEITED_DENY_DESCRIPTION }))
  return Sources.length > 0 ? { ...entry, Sources } : undefined
}
