/**
 * Compiles a `?filter=` expression and a record schema into a predicate.
 *
 * Selectors, operators and values are checked against the schema at compile time, so a misspelt name gives an error
 * instead of an empty result. The predicate reads Consul's field names from plain records.
 *
 * Source: the public description of Consul's filter language; error texts as in test/vectors/http-operations.json.
 */

import { RegexCompileError } from '../regex/re2-parse.ts'
import { FilterEvaluationBudget } from './bexpr-budget.ts'
import { filterError } from './bexpr-errors.ts'
import { type FilterAstNode, type FilterOperator, FilterSyntaxError, parseFilter } from './bexpr-parse.ts'
import { compileRegex } from './bexpr-regex.ts'

/**
 * The type of a filterable field:
 * - `number`: an integer
 * - `list`: a list of strings
 * - `map`: a map of strings
 * - `{…}`: an object
 * - `[{…}]`: a list of objects, which matches if any element matches
 * - `{'*': …}`: a map whose values have the given type
 */
export type FilterFieldType =
  'string' | 'number' | 'float' | 'bool' | 'list' | 'map' | FilterFields | readonly [FilterFields]
/** The fields that a filter may select, with their types. */
export interface FilterFields {
  readonly [name: string]: FilterFieldType
}

/** Returns true if the record matches. Throws FILTER_TOO_COSTLY when the budget for the list is exhausted. */
export type FilterPredicate = (record: unknown) => boolean

/**
 * Compiles a filter for one list. All records passed to the predicate share one work budget.
 *
 * @param text - an empty or blank expression matches every record
 * @throws HanseError FILTER_INVALID with the same message as Consul
 */
export function compileFilter(text: string, fields: FilterFields): FilterPredicate {
  if (text.trim() === '') return () => true
  return withFilterError(() => compileNode(parseFilter(text), { fields, work: new FilterEvaluationBudget() }))
}

/**
 * Checks only the syntax, for filters whose records have no fixed schema (service-resolver subsets).
 *
 * @throws HanseError FILTER_INVALID; `facts.problem` holds the message without its prefix
 */
export function checkFilterSyntax(text: string): void {
  withFilterError(() => parseFilter(text))
}

function withFilterError<T>(run: () => T): T {
  try {
    return run()
  } catch (thrown) {
    if (!(thrown instanceof FilterSyntaxError)) throw thrown
    throw filterError('FILTER_INVALID', { problem: thrown.message })
  }
}

interface CompileContext {
  readonly fields: FilterFields
  readonly work: FilterEvaluationBudget
}

function compileNode(node: FilterAstNode, compiling: CompileContext): FilterPredicate {
  switch (node.type) {
    case 'and': {
      const left = compileNode(node.left, compiling)
      const right = compileNode(node.right, compiling)
      return (record) => left(record) && right(record)
    }
    case 'or': {
      const left = compileNode(node.left, compiling)
      const right = compileNode(node.right, compiling)
      return (record) => left(record) || right(record)
    }
    case 'not': {
      const inner = compileNode(node.inner, compiling)
      return (record) => !inner(record)
    }
    case 'match':
      return compileMatch(node, compiling)
  }
}

type MatchNode = FilterAstNode & { type: 'match' }

function compileMatch(node: MatchNode, { fields, work }: CompileContext): FilterPredicate {
  const name = node.selector.join('.')
  let field: FilterFieldType = fields
  const steps: Step[] = []
  for (const part of node.selector) {
    if (isList(field)) {
      steps.push(EACH)
      field = field[0]
    }
    const inner: FilterFieldType | undefined = field === 'map' ? 'string' : fieldOf(field, part)
    if (inner === undefined) throw new FilterSyntaxError(`Selector "${name}" is not valid`)
    steps.push({ key: part, optional: field === 'map' || !hasField(field, part) })
    field = inner
  }
  const test = testOf(field, node, { name, work })
  const counted: FilterPredicate = (value) => {
    work.takeText(typeof value === 'string' || Array.isArray(value) ? value.length : 0)
    return test(value)
  }
  return walk(steps, 0, counted, isNegatedOperator(node.operator))
}

const EACH = Symbol('each element')
/**
 * One step of a selector. `optional` marks a map key, which may be missing; a missing struct field has its zero value.
 */
type Step = typeof EACH | { readonly key: string; readonly optional: boolean }

function hasField(field: FilterFieldType, name: string): boolean {
  return typeof field === 'object' && Object.hasOwn(field, name)
}

function isList(field: FilterFieldType): field is readonly [FilterFields] {
  return Array.isArray(field)
}

function fieldOf(field: FilterFieldType, name: string): FilterFieldType | undefined {
  if (typeof field === 'string' || isList(field)) return undefined
  if (Object.hasOwn(field, name)) return field[name]
  return Object.hasOwn(field, '*') ? field['*'] : undefined
}

/** Returns whether an operator matches a missing value. Only the negated operators and `is empty` do. */
function isNegatedOperator(operator: FilterOperator): boolean {
  return operator === 'Not Equal' || operator === 'Not In' || operator === 'Not Matches' || operator === 'Is Empty'
}

function walk(steps: readonly Step[], at: number, test: FilterPredicate, missing: boolean): FilterPredicate {
  const step = steps[at]
  if (step === undefined) return test
  const next = walk(steps, at + 1, test, missing)
  if (step === EACH) return (value) => (Array.isArray(value) ? value.some((item) => next(item)) : false)
  const { key, optional } = step
  return (value) => {
    if (typeof value !== 'object' || value === null) return missing
    if (Object.hasOwn(value, key)) return next(Reflect.get(value, key))
    return optional ? missing : next(undefined)
  }
}

const EQUALITY: readonly FilterOperator[] = ['Equal', 'Not Equal']
const CONTAINS: readonly FilterOperator[] = ['In', 'Not In']
const EMPTINESS: readonly FilterOperator[] = ['Is Empty', 'Is Not Empty']
const MATCHES: readonly FilterOperator[] = ['Matches', 'Not Matches']
const OPERATORS_OF: Readonly<Record<string, readonly FilterOperator[]>> = {
  string: [...EQUALITY, ...CONTAINS, ...MATCHES],
  number: EQUALITY,
  float: EQUALITY,
  bool: EQUALITY,
  list: [...CONTAINS, ...EMPTINESS],
  map: [...CONTAINS, ...EMPTINESS],
  anyMap: [...CONTAINS, ...EMPTINESS],
  objects: EMPTINESS,
  object: [],
}

function kindOf(field: FilterFieldType): string {
  if (typeof field === 'string') return field
  if (isList(field)) return 'objects'
  return Object.hasOwn(field, '*') ? 'anyMap' : 'object'
}

function testOf(
  field: FilterFieldType,
  node: MatchNode,
  { name, work }: { name: string; work: FilterEvaluationBudget },
): FilterPredicate {
  const { operator, value } = node
  const kind = kindOf(field)
  if (!OPERATORS_OF[kind]?.includes(operator)) {
    throw new FilterSyntaxError(`Invalid match operator "${operator}" for selector "${name}"`)
  }
  switch (operator) {
    case 'Equal':
      return equals(kind, value, name)
    case 'Not Equal':
      return inverted(equals(kind, value, name))
    case 'In':
      return contains(value)
    case 'Not In':
      return inverted(contains(value))
    case 'Is Empty':
      return isEmpty
    case 'Is Not Empty':
      return inverted(isEmpty)
    case 'Matches':
      return matches(value, name, work)
    case 'Not Matches':
      return inverted(matches(value, name, work))
  }
}

function inverted(test: FilterPredicate): FilterPredicate {
  return (value) => !test(value)
}

function equals(kind: string, text: string, name: string): FilterPredicate {
  if (kind === 'string') return (value) => (value ?? '') === text
  const wanted = coerce(kind, text, name)
  if (kind === 'bool') return (value) => (value ?? false) === wanted
  return (value) => (typeof value === 'bigint' ? value === BigInt(Number(wanted)) : (value ?? 0) === wanted)
}

const TRUE = new Set(['1', 't', 'T', 'TRUE', 'true', 'True'])
const FALSE = new Set(['0', 'f', 'F', 'FALSE', 'false', 'False'])

/** Converts the value to the field's type, or throws Go's conversion error. */
function coerce(kind: string, text: string, name: string): number | boolean {
  if (kind === 'bool') {
    if (TRUE.has(text)) return true
    if (FALSE.has(text)) return false
    throw coercionProblem(text, name, 'ParseBool', 'invalid syntax')
  }
  const pattern = kind === 'float' ? /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:[eE][+-]?\d+)?$/ : /^[+-]?\d+$/
  if (!pattern.test(text))
    throw coercionProblem(text, name, kind === 'float' ? 'ParseFloat' : 'ParseInt', 'invalid syntax')
  const number = Number(text)
  if (kind === 'number' && Math.abs(number) >= 2 ** 63) {
    throw coercionProblem(text, name, 'ParseInt', 'value out of range')
  }
  return number
}

function coercionProblem(text: string, name: string, parser: string, problem: string): FilterSyntaxError {
  const quoted = JSON.stringify(text)
  return new FilterSyntaxError(
    `Failed to coerce value ${quoted} for selector "${name}": strconv.${parser}: parsing ${quoted}: ${problem}`,
  )
}

function contains(text: string): FilterPredicate {
  return (value) => {
    if (typeof value === 'string' || Array.isArray(value)) return value.includes(text)
    return typeof value === 'object' && value !== null && Object.hasOwn(value, text)
  }
}

function isEmpty(value: unknown): boolean {
  if (value === null || value === undefined) return true
  return Array.isArray(value) ? value.length === 0 : Object.keys(value).length === 0
}

function matches(pattern: string, name: string, work: FilterEvaluationBudget): FilterPredicate {
  try {
    const regex = compileRegex(pattern, work)
    return (value) => regex(typeof value === 'string' ? value : '')
  } catch (thrown) {
    if (!(thrown instanceof RegexCompileError)) throw thrown
    throw new FilterSyntaxError(
      `Failed to compile regular expression ${JSON.stringify(pattern)} for selector "${name}": error parsing regexp: ${thrown.message}`,
    )
  }
}
