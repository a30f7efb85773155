/**
 * A strict JSON parser that reports errors as Go's encoding/json does and tracks the source position of every key.
 *
 * It parses request bodies, whose error messages clients match on (`invalid character 'b' looking for beginning of
 * object key string`), and configuration files, whose errors need a line and column. As in Go, a lone surrogate becomes
 * U+FFFD. Integers beyond 2^53 can be returned as BigInt.
 *
 * Source: RFC 8259; the documented and observed error messages of Go's standard library.
 */
import type { SourcePosition } from '../hcl/hcl-positions.ts'
import { recordEntry } from '../hcl/written-entries.ts'

/** Maximum nesting depth. Go allows 10,000, but no API body comes near 200. */
export const MAX_JSON_DEPTH = 200

/**
 * Maximum objects and lists in one untrusted document. An empty `{}` or `[]` is only two characters of input, but takes
 * far more memory once parsed.
 */
export const MAX_JSON_OBJECTS = 32_768

/** A parsed JSON value. A bigint appears only when `bigIntegers` is on. */
export type JsonValue = string | number | bigint | boolean | null | JsonValue[] | JsonObject
/** A JSON object with its keys in source order. */
export interface JsonObject {
  [key: string]: JsonValue
}

/** A syntax error, which go-json.ts converts to a coded error. `offset` is in UTF-16 code units. */
export class JsonSyntaxError extends Error {
  readonly offset: number
  constructor(problem: string, offset: number) {
    super(problem)
    this.offset = offset
  }
}

/** Parser options that differ between request bodies and configuration files. */
export interface JsonReaderOptions {
  /** Error message for truncated input. */
  readonly truncated: string
  /** Error message for input that contains no value. */
  readonly empty: string
  /** Return integers beyond 2^53 as BigInt. */
  readonly bigIntegers: boolean
  /** Maximum number of objects and lists. */
  readonly maxObjects: number
  /** Record the keys for `writtenEntries()`. */
  readonly recordsEntries?: boolean
}

const PLAIN = /[^"\\\x00-\x1f]+/y
const HEX4 = /[0-9a-fA-F]{4}/y
const ESCAPES: Readonly<Record<string, string>> = {
  '"': '"',
  '\\': '\\',
  '/': '/',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
}

/** Parses a text that contains exactly one JSON value. */
export function readJson(text: string, options: JsonReaderOptions): JsonValue {
  const reader = new JsonReader(text, options)
  return reader.read()
}

class JsonReader {
  readonly #text: string
  readonly #options: JsonReaderOptions
  #at = 0
  #depth = 0
  #objects = 0
  #line = 1
  #lineStart = 0
  /** The next line break, or -1. Searching for it at each key would take quadratic time on one long line. */
  #lineEnd: number

  constructor(text: string, options: JsonReaderOptions) {
    this.#text = text
    this.#lineEnd = text.indexOf('\n')
    this.#options = options
  }

  read(): JsonValue {
    this.#skipWhitespace()
    if (this.#at >= this.#text.length) throw new JsonSyntaxError(this.#options.empty, this.#at)
    const value = this.#value()
    this.#skipWhitespace()
    if (this.#at < this.#text.length) this.#unexpected('after top-level value')
    return value
  }

  #value(): JsonValue {
    const char = this.#text[this.#at]
    if (char === '{') return this.#nested(() => this.#object())
    if (char === '[') return this.#nested(() => this.#list())
    if (char === '"') return this.#string()
    if (char === 't') return this.#word('true', true)
    if (char === 'f') return this.#word('false', false)
    if (char === 'n') return this.#word('null', null)
    if (char !== undefined && (char === '-' || (char >= '0' && char <= '9'))) return this.#number()
    return this.#unexpected('looking for beginning of value')
  }

  #nested(read: () => JsonValue): JsonValue {
    if (++this.#depth > MAX_JSON_DEPTH) throw new JsonSyntaxError('exceeded max depth', this.#at)
    if (++this.#objects > this.#options.maxObjects) {
      throw new JsonSyntaxError(`more than ${this.#options.maxObjects} objects and lists`, this.#at)
    }
    this.#at++
    const value = read()
    this.#depth--
    return value
  }

  #object(): JsonObject {
    const object: JsonObject = {}
    this.#skipWhitespace()
    if (this.#take('}')) return object
    for (;;) {
      this.#skipWhitespace()
      const place = this.#options.recordsEntries ? this.#position(this.#at) : undefined
      if (this.#text[this.#at] !== '"') this.#unexpected('looking for beginning of object key string')
      const key = this.#string()
      this.#skipWhitespace()
      if (!this.#take(':')) this.#unexpected('after object key')
      this.#skipWhitespace()
      const value = this.#value()
      if (place) recordEntry(object, key, place)
      setOwnJson(object, key, value)
      this.#skipWhitespace()
      if (this.#take('}')) return object
      if (!this.#take(',')) this.#unexpected('after object key:value pair')
    }
  }

  #list(): JsonValue[] {
    const list: JsonValue[] = []
    this.#skipWhitespace()
    if (this.#take(']')) return list
    for (;;) {
      this.#skipWhitespace()
      list.push(this.#value())
      this.#skipWhitespace()
      if (this.#take(']')) return list
      if (!this.#take(',')) this.#unexpected('after array element')
    }
  }

  #string(): string {
    let value = ''
    this.#at++
    for (;;) {
      PLAIN.lastIndex = this.#at
      const run = PLAIN.exec(this.#text)
      if (run) {
        value += run[0]
        this.#at += run[0].length
      }
      const char = this.#text[this.#at]
      if (char === '"') break
      if (char !== '\\') this.#unexpected('in string literal')
      this.#at++
      value += this.#escape()
    }
    this.#at++
    return value.toWellFormed()
  }

  #escape(): string {
    const kind = this.#text[this.#at]
    if (kind === 'u') {
      this.#at++
      HEX4.lastIndex = this.#at
      const digits = HEX4.exec(this.#text)
      if (!digits) {
        while (/[0-9a-fA-F]/.test(this.#text[this.#at] ?? '')) this.#at++
        this.#unexpected('in \\u hexadecimal character escape')
      }
      this.#at += 4
      return String.fromCharCode(Number.parseInt(digits[0], 16))
    }
    const plain = kind === undefined ? undefined : ESCAPES[kind]
    if (plain === undefined) this.#unexpected('in string escape code')
    this.#at++
    return plain
  }

  #number(): number | bigint {
    const start = this.#at
    if (this.#take('-') && !this.#isDigit()) this.#unexpected('in numeric literal')
    if (!this.#take('0')) this.#digits()
    let integer = true
    if (this.#take('.')) {
      integer = false
      if (!this.#isDigit()) this.#unexpected('after decimal point in numeric literal')
      this.#digits()
    }
    if (this.#take('e') || this.#take('E')) {
      integer = false
      if (!this.#take('+')) this.#take('-')
      if (!this.#isDigit()) this.#unexpected('in exponent of numeric literal')
      this.#digits()
    }
    const text = this.#text.slice(start, this.#at)
    const number = Number(text)
    if (integer && this.#options.bigIntegers && !Number.isSafeInteger(number) && text.length <= 21) return BigInt(text)
    return number
  }

  #word(word: string, value: boolean | null): boolean | null {
    for (const expected of word) {
      if (!this.#take(expected)) this.#unexpected(`in literal ${word} (expecting '${expected}')`)
    }
    return value
  }

  /**
   * Converts an offset to a line and column. Offsets are requested in ascending order, so each line is counted only
   * once.
   */
  #position(offset: number): SourcePosition {
    while (this.#lineEnd !== -1 && this.#lineEnd < offset) {
      this.#line++
      this.#lineStart = this.#lineEnd + 1
      this.#lineEnd = this.#text.indexOf('\n', this.#lineStart)
    }
    return { line: this.#line, column: offset - this.#lineStart + 1 }
  }

  #take(char: string): boolean {
    if (this.#text[this.#at] !== char) return false
    this.#at++
    return true
  }

  #isDigit(): boolean {
    const char = this.#text[this.#at]
    return char !== undefined && char >= '0' && char <= '9'
  }

  #digits(): void {
    while (this.#isDigit()) this.#at++
  }

  #skipWhitespace(): void {
    for (;;) {
      const char = this.#text[this.#at]
      if (char !== ' ' && char !== '\n' && char !== '\t' && char !== '\r') return
      this.#at++
    }
  }

  #unexpected(where: string): never {
    if (this.#at >= this.#text.length) throw new JsonSyntaxError(this.#options.truncated, this.#at)
    throw new JsonSyntaxError(`invalid character ${quoteCharacter(this.#text, this.#at)} ${where}`, this.#at)
  }
}

function setOwnJson(object: JsonObject, key: string, value: JsonValue): void {
  if (key === '__proto__') {
    Object.defineProperty(object, key, { value, writable: true, enumerable: true, configurable: true })
  } else {
    object[key] = value
  }
}

/** Quotes a character as Go does. Go examines single bytes, so a character above 0x7f is shown as its first byte. */
function quoteCharacter(text: string, at: number): string {
  const char = String.fromCodePoint(text.codePointAt(at) ?? 0)
  if (char === "'") return "'\\''"
  if (char === '"') return `'"'`
  const byte = Buffer.from(char)[0] ?? 0
  const known: Readonly<Record<number, string>> = {
    7: '\\a',
    8: '\\b',
    9: '\\t',
    10: '\\n',
    11: '\\v',
    12: '\\f',
    13: '\\r',
    92: '\\\\',
  }
  const short = known[byte]
  if (short !== undefined) return `'${short}'`
  if (byte < 0x20 || byte === 0x7f) return `'\\x${byte.toString(16).padStart(2, '0')}'`
  if ((byte >= 0x80 && byte < 0xa1) || byte === 0xad) return `'\\u00${byte.toString(16)}'`
  return `'${String.fromCharCode(byte)}'`
}
