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
import { parseHcl, writtenEntries } from '#codec'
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

const MAX_NAME_CHARACTERS_IN_PATH = 256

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
  const rules = readPolicy(text, true).rules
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

/** The parts of a policy's text that have no effect. */
export interface IgnoredRules {
  readonly unknown: readonly IgnoredRule[]
  /** The paths of the repeated keys that lose an occurrence, because it is overridden or invalid. */
  readonly repeated: readonly string[]
}

/** Lists what `parsePolicyRules()` ignores. Returns nothing for invalid rules, which that function reports. */
export function findIgnoredRules(text: string): IgnoredRules {
  try {
    return readPolicy(text, true)
  } catch (thrown) {
    if (aclError.is(thrown)) return { unknown: [], repeated: [] }
    throw thrown
  }
}

function denies(value: unknown): boolean {
  if (typeof value === 'string') return value.toLowerCase() === 'deny'
  return Array.isArray(value) ? value.some(denies) : writtenEntries(value).some((inner) => denies(inner.value))
}

function tryRules(text: string, commentsSpanCr: boolean): PolicyRules | undefined {
  try {
    return readPolicy(text, commentsSpanCr).rules
  } catch {
    return undefined
  }
}

/** The result of one pass over a policy. */
interface Reading {
  readonly rules: { readonly scalars: Map<UnnamedAclResource, AccessLevel>; readonly named: NamedResourceRule[] }
  readonly unknown: IgnoredRule[]
  readonly repeated: string[]
}

interface Occurrence {
  readonly path: string
  readonly value: RuleValue
  /** Whether its key, or a key around it, occurs again later. */
  readonly isReplaced: boolean
}

function readPolicy(text: string, commentsSpanCr: boolean): Reading {
  const reading: Reading = { rules: { scalars: new Map(), named: [] }, unknown: [], repeated: [] }
  for (const { key: path, value, isReplaced } of writtenEntries(parseText(text, commentsSpanCr))) {
    const keyword = path.toLowerCase()
    const scalar = UNNAMED_ACL_RESOURCES.find((name) => keyword === name)
    const resource = NAMED_ACL_RESOURCES.find((name) => keyword === name || keyword === `${name}_prefix`)
    if (scalar !== undefined) readScalar(reading, scalar, { path, value, isReplaced })
    else if (resource === undefined) reading.unknown.push({ path, restricts: denies(value) })
    // Hanse has no workload identities, so their rules have nothing to restrict.
    else if (resource !== 'identity') readBlocks(reading, resource, keyword !== resource, { path, value, isReplaced })
  }
  return reading
}

/** Throws, unless the occurrence is replaced: Hanse 0.4.0 stored such policies, and they must stay usable. */
function noteInvalid(reading: Reading, { path, isReplaced }: Occurrence, what: string, problem: () => string): void {
  if (!isReplaced) throw aclError('RULES_INVALID', { text: `Invalid ${what} policy: ${problem()}` })
  reading.repeated.push(path)
}

function readScalar(reading: Reading, resource: UnnamedAclResource, given: Occurrence): void {
  const { scalars } = reading.rules
  const text = textOf(given.value)
  const level = levelOf(text, false)
  if (scalars.has(resource) && scalars.get(resource) !== level) reading.repeated.push(given.path)
  if (level !== undefined) scalars.set(resource, level)
  else if (text === '') scalars.delete(resource)
  else noteInvalid(reading, given, resource, () => `"${text}": must be one of read, write, deny`)
}

/** Reads `{name: body}`, which has lists wherever a keyword or a name is repeated. */
function readBlocks(reading: Reading, resource: NamedAclResource, prefix: boolean, given: Occurrence): void {
  const problem = () => `the rule needs a name and a block, such as ${resource} "x" {…}`
  for (const holder of listed(given.value)) {
    if (!isObject(holder)) noteInvalid(reading, given, resource, problem)
    for (const { key: name, value: bodies, isReplaced } of writtenEntries(holder)) {
      // A list of blocks writes its name once, so the work for each block must not depend on the name's length.
      const path = `${given.path}.${name.slice(0, MAX_NAME_CHARACTERS_IN_PATH)}`
      const distinct = new Map<string, Levels>()
      for (const value of listed(bodies)) {
        const block = { path, value, isReplaced: isReplaced || given.isReplaced }
        if (!isObject(value)) noteInvalid(reading, block, resource, problem)
        const levels = isObject(value) && readBlock(reading, resource, name, block)
        if (levels) distinct.set(`${levels.policy} ${levels.intentions} ${levels.silentOnIntentions}`, levels)
      }
      for (const levels of distinct.values()) reading.rules.named.push({ resource, name, prefix, ...levels })
    }
  }
}

type Levels = Omit<NamedResourceRule, 'resource' | 'name' | 'prefix'>

function readBlock(reading: Reading, resource: NamedAclResource, name: string, block: Occurrence): Levels | undefined {
  const canList = resource === 'key'
  const texts: Record<'policy' | 'intentions', string[]> = { policy: [], intentions: [] }
  for (const { key, value } of writtenEntries(block.value)) {
    const [field, path] = [key.toLowerCase(), `${block.path}.${key}`]
    if (field === 'policy' || (field === 'intentions' && resource === 'service')) {
      const text = textOf(value)
      if ((texts[field].at(-1) ?? text) !== text) reading.repeated.push(path)
      texts[field].push(text)
    } else {
      const isScope = value !== '' && /sentinel|datacent|namespace|partition/i.test(key)
      reading.unknown.push({ path, restricts: isScope || denies(value) })
    }
  }
  const [policyText, intentionsText] = [validatedText(block, 'policy'), validatedText(block, 'intentions')]
  if (!levelOf(policyText, canList)) noteInvalid(reading, block, resource, () => badPolicy(resource, name, policyText))
  if (resource === 'service' && intentionsText !== '' && !levelOf(intentionsText, false))
    noteInvalid(reading, block, 'service intentions', () => badPolicy(resource, name, intentionsText))

  const text = texts.policy.findLast((each) => levelOf(each, canList)) ?? ''
  const policy = levelOf(text, canList)
  if (policy === undefined) return undefined
  const intentions = intentionsLevel(texts.intentions)
  const isSilent = resource === 'service' && !intentions && text !== policy
  return { policy, ...(intentions && { intentions }), ...(isSilent && { silentOnIntentions: true }) }
}

function intentionsLevel(texts: readonly string[]): AccessLevel | undefined {
  const level = levelOf(texts.findLast((each) => each === '' || levelOf(each, false)) ?? '', false)
  // A misspelt level must not fall back to the implicit access.
  return level ?? (texts.at(-1) ? 'deny' : undefined)
}

/** Returns the one occurrence of a field that every release has validated: the last in its first spelling. */
function validatedText({ value }: Occurrence, field: string): string {
  const found = Object.entries(value ?? {}).find(([key]) => key.toLowerCase() === field)
  return found ? textOf(found[1]) : ''
}

function parseText(text: string, commentsSpanCr: boolean): RuleObject {
  if (text.length > MAX_RULES_CHARACTERS) {
    throw aclError('RULES_TOO_LARGE', { size: text.length, limit: MAX_RULES_CHARACTERS })
  }
  const source = { file: 'rules', commentsSpanCr }
  try {
    return parseHcl(text, source)
  } catch (thrown) {
    if (!(thrown instanceof HanseError)) throw thrown
    const { line, column, problem } = thrown.facts
    throw aclError('RULES_SYNTAX', { line: Number(line), column: Number(column), problem: String(problem) })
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

function levelOf(text: string, canList: boolean): AccessLevel | undefined {
  const level = text.toLowerCase()
  if (level === 'read' || level === 'write' || level === 'deny') return level
  return level === 'list' && canList ? level : undefined
}

const textOf = (value: unknown): string => (typeof value === 'string' ? value : JSON.stringify(value))

function listed<T>(value: T | T[]): readonly T[] {
  return Array.isArray(value) ? value : [value]
}

function isObject(value: RuleValue): value is RuleValue & RuleObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}
