/**
 * Writes and reads the format strings with which Envoy looks up a connection's original destination in CEL.
 */

/** A destination as `host:port`, and its value. */
export type LookupEntry = readonly [destination: string, value: string]

/** CEL's parser accepts 100,000 characters. Envoy also builds the matching expression's map for each connection. */
const ENTRIES_PER_EXPRESSION = 32
/** A cluster with a longer name has an SNI that Envoy rejects. */
const MAX_VALUE_LENGTH = 400

/** Valid in both CEL and JSON. It escapes all ASCII that could end the string or the format's command. */
const literal = (text: string): string =>
  `"${text.replace(/[^\w.~:[\]\u0080-\uffff-]/g, (each) => `\\u${each.charCodeAt(0).toString(16).padStart(4, '0')}`)}"`

function expressionOf(entries: readonly LookupEntry[]): string {
  const values = [...new Set(entries.map(([, value]) => value))]
  const list = values.map((value) => literal(value.slice(0, MAX_VALUE_LENGTH)))
  const keys = entries.map(([destination]) => literal(destination))
  const positions = entries.map(([, value], at) => `${keys[at]}:${values.indexOf(value)}`)
  return `%CEL(destination.address in [${keys}] ? [${list}][{${positions}}[destination.address]] : "")%`
}

/**
 * Returns a format that gives the destination's value. It is empty only if every expression has found that it lacks the
 * destination, because Envoy formats a CEL error as `-`. The destinations must be distinct.
 */
export function lookupFormat(entries: readonly LookupEntry[]): string {
  // An expression lists each of its values once.
  const sorted = entries.toSorted(([a, x], [b, y]) => ((x === y ? a < b : x < y) ? -1 : 1))
  const chunks = Map.groupBy(sorted, (_, at) => Math.floor(at / ENTRIES_PER_EXPRESSION))
  return [...chunks.values()].map(expressionOf).join('')
}

/** Returns a format that gives the value of the destination's port, or is empty. */
export function portLookupFormat(values: ReadonlyMap<number, string>): string {
  const cases = [...Map.groupBy(values.keys(), (port) => values.get(port)!)].map(
    ([value, ports]) => `destination.port in [${ports}] ? ${literal(value)} : `,
  )
  return cases.length === 0 ? '' : `%CEL(${cases.join('')}"")%`
}

/** The inverse of lookupFormat(). Other formats have no entries. */
export const lookupEntriesOf = (format: string): readonly LookupEntry[] =>
  [...format.matchAll(/ \? (\[[^ {]*\])\[(\{[^ }]*\})/g)].flatMap(([, list = '', positions = '']) => {
    const values: readonly string[] = JSON.parse(list)
    return Object.entries<number>(JSON.parse(positions)).map(([key, at]): LookupEntry => [key, values[at] ?? ''])
  })
