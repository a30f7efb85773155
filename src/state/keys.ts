/**
 * Keys of records: parts joined by NUL, so that records of one node stand together; and the order they stand in.
 *
 * In the store a record's key is `<table>/<key>`. Its order is that of UTF-8 bytes, as in the engines and in Consul's
 * lists; JavaScript compares UTF-16 units, which differs only beyond U+D7FF.
 */
import { stateError } from './errors.ts'

const SEPARATOR = '\0'

/** Joins the parts of a key. @throws STATE_KEY_INVALID if one cannot be a part */
export function joinKey(table: string, ...parts: readonly string[]): string {
  for (const part of parts) {
    if (part.includes(SEPARATOR)) throw stateError('STATE_KEY_INVALID', { table, reason: 'a name holds a NUL' })
  }
  return rawKey(...parts)
}

/** Joins parts that are valid already, or that are only compared, without checking them. */
export function rawKey(first = '', ...others: readonly string[]): string {
  let key = first
  // Much quicker than join(), for a key is made at every look at a record.
  for (const part of others) key += SEPARATOR + part
  return key
}

/** Returns the part before the first NUL, which is the node of a service, check or coordinate. */
export function firstPart(key: string): string {
  const end = key.indexOf(SEPARATOR)
  return end === -1 ? key : key.slice(0, end)
}

/**
 * The end of a text, as a text of its own. What slice() returns is a view of the whole, which keeps that in memory and takes three
 * times as long to compare.
 */
export function restOf(text: string, start: number): string {
  return [text.charAt(start), text.slice(start + 1)].join('')
}

const BEYOND = /[\ud800-\uffff]/
const SURROGATES_END = 0xe000

/** A text whose order by UTF-16 units is the order of `key` by UTF-8 bytes; prefixes stay prefixes. */
export function orderOf(key: string): string {
  if (!BEYOND.test(key)) return key
  return key.replace(/[\ud800-\uffff]/g, (unit) => {
    const code = unit.charCodeAt(0)
    return String.fromCharCode(code < SURROGATES_END ? code + 0x2000 : code - 0x800)
  })
}
