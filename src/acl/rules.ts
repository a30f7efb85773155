/**
 * Parses an ACL policy's rules from HCL or JSON into typed rules.
 *
 * `acl = "write"` applies to a resource without names. `key "a" {…}` and `key_prefix "a/" {…}` match by exact name and
 * by prefix. Levels are case-insensitive. Unknown resources, `sentinel` and `identity` blocks are ignored, because a
 * stored policy may come from Consul or a newer server. `findIgnoredRules()` lets the HTTP API reject them in a write.
 *
 * As in Consul, all blocks of a repeated key apply, and the last of several levels wins, whatever the case of its key.
 *
 * Source: test/vectors/http-acl.json "acl policy"; the public ACL rules reference.
 */
import { isDeepStrictEqual } from 'node:util'
import { HanseError } from '#base'
import { parseHcl } from '#codec'
import { aclError } from './errors.ts'

/** The access level of a rule. `list` applies only to keys, and includes read. */
export type AccessLevel = 'deny' | 'read' | 'list' | 'write'

export const UNNAMED_ACL_RESOURCES = ['acl', 'keyring', 'mesh', 'operator', 'peering'] as const
/** A resource whose rules take no name, such as `acl` or `operator`. */
export type UnnamedAclResource = (typeof UNNAMED_ACL_RESOURCES)[number]

export const NAMED_ACL_RESOURCES = ['agent', 'event', 'identity', 'key', 'node', 'query', 'service', 'session'] as const
/** A resource whose rules match an exact name or a prefix, such as `key` or `service`. */
export type NamedAclResource = (typeof NAMED_ACL_RESOURCES)[number]

/** One rule on a name or a prefix. */
export interface NamedResourceRule {
  readonly resource: NamedAclResource
  /** The exact name, or a name prefix if `prefix` is set. */
  readonly name: string
  readonly prefix: boolean
  readonly policy: AccessLevel
  /** The level for a service's intentions. If missing, it is derived from `policy`. */
  readonly intentions?: AccessLevel
  /**
   * Set if `policy` was not written in lower case. Such a rule does not grant the usual implicit access to the
   * service's intentions.
   */
  readonly silentOnIntentions?: true
}

/** The parsed rules of one policy. */
export interface PolicyRules {
  readonly scalars: ReadonlyMap<UnnamedAclResource, AccessLevel>
  readonly named: readonly NamedResourceRule[]
}

/** Maximum length of a policy's rules in characters. Matches the store's size limit of 512 KB per entry. */
export const MAX_RULES_CHARACTERS = 512 * 1024

type RuleValue = ReturnType<typeof parseHcl>[string]
type RuleObject = { readonly [key: string]: RuleValue }

/**
 * Parses the rules of a policy.
 *
 * A stored or replicated policy may have rules that its writer took for part of a comment (`hidesRulesInComment()`).
 * Those rules have never granted anything, so only their denials apply.
 *
 * @throws HanseError RULES_SYNTAX, RULES_INVALID, RULES_TOO_LARGE
 */
export function parsePolicyRules(text: string): PolicyRules {
  const rules = rulesOf(parseText(text, true))
  const full = LONE_CR.test(text) ? tryRules(text, false) : undefined
  if (full === undefined || isDeepStrictEqual(full, rules)) return rules
  const denials = full.named.filter(({ policy }) => policy === 'deny').map(({ intentions: _, ...rule }) => rule)
  return {
    scalars: new Map([...rules.scalars, ...[...full.scalars].filter(([, level]) => level === 'deny')]),
    named: [...rules.named, ...denials],
  }
}

const LONE_CR = /\r(?!\n)/

/** Whether rules follow a comment that ends in a lone CR, where Consul and earlier releases do not see them. */
export function hidesRulesInComment(text: string): boolean {
  return LONE_CR.test(text) && !isDeepStrictEqual(tryRules(text, false), tryRules(text, true))
}

/** A key in a policy's rules that has no effect. */
export interface IgnoredRule {
  readonly path: string
  /** Whether the key denies something, or narrows the rule that contains it. */
  readonly restricts: boolean
}

/** Lists the keys that `parsePolicyRules()` ignores. Returns none for invalid rules, which that function reports. */
export function findIgnoredRules(text: string): readonly IgnoredRule[] {
  try {
    return entriesOf(parseText(text, true)).flatMap(([word, value]) => ignoredKeysOf(word, value))
  } catch (thrown) {
    if (aclError.is(thrown)) return []
    throw thrown
  }
}

function ignoredKeysOf(word: string, value: unknown): readonly IgnoredRule[] {
  const keyword = word.toLowerCase()
  if (unnamedResourceOf(keyword)) return []
  const resource = namedResourceOf(keyword)
  if (resource === undefined) return [{ path: word, restricts: denies(value) }]
  // Hanse has no workload identities, so their rules have nothing to restrict.
  if (resource === 'identity') return []
  const known = resource === 'service' ? ['policy', 'intentions'] : ['policy']
  return writtenBlocks(value).flatMap(([name, body]) =>
    entriesOf(body)
      .filter(([key]) => !known.includes(key.toLowerCase()))
      .map(([key, inner]) => ({
        path: `${word}.${name}.${key}`,
        restricts: denies(inner) || (inner !== '' && /sentinel|datacent|namespace|partition/i.test(key)),
      })),
  )
}

function denies(value: unknown): boolean {
  if (typeof value === 'string') return value.toLowerCase() === 'deny'
  return Array.isArray(value) ? value.some(denies) : entriesOf(value).some(([, inner]) => denies(inner))
}

function tryRules(text: string, commentsSpanCr: boolean): PolicyRules | undefined {
  try {
    return rulesOf(parseText(text, commentsSpanCr))
  } catch {
    return undefined
  }
}

/** Every occurrence of each key of a parsed object, in source order. The object itself has lost the replaced ones. */
const WRITTEN = Symbol('written entries')
type Entry = readonly [key: string, value: unknown]

function noteEntry(holder: { [WRITTEN]?: Entry[] }, key: string, value: unknown): void {
  holder[WRITTEN] ??= []
  // The parser appends repeated blocks to a list in place.
  holder[WRITTEN].push([key, Array.isArray(value) ? [...value] : value])
}

const entriesOf = (value: unknown): readonly Entry[] => Object(value)[WRITTEN] ?? []

/** Returns the name and body of each block of a keyword. */
function writtenBlocks(value: unknown): Entry[] {
  const found: Entry[] = []
  for (const holder of listed(value))
    for (const [name, bodies] of entriesOf(holder)) for (const body of listed(bodies)) found.push([name, body])
  return found
}

const unnamedResourceOf = (keyword: string) => UNNAMED_ACL_RESOURCES.find((resource) => resource === keyword)
const namedResourceOf = (keyword: string) =>
  NAMED_ACL_RESOURCES.find((name) => keyword === name || keyword === `${name}_prefix`)

function rulesOf(document: RuleObject): PolicyRules {
  validate(document)
  const scalars = new Map<UnnamedAclResource, AccessLevel>()
  const named: NamedResourceRule[] = []
  for (const [word, value] of entriesOf(document)) {
    const keyword = word.toLowerCase()
    const scalar = unnamedResourceOf(keyword)
    if (scalar !== undefined && typeof value === 'string') {
      const level = levelOf(value, false)
      if (level !== undefined) scalars.set(scalar, level)
      else if (value === '') scalars.delete(scalar)
    }
    const resource = namedResourceOf(keyword)
    if (resource === undefined || resource === 'identity') continue
    for (const [name, body] of writtenBlocks(value)) {
      const rule = namedRule(resource, name, keyword !== resource, body)
      if (rule !== undefined) named.push(rule)
    }
  }
  return { scalars, named }
}

function namedRule(
  resource: NamedAclResource,
  name: string,
  prefix: boolean,
  body: unknown,
): NamedResourceRule | undefined {
  const canList = resource === 'key'
  const text = lastLevelText(body, 'policy', { canList })
  const policy = levelOf(text, canList)
  if (policy === undefined) return undefined
  const rule = { resource, name, prefix, policy }
  if (resource !== 'service') return rule
  const intentions = levelOf(lastLevelText(body, 'intentions', { canBeEmpty: true }), false)
  if (intentions !== undefined) return { ...rule, intentions }
  // A misspelt level must not fall back to the implicit access.
  if (entriesOf(body).findLast(([key]) => key.toLowerCase() === 'intentions')?.[1])
    return { ...rule, intentions: 'deny' }
  return text === policy ? rule : { ...rule, silentOnIntentions: true }
}

/** Returns the last valid value of a field as it was written, or '' if there is none. */
function lastLevelText(body: unknown, field: string, { canList = false, canBeEmpty = false }): string {
  let last = ''
  for (const [key, value] of entriesOf(body)) {
    if (key.toLowerCase() !== field || typeof value !== 'string') continue
    if (value === '' ? canBeEmpty : levelOf(value, canList) !== undefined) last = value
  }
  return last
}

/**
 * Checks one occurrence of each key. Hanse 0.4.0 stored policies in which another one is invalid, and they must stay
 * usable, so `rulesOf()` skips such an occurrence.
 */
function validate(document: RuleObject): void {
  for (const [word, value] of Object.entries(document)) {
    const keyword = word.toLowerCase()
    const scalar = unnamedResourceOf(keyword)
    if (scalar !== undefined && value !== '') validateScalar(scalar, value)
    const resource = namedResourceOf(keyword)
    if (resource === undefined || resource === 'identity') continue
    for (const [name, body] of blocks(resource, value)) validateBlock(resource, name, body)
  }
}

function parseText(text: string, commentsSpanCr: boolean): RuleObject {
  if (text.length > MAX_RULES_CHARACTERS) {
    throw aclError('RULES_TOO_LARGE', { size: text.length, limit: MAX_RULES_CHARACTERS })
  }
  const source = { file: 'rules', commentsSpanCr, noteEntry }
  try {
    return parseHcl(text, source)
  } catch (thrown) {
    if (!(thrown instanceof HanseError)) throw thrown
    const { line, column, problem } = thrown.facts
    throw aclError('RULES_SYNTAX', { line: Number(line), column: Number(column), problem: String(problem) })
  }
}

/**
 * Flattens parsed rule blocks into [name, body] pairs. The input is `{name: body}`, with arrays wherever a keyword or
 * name is repeated.
 */
function blocks(resource: NamedAclResource, value: RuleValue): [name: string, body: RuleObject][] {
  const found: [string, RuleObject][] = []
  for (const holder of listed(value)) {
    if (!isObject(holder)) throw invalid(resource, `the rule needs a name and a block, such as ${resource} "x" {…}`)
    for (const [name, bodies] of Object.entries(holder)) {
      for (const body of listed(bodies)) {
        if (!isObject(body)) throw invalid(resource, `the rule needs a name and a block, such as ${resource} "x" {…}`)
        found.push([name, body])
      }
    }
  }
  return found
}

function validateBlock(resource: NamedAclResource, name: string, body: RuleObject): void {
  const policy = textOf(body, 'policy')
  if (levelOf(policy, resource === 'key') === undefined) throw invalid(resource, badPolicy(resource, name, policy))
  const intentions = textOf(body, 'intentions')
  if (resource === 'service' && intentions !== '' && levelOf(intentions, false) === undefined) {
    throw aclError('RULES_INVALID', {
      text: `Invalid ${resource} intentions policy: "${intentions}" on "${name}": must be one of read, write, deny`,
    })
  }
}

/**
 * Builds the error message for an invalid access level. Consul's message prints its internal rule struct, and the test
 * vectors show that format only for key rules.
 */
function badPolicy(resource: NamedAclResource, name: string, policy: string): string {
  if (resource === 'key') {
    return `&acl.KeyRule{Prefix:${JSON.stringify(name)}, Policy:${JSON.stringify(policy)}, EnterpriseRule:acl.EnterpriseRule{}}`
  }
  return `"${policy}" on "${name}": must be one of read, write, deny`
}

function validateScalar(resource: UnnamedAclResource, value: RuleValue): void {
  const text = typeof value === 'string' ? value : JSON.stringify(value)
  if (levelOf(text, false) === undefined) throw invalid(resource, `"${text}": must be one of read, write, deny`)
}

function levelOf(text: string, canList: boolean): AccessLevel | undefined {
  const level = text.toLowerCase()
  if (level === 'read' || level === 'write' || level === 'deny') return level
  return level === 'list' && canList ? level : undefined
}

function invalid(resource: string, problem: string): HanseError {
  return aclError('RULES_INVALID', { text: `Invalid ${resource} policy: ${problem}` })
}

function textOf(body: RuleObject, field: string): string {
  for (const [key, value] of Object.entries(body)) {
    if (key.toLowerCase() === field) return typeof value === 'string' ? value : JSON.stringify(value)
  }
  return ''
}

function listed<T>(value: T | T[]): readonly T[] {
  return Array.isArray(value) ? value : [value]
}

function isObject(value: RuleValue): value is RuleValue & RuleObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}
