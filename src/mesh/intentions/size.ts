/**
 * The budget of a destination's intentions. A proxy's configuration grows with products that the length of an entry
 * does not show, such as its JWT requirement times its permissions.
 */
import type { ConfigEntry, Intention, IntentionPermission, JwtRequirement } from '#codec'

/** The limits of a write. */
const INTENTION_LIMITS = { conditions: 8_192, combinations: 65_536 } as const
/** Stored and merged intentions are enforced up to this multiple of the limits. */
export const ENFORCED_MULTIPLE = 4
/** A larger condition counts several times. */
const CONDITION_BYTES = 512
/** Each condition on a provider repeats its issuer. */
const MAX_ISSUER_LENGTH = 1_024

type Effect = Pick<Intention, 'Action' | 'Permissions' | 'JWT'>

/** An intention's L7 permissions and JWT requirement, and the number of their conditions. */
interface PermissionList {
  readonly Permissions: readonly IntentionPermission[]
  readonly JWT: JwtRequirement | null
  readonly conditions: number
}

/** The size of a destination's intentions, in the units of INTENTION_LIMITS. */
interface IntentionSize {
  /** The paths, headers, JWT providers and claims of all distinct lists of permissions. */
  readonly conditions: number
  /** The pairs of a source with a datacenter that any source names, or with a condition that it shares with another. */
  readonly combinations: number
}

/**
 * Returns an intention's L7 permissions. The intention's JWT requirement is copied into each allow permission that has
 * no JWT requirement of its own. As a result, even a proxy that reads only the permissions never allows a request
 * without a JWT.
 */
function permissionsOf({ Permissions, Action, JWT }: Effect): IntentionPermission[] {
  const own = (Permissions ?? []).filter((permission) => permission !== null)
  if (JWT === null) return own
  if (own.length === 0 && Action === 'allow') return [{ Action, HTTP: null, JWT }]
  return own.map((each) => (each.Action === 'allow' && each.JWT === null ? { ...each, JWT } : each))
}

const weigh = (conditions: readonly unknown[]): number =>
  conditions.reduce((sum: number, each) => sum + Math.ceil(JSON.stringify(each).length / CONDITION_BYTES), 0)

const tokenConditions = new WeakMap<JwtRequirement, number>()
const countTokenConditions = (requirement: JwtRequirement | null): number =>
  requirement === null
    ? 0
    : tokenConditions.getOrInsertComputed(requirement, ({ Providers }) =>
        weigh((Providers ?? []).flatMap((each) => [each?.Name ?? '', ...(each?.VerifyClaims ?? [])])),
      )

/** Counts the conditions that a proxy checks for a rule. */
export const countConditions = (permissions: readonly IntentionPermission[], ofAll: JwtRequirement | null): number =>
  permissions.reduce(
    (sum, { Action, HTTP, JWT }) =>
      sum +
      weigh([{ ...HTTP, Header: null }, ...(HTTP?.Header ?? [])]) +
      countTokenConditions(JWT) +
      (Action === 'allow' && JWT !== ofAll ? countTokenConditions(ofAll) : 0),
    0,
  )

/**
 * Returns the permissions of each intention, and the size of them all. Intentions with equal permissions and an equal
 * JWT requirement get the same array, by which later stages do their work once.
 */
export function sharePermissions(intentions: readonly (Effect & Pick<Intention, 'SourceDatacenter'>)[]): {
  readonly lists: readonly PermissionList[]
  readonly size: IntentionSize
} {
  const [byIdentity, byContent] = [new Map<object | null, number>(), new Map<string, number>()]
  const idOf = (value: object | null) =>
    byIdentity.getOrInsertComputed(value, () => byContent.getOrInsert(JSON.stringify(value), byContent.size))
  const distinct = new Map<string, PermissionList>()
  const lists = intentions.map((each) =>
    distinct.getOrInsertComputed(`${each.Action} ${idOf(each.Permissions)} ${idOf(each.JWT)}`, () => {
      const Permissions = permissionsOf(each)
      return { Permissions, JWT: each.JWT, conditions: countConditions(Permissions, each.JWT) }
    }),
  )
  const total = (all: readonly PermissionList[]) => all.reduce((sum, { conditions }) => sum + conditions, 0)
  const conditions = total([...distinct.values()])
  const datacenters = new Set(intentions.flatMap(({ SourceDatacenter }) => SourceDatacenter || []))
  return {
    lists,
    size: { conditions, combinations: total(lists) - conditions + intentions.length * datacenters.size },
  }
}

/** Lists the limits that a size exceeds. */
export function* findExceededLimits({ conditions, combinations }: IntentionSize, multiple: number): Generator<string> {
  const maxConditions = INTENTION_LIMITS.conditions * multiple
  const maxCombinations = INTENTION_LIMITS.combinations * multiple
  if (conditions > maxConditions)
    yield `more than ${maxConditions} conditions (paths, headers, JWT providers and claims, with those of the entry's JWT counted for each allow permission)`
  if (combinations > maxCombinations)
    yield `more than ${maxCombinations} combinations of a source with a datacenter, or with a condition that sources share`
}

/**
 * Lists the limits that an entry exceeds. No message has the entry's size, so a stored entry that is too large can be
 * edited (new-problems.ts), as long as it stays enforceable.
 */
export function* findIntentionSizeProblems(entry: ConfigEntry): Generator<string> {
  if (entry.Kind === 'jwt-provider' && entry.Issuer.length > MAX_ISSUER_LENGTH)
    yield `Issuer must be ${MAX_ISSUER_LENGTH} characters or fewer`
  if (entry.Kind !== 'service-intentions') return
  const sources = (entry.Sources ?? []).filter((source) => source !== null)
  const { size } = sharePermissions(
    sources.map(({ Action, Permissions, Datacenter }) => ({
      Action,
      Permissions,
      JWT: entry.JWT,
      SourceDatacenter: Datacenter,
    })),
  )
  for (const multiple of [1, ENFORCED_MULTIPLE])
    for (const limit of findExceededLimits(size, multiple)) yield `Sources have ${limit}`
}
