/**
 * Rejects only the problems that a write introduces, so that a config entry or registration stored by an earlier Hanse
 * version can still be rewritten and edited. For example, adding a deny intention must not require first fixing an
 * invalid regex in another intention of the same entry.
 */
import type { ConfigEntry } from '#codec'
import { findConfigEntryForEnvoyProblems } from './problems.ts'
import { findRegistrationForEnvoyProblems, type ProxyRegistration } from './proxies.ts'

/** The parts of a problem message that an unrelated edit can change: list indexes and listener ports. */
const POSITIONS = /\[\d+\]|\bport \d+/g

/**
 * Returns the first problem that is new or occurs more often than before.
 *
 * @param before - returns the problems of the previous version; called only if `now` is not empty
 */
export function firstNewProblem(now: Iterable<string>, before: () => Iterable<string>): string | undefined {
  let known: Map<string, string[]> | undefined
  for (const problem of now) {
    known ??= Map.groupBy(before(), (each) => each.replace(POSITIONS, ''))
    if (known.get(problem.replace(POSITIONS, ''))?.pop() === undefined) return problem
  }
  return undefined
}

/** Confining a stored Destination must succeed whatever its addresses, or it would stay in effect for all namespaces. */
const withScopeOf = (entry: ConfigEntry, before: ConfigEntry): ConfigEntry =>
  before.Kind === 'service-defaults' ? { ...before, Meta: entry.Meta } : before

/** Returns why Envoy would reject a normalized entry, ignoring problems that the previous version also had. */
export const findIntroducedEnvoyProblem = (
  entry: ConfigEntry,
  before: ConfigEntry | undefined,
  datacenter: string,
  tolerated: Iterable<string> = [],
): string | undefined =>
  firstNewProblem(findConfigEntryForEnvoyProblems(entry, datacenter), () => [
    ...tolerated,
    ...(before ? findConfigEntryForEnvoyProblems(withScopeOf(entry, before), datacenter) : []),
  ])

/** Returns why Envoy would reject a proxy registration, ignoring problems that the previous version also had. */
export const findIntroducedRegistrationProblem = (
  service: ProxyRegistration,
  before: ProxyRegistration | undefined,
  datacenter: string,
): string | undefined =>
  firstNewProblem(findRegistrationForEnvoyProblems(service, datacenter), () =>
    before ? findRegistrationForEnvoyProblems(before, datacenter) : [],
  )
