/**
 * The service-intentions config entry: which services may call a service (L4), and with which requests (L7).
 */
import { findDuplicates, foldCase, intentionWildcardRank, isNamespaceWildcard, isWildcardName } from '#base'
import type { HttpPermission, IntentionPermission, ServiceIntentions, SourceIntention } from '#codec'
import type { EntryKindDefinition } from './kind.ts'

function* intentionsProblems(entry: ServiceIntentions): Generator<string> {
  yield* wildcardProblems('Name', entry.Name)
  const sources = (entry.Sources ?? []).filter((source) => source !== null)
  if (sources.length === 0) yield 'At least one source is required'
  const seen = new Set<string>()
  for (const [index, source] of sources.entries()) {
    const at = `Sources[${index}]`
    yield* sourceProblems(at, source, isWildcardName(entry.Name))
    const key = JSON.stringify([source.Peer, foldCase(source.Name), source.Datacenter])
    const where = source.Datacenter === '' ? '' : ` of datacenter ${JSON.stringify(source.Datacenter)}`
    if (seen.has(key)) yield `${at} defines ${JSON.stringify(source.Name)}${where} more than once`
    seen.add(key)
  }
}

function* wildcardProblems(at: string, name: string): Generator<string> {
  if (name.includes('*') && !isWildcardName(name))
    yield `${at}: wildcard character '*' cannot be used with partial values`
}

export const DATACENTER_NAME = /^[a-z0-9_-]{1,64}$/

function* sourceProblems(at: string, source: SourceIntention, anyDestination: boolean): Generator<string> {
  if (source.Name === '') yield `${at}.Name is required`
  yield* wildcardProblems(`${at}.Name`, source.Name)
  if (source.Datacenter !== '') {
    if (!DATACENTER_NAME.test(source.Datacenter)) {
      yield `${at}.Datacenter ${JSON.stringify(source.Datacenter)} may only contain a-z, 0-9, - and _, and at most 64 characters`
    }
    if (source.Peer !== '') yield `${at}.Datacenter cannot be set with Peer`
  }
  if (source.SamenessGroup !== '') yield `${at}.SamenessGroup requires Consul Enterprise`
  if (source.Type !== 'consul') yield `${at}.Type must be set to 'consul'`
  if (source.LegacyID === '' && source.LegacyMeta !== null && Object.keys(source.LegacyMeta).length > 0) {
    yield `${at}.LegacyMeta must be omitted`
  }
  const permissions = source.Permissions ?? []
  if (permissions.length === 0) {
    if (!isAction(source.Action)) yield `${at}.Action must be set to 'allow' or 'deny'`
    return
  }
  if (source.Action !== '') yield `${at}.Action must be omitted if Permissions are specified`
  if (anyDestination) yield `${at}.Permissions cannot be specified on intentions with wildcarded destinations`
  for (const [index, permission] of permissions.entries()) {
    if (permission !== null) yield* permissionProblems(`${at}.Permissions[${index}]`, permission)
  }
}

const isAction = (action: string) => action === 'allow' || action === 'deny'
const count = (...flags: boolean[]) => flags.filter(Boolean).length

function* permissionProblems(at: string, { Action, HTTP, JWT }: IntentionPermission): Generator<string> {
  if (!isAction(Action)) yield `${at}.Action must be set to 'allow' or 'deny'`
  if (HTTP === null && JWT === null) yield `${at}.HTTP is required`
  if (HTTP !== null) yield* httpProblems(`${at}.HTTP`, HTTP)
}

function* httpProblems(at: string, http: HttpPermission): Generator<string> {
  const { PathExact, PathPrefix, PathRegex, Methods } = http
  const headers = http.Header ?? []
  const methods = Methods ?? []
  const paths = count(PathExact !== '', PathPrefix !== '', PathRegex !== '')
  if (paths > 1) yield `${at} should only contain at most one of PathExact, PathPrefix, or PathRegex`
  if (PathExact !== '' && !PathExact.startsWith('/')) {
    yield `${at}.PathExact doesn't start with '/': ${JSON.stringify(PathExact)}`
  }
  if (PathPrefix !== '' && !PathPrefix.startsWith('/')) {
    yield `${at}.PathPrefix doesn't start with '/': ${JSON.stringify(PathPrefix)}`
  }
  for (const [index, header] of headers.entries()) {
    const { Name, Present, Exact, Prefix, Suffix, Contains, Regex } = header
    const where = `${at}.Header[${index}]`
    if (Name === '') yield `${where} missing required Name field`
    if (count(Present, Exact !== '', Prefix !== '', Suffix !== '', Contains !== '', Regex !== '') !== 1) {
      yield `${where} should only contain one of Present, Exact, Prefix, Suffix, Contains, or Regex`
    }
  }
  for (const twice of findDuplicates(methods)) yield `${at}.Methods contains ${JSON.stringify(twice)} more than once`
  if (paths === 0 && headers.length === 0 && methods.length === 0) yield `${at} should not be empty`
}

/** Fills in defaults and sorts the sources by precedence, most specific first. */
function normalizeIntentions(entry: ServiceIntentions): ServiceIntentions {
  const sources = (entry.Sources ?? []).filter((source) => source !== null)
  const filled: SourceIntention[] = sources.map((source) => ({
    ...source,
    Datacenter: source.Datacenter.toLowerCase(),
    Type: source.Type === '' ? 'consul' : source.Type,
    Precedence: intentionPrecedence(source.Name, entry.Name),
    Permissions: source.Permissions?.map(upperMethods) ?? null,
  }))
  const isGeneral = ({ Datacenter }: SourceIntention) => Number(Datacenter === '')
  return {
    ...entry,
    Sources: filled.sort(
      (a, b) =>
        b.Precedence - a.Precedence ||
        intentionWildcardRank(a.Name) - intentionWildcardRank(b.Name) ||
        isGeneral(a) - isGeneral(b),
    ),
  }
}

function upperMethods(permission: IntentionPermission | null): IntentionPermission | null {
  if (!permission?.HTTP?.Methods) return permission
  return {
    ...permission,
    HTTP: { ...permission.HTTP, Methods: permission.HTTP.Methods.map((method) => method.toUpperCase()) },
  }
}

/**
 * Returns an intention's precedence. Exact names outrank wildcards, and the destination matters more than the source.
 *
 * Consul uses the values 5, 6, 8 and 9, which leaves only 7 for namespace wildcards, so different kinds of source can
 * have the same precedence. Such ties are broken by source: a service outranks a namespace wildcard, which outranks
 * `*`.
 */
export function intentionPrecedence(source: string, destination: string): number {
  if (destination === '*') return isWildcardName(source) ? 5 : 6
  if (isNamespaceWildcard(destination)) return 7
  return isWildcardName(source) ? 8 : 9
}

export const serviceIntentionsKind: EntryKindDefinition<ServiceIntentions> = {
  about: 'Which services may call a service. You can also edit these on the Intentions page.',
  example: { Name: 'web', Sources: [{ Name: 'shop', Action: 'allow' }] },
  read: 'intention',
  write: 'intention',
  resource: { kind: 'ServiceIntentions' },
  normalize: normalizeIntentions,
  problems: intentionsProblems,
}
