/**
 * Rejects only the problems that a write adds. An entry or a registration of an earlier release can then be written again,
 * and edited in another place: adding a deny must not depend on repairing another source's pattern first.
 */
import type { ConfigEntry } from '#codec'
import { envoyProblems } from './problems.ts'
import { type ProxyRegistration, registrationProblems } from './proxies.ts'

/** The parts of a problem's text that an edit elsewhere may change: the index in a list, and the port of a listener. */
const POSITIONS = /\[\d+\]|\bport \d+/g

/**
 * The first problem that was not there before, or not as often.
 *
 * @param before - is called only if there is a problem now
 */
export function firstNewProblem(now: Iterable<string>, before: () => Iterable<string>): string | undefined {
  let known: Map<string, string[]> | undefined
  for (const problem of now) {
    known ??= Map.groupBy(before(), (each) => each.replace(POSITIONS, ''))
    if (known.get(problem.replace(POSITIONS, ''))?.pop() === undefined) return problem
  }
  return undefined
}

/** Why Envoy would reject a normalised entry, unless the entry that it replaces has the same problem. */
export const newEnvoyProblem = (
  entry: ConfigEntry,
  before: ConfigEntry | undefined,
  datacenter: string,
): string | undefined =>
  firstNewProblem(envoyProblems(entry, datacenter), () => (before ? envoyProblems(before, datacenter) : []))

/** Why Envoy would reject the registration of a proxy, unless the one that it replaces has the same problem. */
export const newRegistrationProblem = (
  service: ProxyRegistration,
  before: ProxyRegistration | undefined,
  datacenter: string,
): string | undefined =>
  firstNewProblem(registrationProblems(service, datacenter), () =>
    before ? registrationProblems(before, datacenter) : [],
  )
