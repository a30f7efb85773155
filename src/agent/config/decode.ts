/**
 * Decodes a parsed configuration file into a tree. The tree uses canonical key names, and each value has the type that
 * the key table (keys.ts) declares.
 *
 * This step reports unknown keys and wrong types, and warns about unused keys, each with file and line. Merging and
 * interpretation follow in merge.ts and build.ts.
 */
import { isDeepStrictEqual } from 'node:util'
import { parseDuration } from '#base'
import { findRepeatedKeys, settingsMap, writtenEntries } from '#codec'
import { type ConfigProblems, configError } from './errors.ts'
import { mergeConfigValue, overriddenKeys } from './merge.ts'
import {
  type ConfigKeySpec,
  type ConfigKeyTable,
  type ConfigValueType,
  findCanonicalConfigKey,
  suggestSimilarKey,
} from './spec.ts'
import type { ParsedConfigObject, ParsedConfigValue } from './text.ts'
import { type ConfigTree, type ConfigTreeValue, setConfigKeySource } from './tree.ts'

/** Maximum nesting depth of free-form values (`any`), such as a proxy's options. */
const MAX_ANY_DEPTH = 50

/** Matches the paths of service and check definitions and their nested keys. */
const DEFINITION = /^(services?|checks?)\b/

export interface DecodeContext {
  readonly file: string
  readonly problems: ConfigProblems
  readonly warnings: string[]
}

const EXPECTED: Readonly<Record<ConfigValueType, string>> = {
  string: 'a string',
  bool: 'true or false',
  int: 'an integer',
  float: 'a number',
  duration: 'a duration such as "30s"',
  strings: 'a list of strings',
  'string map': 'an object of strings',
  'lists by name': 'an object whose values are lists of strings',
  'durations by name': 'an object of durations',
  object: 'an object',
  objects: 'a list of objects',
  'objects by name': 'an object whose values are objects',
  any: 'any value',
}

/**
 * Decodes an object against a key table. Errors are added to `context.problems`, and the remaining keys are still
 * returned.
 */
export function decodeConfigTree(
  source: ParsedConfigObject,
  table: ConfigKeyTable,
  context: DecodeContext,
  path = '',
): ConfigTree {
  const tree: ConfigTree = {}
  const earlierEntries = new Map<string, { readonly place: string; readonly value: ParsedConfigValue }>()
  const { repeatedKeys } = context.problems
  for (const { key, value, position, isReplaced } of writtenEntries(source)) {
    if (value === null || key.startsWith('//')) continue
    const place = position ? `${context.file}:${position.line}` : context.file
    const name = findCanonicalConfigKey(table, key, DEFINITION.test(path))
    const spec = name === undefined ? undefined : table[name]
    const fullKey = path === '' ? (name ?? key) : `${path}.${name ?? key}`
    if (name === undefined || !spec) {
      const problem = () =>
        configError('CONFIG_UNKNOWN_KEY', { key: fullKey, place, nearest: suggestSimilarKey(table, key) })
      if (!isReplaced) context.problems.add(problem)
      continue
    }
    // Repeated checks or services are separate definitions and must not be merged.
    const merges = spec.kind === 'object' && !DEFINITION.test(fullKey)
    const earlier = earlierEntries.get(name)
    earlierEntries.set(name, { place, value })
    const places = earlier ? `${earlier.place} and again at ${place}` : place
    const losesValue = source[key] === null || (earlier && !isDeepStrictEqual(earlier.value, value))
    if (merges && earlier) context.warnings.push(`Key "${fullKey}" is given at ${places}: the two are merged`)
    else if (!merges && losesValue) repeatedKeys.push({ key: fullKey, place: places })
    if (isReplaced && !merges) continue
    // An invalid value in an overwritten section counts as lost, which is only a warning.
    const problems = isReplaced ? context.problems.ofOverwrittenSection() : context.problems
    const decoded = decodeKey(value, spec, { ...context, problems }, fullKey, place)
    if (isReplaced) for (const problem of problems.messages) repeatedKeys.push({ key: fullKey, place, problem })
    if (isReplaced) for (const each of problems.repeatedKeys) repeatedKeys.push(each)
    if (decoded === undefined) continue
    const kind = fullKey === 'connect.ca_config' ? settingsMap : undefined
    // A value with a key table has just been checked by this function.
    const inner = spec.kind === 'object' || spec.kind === 'objects' ? [] : findRepeatedKeys(value, kind, fullKey)
    const overridden = merges ? overriddenKeys(tree[name], decoded, fullKey) : []
    for (const each of [...inner, ...overridden]) repeatedKeys.push({ key: each, place: places })
    tree[name] = merges && earlier !== undefined ? mergeConfigValue(tree[name], decoded) : decoded
    setConfigKeySource(tree, name, place)
  }
  return tree
}

/** Decodes the value of a known key. On a type mismatch, adds a problem and returns undefined. */
function decodeKey(
  value: ParsedConfigValue,
  spec: ConfigKeySpec,
  context: DecodeContext,
  key: string,
  place: string,
): ConfigTreeValue | undefined {
  if (spec.status === 'known' && value !== spec.always?.value) noteUnused(key, place, spec, context)
  const decoded = decodeValue(value, spec, { ...context, ...(spec.status === 'known' ? { warnings: [] } : {}) }, key)
  if (decoded !== undefined) return decoded
  // An unquoted secret that consists only of digits parses as a number. Do not include that number in the error
  // message.
  const got = spec.kind === 'string' && spec.secret && typeof value === 'number' ? 'a number' : describeType(value)
  context.problems.add(() => configError('CONFIG_WRONG_TYPE', { key, place, expected: EXPECTED[spec.kind], got }))
  return undefined
}

/** Warns that a key has no effect. If ignoring the key would drop a security restriction, reports an error instead. */
function noteUnused(
  key: string,
  place: string,
  { always }: ConfigKeySpec,
  { problems, warnings }: DecodeContext,
): void {
  if (always?.refused !== undefined) {
    problems.add(
      configError('CONFIG_INVALID_VALUE', { key, place, problem: `not supported by Hanse: ${always.refused}` }),
    )
  } else {
    const why =
      always === undefined
        ? 'it is a Consul setting that Hanse ignores'
        : `Hanse always behaves as if this key were set to ${always.value}`
    warnings.push(`Key "${key}" at ${place} has no effect: ${why}`)
  }
}

/** Decodes a value as the key's type. Returns undefined on a type mismatch. */
function decodeValue(
  value: ParsedConfigValue,
  spec: ConfigKeySpec,
  context: DecodeContext,
  path: string,
): ConfigTreeValue | undefined {
  switch (spec.kind) {
    case 'string':
      return typeof value === 'string' ? value : undefined
    case 'bool':
      return typeof value === 'boolean' ? value : undefined
    case 'int':
      return typeof value === 'number' && Number.isSafeInteger(value) ? value : undefined
    case 'float':
      return typeof value === 'number' ? value : undefined
    case 'duration':
      return isDuration(value) ? value : undefined
    case 'strings':
      return stringList(value)
    case 'string map':
      return mapOf(value, (item) => (typeof item === 'string' ? item : undefined))
    case 'lists by name':
      return mapOf(value, stringList)
    case 'durations by name':
      return mapOf(value, (item) => (isDuration(item) ? item : undefined))
    case 'object': {
      const object = oneObject(value)
      return object && decodeConfigTree(object, spec.keys ?? {}, context, path)
    }
    case 'objects': {
      const list = Array.isArray(value) ? value : [value]
      if (!list.every(isObject)) return undefined
      return list.map((item) => decodeConfigTree(item, spec.keys ?? {}, context, path))
    }
    case 'objects by name':
      return mapOf(value, (item) => {
        const object = oneObject(item)
        return object && decodeConfigTree(object, spec.keys ?? {}, context, path)
      })
    case 'any':
      return value === null ? undefined : plain(value, 0, path === 'connect.ca_config')
  }
}

function isObject(value: ParsedConfigValue): value is ParsedConfigObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

/** Returns the value as an object. Unwraps a one-element list, because HCL tools often encode a block that way. */
function oneObject(value: ParsedConfigValue): ParsedConfigObject | undefined {
  const only = Array.isArray(value) && value.length === 1 ? value[0] : value
  return only !== undefined && isObject(only) ? only : undefined
}

function isDuration(value: ParsedConfigValue): value is string {
  return typeof value === 'string' && parseDuration(value) !== undefined
}

function stringList(value: ParsedConfigValue): string[] | undefined {
  const list = Array.isArray(value) ? value : [value]
  return list.every((item) => typeof item === 'string') ? list : undefined
}

function mapOf(
  value: ParsedConfigValue,
  decode: (item: ParsedConfigValue) => ConfigTreeValue | undefined,
): ConfigTree | undefined {
  const object = oneObject(value)
  if (!object) return undefined
  const out: ConfigTree = {}
  for (const [key, item] of Object.entries(object)) {
    const decoded = key === '__proto__' ? undefined : decode(item)
    if (decoded === undefined) return undefined
    out[key] = decoded
  }
  return out
}

/**
 * Decodes a free-form value, omitting `null` members. Returns undefined if the value is nested too deeply or has a
 * `__proto__` key.
 *
 * @param hasBlocks - whether a list of one object stands for that object
 */
function plain(
  given: Exclude<ParsedConfigValue, null>,
  depth: number,
  hasBlocks: boolean,
): ConfigTreeValue | undefined {
  if (depth > MAX_ANY_DEPTH) return undefined
  const value = (hasBlocks && oneObject(given)) || given
  if (typeof value !== 'object') return value
  const out: ConfigTree = {}
  const list: ConfigTreeValue[] = []
  for (const [key, item] of Object.entries(value)) {
    if (item === null) continue
    const decoded = key === '__proto__' ? undefined : plain(item, depth + 1, hasBlocks)
    if (decoded === undefined) return undefined
    if (Array.isArray(value)) list.push(decoded)
    else out[key] = decoded
  }
  return Array.isArray(value) ? list : out
}

function describeType(value: ParsedConfigValue): string {
  if (value === null) return 'null'
  if (Array.isArray(value)) return 'a list'
  if (typeof value === 'object') return 'an object'
  if (typeof value === 'boolean') return String(value)
  return typeof value === 'number' ? `the number ${value}` : 'a string'
}
