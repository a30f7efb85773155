/**
 * Test fixture: derives inputs of a chosen size from a schema, so that a test can compare what they cost.
 *
 * A *dimension* is a list, map, map key, text or nesting level, and its path names it: `Routes`, `Routes[].Name`, `Meta`,
 * `Meta{key}`, `Meta{}`, `Config{}<depth>`. The schema supplies the dimensions, so a new field needs no edit. Examples supply
 * what a schema does not know: required fields, formats and the contents of schemaless values.
 */
import { seededRandom } from '#base'
import type { Kind } from '../schema/kind.ts'

export interface Dimension {
  readonly path: string
  /** `unknown` is a kind that does not show its structure. No input is derived for it. */
  readonly type: 'list' | 'map' | 'key' | 'text' | 'depth' | 'unknown'
}

/** The size of each dimension that differs from the example, by path. */
export type Sizes = Readonly<Record<string, number>>

/** Computes a value of an example. `n` counts the values at its path, `of` is the length of its list, `size` the wanted length. */
export type Computed = (place: { n: number; of: number; size: number | undefined }) => unknown

export interface Subject {
  readonly schema: Kind<unknown>
  /**
   * Inputs as JSON. The first item of a list or map is the pattern for the others: `{n}` in a text or key is a counter, and a
   * value may be `Computed`. An example borrows what it lacks from the others, so all but one may be invalid fragments.
   */
  readonly examples: readonly object[]
  /** Repairs what depends on several fields, such as a key that must also occur in another map. */
  readonly complete?: (input: Record<string, unknown>) => unknown
  /** Returns why the product rejects an input, or undefined. */
  readonly problemOf: (input: unknown) => string | undefined | Promise<string | undefined>
  readonly seed?: number
}

/** Builds inputs in which the derived dimensions have the given sizes, in their order. */
export type Grow = (...sizes: number[]) => unknown

/** A size that users bring. */
export const USUAL: Readonly<Record<Dimension['type'], number>> = {
  list: 4,
  map: 4,
  key: 12,
  text: 24,
  depth: 2,
  unknown: 0,
}

type Shape =
  | { readonly type: 'struct'; readonly fields: ReadonlyMap<string, Shape> }
  | { readonly type: 'list'; readonly item: Shape }
  | { readonly type: 'map'; readonly item: Shape; readonly fields: ReadonlyMap<string, Shape> }
  | { readonly type: 'text' | 'any' | 'scalar' | 'unknown' }

const SCALARS = /^(bool|u?int(64)?|float(32|64)|duration|time)$/i
const isRecord = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && !Array.isArray(value)
const isPresent = (value: unknown) => value !== undefined && value !== null
const membersOf = (values: readonly unknown[], key: string) =>
  values.flatMap((value) => (isRecord(value) && isPresent(value[key]) ? [value[key]] : []))
const itemsOf = (values: readonly unknown[]): unknown[] =>
  values.flatMap((value) => (Array.isArray(value) ? value : isRecord(value) ? Object.values(value) : []))
const child = (path: string, key: string) => (path === '' ? key : `${path}.${key}`)

function shapeOf(kind: Kind<unknown>, examples: readonly unknown[], above: readonly unknown[] = []): Shape {
  const { inside, kindName } = kind
  if (inside === undefined) {
    if (kindName === 'any') return { type: 'any' }
    return {
      type: kindName === 'string' || kindName === 'bytes' ? 'text' : SCALARS.test(kindName) ? 'scalar' : 'unknown',
    }
  }
  if (above.includes(inside)) return { type: 'unknown' }
  const below = (item: Kind<unknown>, values: readonly unknown[]) => shapeOf(item, values, [...above, inside])
  if ('list' in inside) return { type: 'list', item: below(inside.list, itemsOf(examples)) }
  if ('map' in inside) {
    const item = below(inside.map, itemsOf(examples))
    return { type: 'map', item, fields: item.type === 'any' ? fieldsOfExamples(examples) : new Map() }
  }
  const fields = Object.entries(inside.fields)
    // A field that is never empty is a constant.
    .filter(([, field]) => field.traits?.json !== false && (field.inside !== undefined || field.isEmpty(field.zero())))
    .map(([name, field]) => [field.traits?.jsonName ?? name, field] as const)
  return {
    type: 'struct',
    fields: new Map(fields.map(([name, field]) => [name, below(field, membersOf(examples, name))])),
  }
}

function fieldsOfExamples(examples: readonly unknown[]): Map<string, Shape> {
  const keys = new Set(examples.filter(isRecord).flatMap(Object.keys))
  return new Map([...keys].map((key) => [key, shapeOfExamples(membersOf(examples, key))]))
}

function shapeOfExamples(examples: readonly unknown[]): Shape {
  const [given] = examples
  const first: unknown = typeof given === 'function' ? given({ n: 0, of: 1, size: undefined }) : given
  if (Array.isArray(first)) return { type: 'list', item: shapeOfExamples(itemsOf(examples)) }
  if (!isRecord(first)) return { type: typeof first === 'string' ? 'text' : 'scalar' }
  if (!Object.keys(first)[0]?.includes('{n}')) return { type: 'struct', fields: fieldsOfExamples(examples) }
  return { type: 'map', item: shapeOfExamples(itemsOf(examples)), fields: new Map() }
}

function* dimensionsIn(shape: Shape, path: string): Generator<Dimension> {
  if (shape.type === 'any') yield* [{ path, type: 'text' } as const, { path: `${path}<depth>`, type: 'depth' } as const]
  else if (shape.type !== 'struct' && shape.type !== 'scalar') yield { path, type: shape.type }
  if (shape.type === 'map') yield { path: `${path}{key}`, type: 'key' }
  if ('item' in shape) yield* dimensionsIn(shape.item, path + (shape.type === 'list' ? '[]' : '{}'))
  if ('fields' in shape) for (const [name, field] of shape.fields) yield* dimensionsIn(field, child(path, name))
}

/** Lists every dimension of a subject. */
export const dimensionsOf = ({ schema, examples }: Pick<Subject, 'schema' | 'examples'>): Dimension[] => [
  ...dimensionsIn(shapeOf(schema, examples), ''),
]

/** Lists the pairs of lists and maps, nested or not, because any of them may multiply. */
export function pairsOf(dimensions: readonly Dimension[]): [Dimension, Dimension][] {
  const containers = dimensions.filter(({ type }) => type === 'list' || type === 'map')
  return containers.flatMap((first, at) =>
    containers.slice(at + 1).map((second): [Dimension, Dimension] => [first, second]),
  )
}

/** Builds one input from an example. */
function build(root: Shape, example: object, { examples, seed = 1 }: Subject, sizes: Sizes): unknown {
  const random = seededRandom(seed)
  const letters = Array.from({ length: 61 }, () => String.fromCharCode(97 + random.int(26))).join('')
  const paths = Object.keys(sizes)
  const counters = new Map<string, number>()
  const isOnPath = (path: string) =>
    paths.some((each) => each.startsWith(path) && /^$|^[.[{<]/.test(each.slice(path.length)))

  function leaf(pattern: unknown, path: string, of: number): unknown {
    const n = counters.get(path) ?? 0
    counters.set(path, n + 1)
    const value: unknown = typeof pattern === 'function' ? pattern({ n, of, size: sizes[path] }) : pattern
    if (typeof value !== 'string') return value
    const text = value.replaceAll('{n}', String(n))
    return typeof pattern === 'function' ? text : text.padEnd(sizes[path] ?? 0, letters)
  }

  function fieldsOf(fields: ReadonlyMap<string, Shape>, given: unknown, donors: unknown[], path: string, of: number) {
    return [...fields].flatMap(([name, field]) => {
      const [own] = membersOf([given], name)
      const at = child(path, name)
      if (own === undefined && !isOnPath(at)) return []
      return [[name, value(field, own, membersOf(donors, name), at, of)] as const]
    })
  }

  function value(shape: Shape, own: unknown, donors: unknown[], path: string, of: number): unknown {
    const given = own ?? donors.find((donor) => hasPaths(shape, donor, path, paths)) ?? donors[0]
    if (shape.type === 'struct') return Object.fromEntries(fieldsOf(shape.fields, given, donors, path, of))
    if (shape.type === 'list') {
      const items = itemsOf([given])
      const length = sizes[path] ?? (items.length || Number(isOnPath(path)))
      const patterns = itemsOf(donors)
      return Array.from({ length }, (_, at) => value(shape.item, items[at] ?? items[0], patterns, `${path}[]`, length))
    }
    if (shape.type === 'map') {
      const members = Object.entries(isRecord(given) ? given : {}).filter(([key]) => !shape.fields.has(key))
      const grows = isOnPath(`${path}{}`) || isOnPath(`${path}{key}`)
      const length = sizes[path] ?? (members.length || Number(grows))
      const patterns = shape.fields.size > 0 ? [] : itemsOf(donors)
      const grown = Array.from({ length }, (_, at) => {
        const [key, item] = members[at] ?? members[0] ?? ['k{n}']
        const pattern = at < members.length || key.includes('{n}') ? key : `${key}{n}`
        return [leaf(pattern, `${path}{key}`, length), value(shape.item, item, patterns, `${path}{}`, length)]
      })
      return Object.fromEntries([...fieldsOf(shape.fields, given, donors, path, of), ...grown])
    }
    let nested = leaf(given ?? (shape.type === 'scalar' ? 1 : 'x{n}'), path, of)
    for (let depth = sizes[`${path}<depth>`] ?? 0; depth > 0; depth--) nested = { k: nested }
    return nested
  }

  return value(root, example, [...examples], '', 1)
}

/** Whether an example has a value at one of the paths. */
function hasPaths(shape: Shape, example: unknown, path: string, paths: readonly string[]): boolean {
  if (!isPresent(example) || !paths.some((each) => each.startsWith(path))) return false
  if (paths.includes(path) || paths.includes(`${path}{key}`)) return true
  const itemPath = path + (shape.type === 'list' ? '[]' : '{}')
  if ('item' in shape && itemsOf([example]).some((item) => hasPaths(shape.item, item, itemPath, paths))) return true
  if (!('fields' in shape) || !isRecord(example)) return false
  return [...shape.fields].some(([name, field]) => hasPaths(field, example[name], child(path, name), paths))
}

/**
 * Finds the example with which the product accepts the dimensions at their usual sizes, or else at their smallest. The
 * caller must report a `problem`, because nothing is known about the cost of such a dimension.
 *
 * @returns `grow` and the accepted `sizes`. A text of size 0 is the example's own
 */
export async function derive(
  subject: Subject,
  ...dimensions: Dimension[]
): Promise<{ grow: Grow; sizes: number[] } | { problem: string }> {
  if (dimensions.some(({ type }) => type === 'unknown')) return { problem: 'the kind does not show its structure' }
  const root = shapeOf(subject.schema, subject.examples)
  const matches = (example: object) => dimensions.filter(({ path }) => hasPaths(root, example, '', [path])).length
  const examples = subject.examples.toSorted((one, other) => matches(other) - matches(one))
  const usual = dimensions.map(({ type }) => USUAL[type])
  const smallest = dimensions.map(({ type }) => Number(type !== 'text' && type !== 'key'))
  let firstProblem: string | undefined
  for (const sizes of [usual, smallest]) {
    for (const example of examples) {
      const grow: Grow = (...wanted) => {
        const input = build(
          root,
          example,
          subject,
          Object.fromEntries(dimensions.map(({ path }, at) => [path, wanted[at] ?? 1])),
        )
        return subject.complete && isRecord(input) ? subject.complete(input) : input
      }
      const problem = await subject.problemOf(grow(...sizes))
      if (problem === undefined) return { grow, sizes }
      firstProblem ??= problem
    }
  }
  return { problem: firstProblem ?? 'no example' }
}

/**
 * Finds the largest accepted size, to within a quarter.
 *
 * @param accepted - a size that is known to be accepted
 * @param maxBytes - the search ends once the input's JSON is larger. `problem` is undefined if even that was accepted
 */
export async function limitOf(
  { problemOf }: Subject,
  grow: (size: number) => unknown,
  accepted: number,
  maxBytes: number,
): Promise<{ size: number; problem: string | undefined }> {
  let size = accepted
  let rejected: { size: number; problem: string } | undefined
  while (rejected === undefined || rejected.size > Math.max(size * 1.25, size + 1)) {
    const next = rejected ? Math.round(Math.sqrt(Math.max(size, 1) * rejected.size)) : Math.max(size, 1) * 4
    if (next === rejected?.size) break
    const input = grow(next)
    const problem = await problemOf(input)
    if (problem !== undefined) rejected = { size: next, problem }
    else if (next > maxBytes || JSON.stringify(input).length > maxBytes) return { size: next, problem: undefined }
    else if (next === size) break
    else size = next
  }
  return { size, problem: rejected?.problem }
}
