/**
 * Expresses an ordered list, in which the first match wins, as the unordered alternatives of an RBAC policy.
 *
 * Each alternative must exclude the earlier steps with the opposite result. Repeating those in every alternative is
 * quadratic, and nesting each step in the one before exceeds protobuf's 100 levels. So a long list is halved
 * recursively, and the second half excludes the first once: of n steps, each appears at most log2(n) times.
 */
import { allOfPermissions, anyOfPermissions, type RbacPermission } from './request-conditions.ts'

/** One item of the list. */
export interface MatchStep {
  /** The policy matches a request that meets all of these conditions, unless an earlier step excludes it. */
  readonly lists?: readonly RbacPermission[]
  /** Further conditions of `lists`, which are checked last. */
  readonly requires?: readonly RbacPermission[]
  /** The requests that no later step may match. */
  readonly excludes?: RbacPermission
}

/** A list stays flat, as in Consul, up to this multiple of its own size. A change of form drains filter chains. */
const MAX_FLAT_GROWTH = 8

/** Returns the permissions of a policy that matches what the steps list. */
export const firstMatchAlternatives = (steps: readonly MatchStep[]): RbacPermission[] =>
  fitsFlat(steps) ? flat(steps) : halved(runsOf(steps))

function fitsFlat(steps: readonly MatchStep[]): boolean {
  let [own, excluded, repeated] = [0, 0, 0]
  for (const step of steps) {
    own += JSON.stringify(step).length
    if (step.lists) repeated += excluded
    if (step.excludes) excluded += JSON.stringify(step.excludes).length
  }
  return repeated <= MAX_FLAT_GROWTH * own
}

const exclusionsOf = (steps: readonly MatchStep[]): RbacPermission[] =>
  steps.flatMap(({ excludes }) => (excludes ? { not_rule: excludes } : []))

function flat(steps: readonly MatchStep[]): RbacPermission[] {
  const excluded: RbacPermission[] = []
  return steps.flatMap(({ lists, requires = [], excludes }) => {
    const listed = lists ? allOfPermissions([...lists, ...excluded.toReversed(), ...requires]) : []
    if (excludes) excluded.push({ not_rule: excludes })
    return listed
  })
}

/** Cuts the list where a step follows an exclusion that it must obey, so that no run has to repeat one. */
function runsOf(steps: readonly MatchStep[]): MatchStep[][] {
  const runs: MatchStep[][] = [[]]
  for (const step of steps) {
    if (step.lists && runs.at(-1)!.at(-1)?.excludes) runs.push([])
    runs.at(-1)!.push(step)
  }
  return runs
}

function halved(runs: readonly (readonly MatchStep[])[]): RbacPermission[] {
  if (runs.length === 1) return flat(runs[0]!)
  const middle = Math.floor(runs.length / 2)
  const [first, second] = [runs.slice(0, middle), runs.slice(middle)]
  // Envoy stops at the first condition that fails, so it checks the exclusions only after a match.
  return [...halved(first), allOfPermissions([anyOfPermissions(halved(second)), ...exclusionsOf(first.flat())])]
}
