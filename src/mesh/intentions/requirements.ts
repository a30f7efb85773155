/**
 * Combines the L7 permissions and JWT requirements of a local intention with those of the federation. A request passes
 * only if the local intention admits it, and the federation's neither denies it nor lacks its JWT.
 *
 * The result is one ordinary list of permissions. Where such a list cannot say this exactly, it denies more.
 */
import { isDeepStrictEqual } from 'node:util'
import { HttpPermission, IntentionPermission, type JwtRequirement } from '#codec'
import { inAnyPathSpelling } from '../calls/path-spellings.ts'
import { buildPathMatchers } from '../calls/request-path.ts'

type Jwt = JwtRequirement | null

/** Returns the requirement that one token must meet to meet both; undefined if no token can. */
export function bothJwtRequirements(own: Jwt, other: Jwt): Jwt | undefined {
  if (own === null || other === null || isDeepStrictEqual(own, other)) return own ?? other
  const Providers = (own.Providers ?? []).flatMap((mine) =>
    (other.Providers ?? []).flatMap((theirs) => {
      if (mine === null || theirs?.Name !== mine.Name) return []
      const claims = mine.VerifyClaims ?? []
      const added = (theirs.VerifyClaims ?? []).filter((each) => !claims.some((one) => isDeepStrictEqual(one, each)))
      return added.length === 0 ? mine : { ...mine, VerifyClaims: [...claims, ...added] }
    }),
  )
  return Providers.length === 0 ? undefined : { Providers }
}

/** Whether every token that meets `own` meets `other`. */
export const impliesJwt = (own: Jwt, other: Jwt): boolean => isDeepStrictEqual(bothJwtRequirements(own, other), own)

const EVERY_REQUEST = HttpPermission.of({ PathPrefix: '/' })
export const ALLOW_EVERY_REQUEST = IntentionPermission.of({ Action: 'allow', HTTP: EVERY_REQUEST })
export const DENY_EVERY_REQUEST = IntentionPermission.of({ Action: 'deny', HTTP: EVERY_REQUEST })

/** A permission with a JWT requirement denies the matching requests that lack the token. */
export const canDeny = ({ Action, JWT }: IntentionPermission): boolean => Action !== 'allow' || JWT !== null

const matcherOf = ({ HTTP }: IntentionPermission): HttpPermission => HTTP ?? EVERY_REQUEST
const prefixOf = ({ PathExact, PathPrefix, PathRegex }: HttpPermission) =>
  PathExact || PathPrefix || (PathRegex ? '' : '/')

function coversPath(wide: HttpPermission, narrow: HttpPermission): boolean {
  if (wide.PathRegex) return wide.PathRegex === narrow.PathRegex
  if (wide.PathExact) return wide.PathExact === narrow.PathExact
  return prefixOf(wide) === '/' || prefixOf(narrow).startsWith(wide.PathPrefix)
}

/** Whether a path that begins with a prefix also does as proxies read it. `/a/../b` leaves `/a`. */
function staysInPrefix(wide: HttpPermission, narrow: HttpPermission): boolean {
  if (wide.PathPrefix.length <= 1) return true
  const [outer, inner] = [buildPathMatchers(wide, true), buildPathMatchers(narrow, true)]
  return (['exact', 'generous'] as const).every((reading) => {
    const { Exact, Prefix } = inner?.[reading][0] ?? {}
    return (Exact || Prefix || '').startsWith(outer?.[reading][0]?.Prefix ?? '')
  })
}

/** Whether the first permission is known to match every request that the second matches. */
function covers(first: IntentionPermission, second: IntentionPermission): boolean {
  const [wide, narrow] = [matcherOf(first), matcherOf(second)]
  const methods = narrow.Methods ?? []
  return (
    coversPath(wide, narrow) &&
    staysInPrefix(wide, narrow) &&
    (!wide.Methods?.length || (methods.length > 0 && methods.every((each) => wide.Methods?.includes(each)))) &&
    (wide.Header ?? []).every((header) => narrow.Header?.some((each) => isDeepStrictEqual(each, header)))
  )
}

/** Whether two permissions are not known to match different requests. */
function mayOverlap(first: IntentionPermission, second: IntentionPermission): boolean {
  const [a, b] = [matcherOf(first), matcherOf(second)]
  if (a.Methods?.length && b.Methods?.length && !a.Methods.some((each) => b.Methods?.includes(each))) return false
  if (a.PathRegex || b.PathRegex) return true
  const [pathsOfA, pathsOfB] = [spellingsOf(first), spellingsOf(second)]
  return pathsOfA.some((one) => pathsOfB.some((other) => coversPath(one, other) || coversPath(other, one)))
}

/** Returns the paths that a permission matches, in lower case, because a deny matches every case. */
function spellingsOf(permission: IntentionPermission): readonly HttpPermission[] {
  const http = matcherOf(permission)
  const own = { Exact: http.PathExact.toLowerCase(), Prefix: http.PathPrefix.toLowerCase() }
  const all = canDeny(permission) ? inAnyPathSpelling(own) : [own]
  return all.map(({ Exact = '', Prefix = '' }) => ({ ...http, PathExact: Exact, PathPrefix: Prefix }))
}

/** The comparison takes cubic time. */
const MAX_COMPARED_PERMISSIONS = 32
/** Proxies decode and normalize such a path, so it can match the same requests as another. */
const NON_CANONICAL_PATH = /[^\w/.~-]|\/\/|\/\.\.?(\/|$)/

/** Whether the second list is known to allow every request that the first allows. Both deny what they do not match. */
export function allowsNoMore(first: readonly IntentionPermission[], second: readonly IntentionPermission[]): boolean {
  if (Math.max(first.length, second.length) > MAX_COMPARED_PERMISSIONS) return false
  if ([...first, ...second].some((each) => NON_CANONICAL_PATH.test(prefixOf(matcherOf(each))))) return false
  return first.every((allow, index) => {
    const isUnreached = (each: IntentionPermission) => first.slice(0, index).some((earlier) => covers(earlier, each))
    if (allow.Action !== 'allow' || isUnreached(allow)) return true
    const possible = second.filter((each) => mayOverlap(each, allow) && !isUnreached(each))
    const last = possible.findIndex((each) => covers(each, allow))
    return (
      last >= 0 &&
      possible.slice(0, last + 1).every((each) => each.Action === 'allow' && impliesJwt(allow.JWT, each.JWT))
    )
  })
}

/** Groups consecutive unconditional allows, whose order does not matter. Any other permission is a group of its own. */
function groupsOf(permissions: readonly IntentionPermission[]): readonly IntentionPermission[][] {
  const groups: IntentionPermission[][] = []
  for (const each of permissions) {
    const last = groups.at(-1)
    if (last?.[0] && !canDeny(last[0]) && !canDeny(each)) last.push(each)
    else groups.push([each])
  }
  return groups
}

/**
 * Returns the local permissions with the federation's restrictions ahead of the allows that they bind, and whether one of
 * those may deny a request that the local ones allow. It takes quadratic time.
 */
export function restrictedPermissions(
  own: readonly IntentionPermission[],
  federation: readonly IntentionPermission[],
): { readonly permissions: readonly IntentionPermission[]; readonly isNarrowed: boolean } {
  if (!federation.some(canDeny)) return { permissions: own, isNarrowed: false }
  const permissions: IntentionPermission[] = []
  const inserted: IntentionPermission[] = []
  let isNarrowed = false
  let next = 0
  const insertUpTo = (end: number, allows: readonly IntentionPermission[]) => {
    for (const each of federation.slice(next, end)) {
      if (permissions.some((earlier) => covers(earlier, each))) continue
      const isAllowedHere = each.Action === 'allow' && allows.some((allow) => !canDeny(allow) && covers(allow, each))
      if (!isAllowedHere && !canDeny(each)) continue
      permissions.push(isAllowedHere ? each : { ...each, Action: 'deny', JWT: null })
      if (canDeny(each)) inserted.push(each)
    }
    next = Math.max(next, end)
  }
  for (const group of groupsOf(own)) {
    if (group[0]?.Action !== 'allow') {
      permissions.push(...group)
      continue
    }
    const placed = group.map((allow) => {
      const at = federation.findIndex((each) => each.Action === 'allow' && covers(each, allow))
      return { allow, at: at < 0 ? federation.length : at }
    })
    for (const { allow, at } of placed.sort((a, b) => a.at - b.at)) {
      insertUpTo(at, group)
      const JWT = bothJwtRequirements(allow.JWT, federation[at]?.JWT ?? null)
      isNarrowed ||= !isDeepStrictEqual(JWT, allow.JWT) || inserted.some((each) => mayOverlap(each, allow))
      permissions.push(JWT === undefined ? { ...allow, Action: 'deny', JWT: null } : { ...allow, JWT })
    }
  }
  // The default policy may allow the requests that no permission matches.
  insertUpTo(federation.length, [])
  return { permissions, isNarrowed }
}
