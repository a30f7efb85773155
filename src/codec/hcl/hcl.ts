/**
 * Parses HCL 1 into plain values, structured as Consul's decoder sees them.
 *
 * `key = value` sets a key, `key { … }` sets an object, `key "label" { … }` nests (`{key: {label: {…}}}`), and repeated
 * blocks become a list of objects. If a scalar is set twice, the last value wins. The caller interprets the keys and
 * decides whether a single object counts as a list. `writtenEntries()` has positions and lost values. Text that begins
 * with `{` is parsed as JSON, HCL's alternative syntax.
 */

import { parseJson } from '../json/go-json.ts'
import { documentParseError } from './hcl-errors.ts'
import {
  type DocumentObject,
  type DocumentSource,
  type DocumentValue,
  getOwnProperty,
  isDocumentObject,
  MAX_DOCUMENT_CHARACTERS,
  MAX_DOCUMENT_VALUES,
  setOwnProperty,
} from './hcl-positions.ts'
import { HclScanner, HclSyntaxError, type HclToken, type HclTokenType } from './hcl-scanner.ts'
import { recordEntry } from './written-entries.ts'

/** Maximum nesting depth of objects and lists. */
export const MAX_DOCUMENT_DEPTH = 100

/**
 * Parses HCL 1, in its own syntax or in JSON.
 *
 * @returns an object of plain values
 * @throws HanseError HCL_SYNTAX or JSON_SYNTAX with file, line and column; TEXT_TOO_LARGE
 */
export function parseHcl(text: string, source: DocumentSource): DocumentObject {
  if (/^\s*\{/.test(text)) {
    const value = parseJson(text, source)
    return isDocumentObject(value) ? value : {}
  }
  if (text.length > MAX_DOCUMENT_CHARACTERS) {
    throw documentParseError('TEXT_TOO_LARGE', { file: source.file, size: text.length, limit: MAX_DOCUMENT_CHARACTERS })
  }
  try {
    return new HclParser(text, source).parse()
  } catch (thrown) {
    if (!(thrown instanceof HclSyntaxError)) throw thrown
    const problem = source.holdsSecrets ? thrown.redactedMessage : thrown.message
    throw documentParseError('HCL_SYNTAX', { file: source.file, ...thrown.at, problem })
  }
}

const LITERALS: ReadonlySet<HclTokenType> = new Set(['NUMBER', 'FLOAT', 'BOOL', 'STRING', 'HEREDOC'])

class HclParser {
  readonly #scanner: HclScanner
  #token: HclToken
  #depth = 0
  #values = 0
  /**
   * Lists known to contain only objects. Without this cache, a list would be rescanned each time a repeated block is
   * appended, possibly 100,000 times.
   */
  readonly #objectLists = new Set<DocumentValue[]>()

  constructor(text: string, source: DocumentSource) {
    this.#scanner = new HclScanner(text, source)
    this.#token = this.#scanner.next()
  }

  parse(): DocumentObject {
    const root: DocumentObject = {}
    this.#items(root, 'EOF')
    if (this.#token.type !== 'EOF') this.#fail(`object expected: unexpected ${this.#token.type}`)
    return root
  }

  #items(into: DocumentObject, end: HclTokenType): void {
    while (this.#token.type !== end && this.#token.type !== 'EOF') {
      this.#item(into)
      if (this.#token.type === 'COMMA') this.#advance()
    }
  }

  #item(into: DocumentObject): void {
    const keys: HclToken[] = []
    while (this.#token.type === 'IDENT' || this.#token.type === 'STRING' || this.#token.type === 'BOOL') {
      keys.push(this.#advance())
    }
    const first = keys[0]
    if (!first) this.#fail(`expected: IDENT | STRING got: ${this.#token.type}`)
    if (this.#token.type === 'ASSIGN') {
      if (keys.length > 1) this.#fail('nested object expected: LBRACE got: ASSIGN')
      this.#advance()
      this.#add(into, first, this.#value())
      return
    }
    if (this.#token.type !== 'LBRACE') {
      if (this.#token.type === 'EOF') this.#fail('end of file reached')
      const expected = "expected start of object ('{') or assignment ('=')"
      throw new HclSyntaxError(`key '${keys.map((key) => key.text).join(' ')}' ${expected}`, this.#token.at, expected)
    }
    this.#enter(keys.length)
    this.#count()
    let value: DocumentValue = this.#object()
    this.#depth -= keys.length
    for (const label of keys.slice(1).reverse()) {
      const outer: DocumentObject = {}
      this.#add(outer, label, value)
      value = outer
    }
    this.#add(into, first, value)
  }

  #value(): DocumentValue {
    this.#count()
    const { type, value, text, at } = this.#token
    if (LITERALS.has(type)) {
      this.#advance()
      return value
    }
    if (type !== 'LBRACE' && type !== 'LBRACK') {
      if (type === 'EOF') this.#fail('value expected got: EOF')
      const advice = type === 'IDENT' ? ', text needs double quotes' : ''
      throw new HclSyntaxError(`Unknown token: ${type} ${text}`, at, `Unknown token: ${type}${advice}`)
    }
    this.#enter(1)
    const nested = type === 'LBRACE' ? this.#object() : this.#list()
    this.#depth--
    return nested
  }

  #object(): DocumentObject {
    this.#advance()
    const object: DocumentObject = {}
    this.#items(object, 'RBRACE')
    if (this.#token.type !== 'RBRACE') this.#fail(`object expected closing RBRACE got: ${this.#token.type}`)
    this.#advance()
    return object
  }

  #list(): DocumentValue[] {
    this.#advance()
    const list: DocumentValue[] = []
    while (this.#token.type !== 'RBRACK') {
      list.push(this.#value())
      if (this.#is('COMMA')) this.#advance()
      else if (!this.#is('RBRACK')) {
        this.#fail(`error parsing list, expected comma or list end, got: ${this.#token.type}`)
      }
    }
    this.#advance()
    return list
  }

  /** Sets a key. A second object under the same key turns the value into a list of both. */
  #add(into: DocumentObject, key: HclToken, value: DocumentValue): void {
    const name = String(key.value)
    const before = getOwnProperty(into, name)
    const objects = isDocumentObject(value) ? [value] : isListOfObjects(value) ? value : undefined
    if (objects && Array.isArray(before) && (this.#objectLists.has(before) || isListOfObjects(before))) {
      for (const object of objects) before.push(object)
      this.#objectLists.add(before)
      return
    }
    if (objects && isDocumentObject(before)) {
      const list: DocumentValue[] = [before, ...objects]
      this.#objectLists.add(list)
      setOwnProperty(into, name, list)
      return
    }
    recordEntry(into, name, key.at)
    setOwnProperty(into, name, value)
  }

  #is(type: HclTokenType): boolean {
    return this.#token.type === type
  }

  #enter(levels: number): void {
    this.#depth += levels
    if (this.#depth > MAX_DOCUMENT_DEPTH) this.#fail(`nested deeper than ${MAX_DOCUMENT_DEPTH} levels`)
  }

  #count(): void {
    if (++this.#values > MAX_DOCUMENT_VALUES) this.#fail(`more than ${MAX_DOCUMENT_VALUES} values`)
  }

  #advance(): HclToken {
    const token = this.#token
    this.#token = this.#scanner.next()
    return token
  }

  #fail(problem: string): never {
    throw new HclSyntaxError(problem, this.#token.at)
  }
}

function isListOfObjects(value: DocumentValue): value is DocumentValue[] {
  return Array.isArray(value) && value.length > 0 && value.every(isDocumentObject)
}
