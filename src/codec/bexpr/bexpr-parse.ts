/**
 * Parses a filter expression into a syntax tree, with the same error messages as Consul's API.
 *
 * A syntax error contains a sorted list of the tokens that would have been valid at the furthest position the parser
 * reached: `1:13 (12): no match found, expected: "!=", "==", … or [ \t\r\n]`. Each parse attempt therefore records the
 * token it expected and the position.
 *
 * Source: the public description of Consul's filter language; error texts as in test/vectors/http-operations.json.
 */

export const MAX_FILTER_CHARACTERS = 16 * 1024
/** Maximum nesting depth of parentheses and `not`. */
export const MAX_FILTER_DEPTH = 64

/** A filter error, without the message prefix that the caller adds. */
export class FilterSyntaxError extends Error {}

/** The operators of the filter language, named as in error messages. */
export type FilterOperator =
  'Equal' | 'Not Equal' | 'In' | 'Not In' | 'Is Empty' | 'Is Not Empty' | 'Matches' | 'Not Matches'

/** The syntax tree of a filter. A selector is the path to a field, with one name per level. */
export type FilterAstNode =
  | { readonly type: 'and' | 'or'; readonly left: FilterAstNode; readonly right: FilterAstNode }
  | { readonly type: 'not'; readonly inner: FilterAstNode }
  | {
      readonly type: 'match'
      readonly selector: readonly string[]
      readonly operator: FilterOperator
      readonly value: string
    }

/**
 * Parses a filter expression into a syntax tree.
 * @throws FilterSyntaxError with the text that follows `Failed to create boolean expression evaluator: `
 */
export function parseFilter(text: string): FilterAstNode {
  if (text.length > MAX_FILTER_CHARACTERS) {
    throw new FilterSyntaxError(`filter of ${text.length} characters is longer than ${MAX_FILTER_CHARACTERS}`)
  }
  return new FilterParser(text).parse()
}

const BLANK = '[ \\t\\r\\n]'
const SELECTOR_PART = /[a-zA-Z][a-zA-Z0-9_/]*/y
const NUMBER = /-?(?:0|[1-9][0-9]*)(?:\.[0-9]+)?/y
const INDEX_NUMBER = /[0-9]+/y

/** Operators that follow a selector: their keywords, their meaning, and whether they take a value. */
const OPERATORS: readonly { words: readonly string[]; operator: FilterOperator; takesValue: boolean }[] = [
  { words: ['=='], operator: 'Equal', takesValue: true },
  { words: ['!='], operator: 'Not Equal', takesValue: true },
  { words: ['is', 'not', 'empty'], operator: 'Is Not Empty', takesValue: false },
  { words: ['is', 'empty'], operator: 'Is Empty', takesValue: false },
  { words: ['contains'], operator: 'In', takesValue: true },
  { words: ['not', 'contains'], operator: 'Not In', takesValue: true },
  { words: ['matches'], operator: 'Matches', takesValue: true },
  { words: ['not', 'matches'], operator: 'Not Matches', takesValue: true },
]

class FilterParser {
  readonly #text: string
  #at = 0
  #depth = 0
  #furthest = 0
  #expected = new Set<string>()

  constructor(text: string) {
    this.#text = text
  }

  parse(): FilterAstNode {
    this.#skipWhitespace()
    const node = this.#or()
    if (node) {
      this.#skipWhitespace()
      if (this.#at === this.#text.length) return node
      this.#expect('EOF')
    }
    throw new FilterSyntaxError(this.#noMatch())
  }

  #or(): FilterAstNode | undefined {
    let left = this.#and()
    while (left && this.#connective('or')) {
      const right = this.#and()
      left = right && { type: 'or', left, right }
    }
    return left
  }

  #and(): FilterAstNode | undefined {
    let left = this.#not()
    while (left && this.#connective('and')) {
      const right = this.#not()
      left = right && { type: 'and', left, right }
    }
    return left
  }

  #connective(word: string): boolean {
    const start = this.#at
    if (this.#skipWhitespace() && this.#literal(word) && this.#skipWhitespace()) return true
    this.#at = start
    return false
  }

  #not(): FilterAstNode | undefined {
    const start = this.#at
    if (++this.#depth > MAX_FILTER_DEPTH)
      throw new FilterSyntaxError(`filter nests deeper than ${MAX_FILTER_DEPTH} levels`)
    let node: FilterAstNode | undefined
    if (this.#literal('not') && this.#skipWhitespace()) {
      const inner = this.#not()
      node = inner && { type: 'not', inner }
    }
    if (!node) {
      this.#at = start
      node = this.#parenthesis()
    }
    if (!node) {
      this.#at = start
      node = this.#match()
    }
    this.#depth--
    return node
  }

  #parenthesis(): FilterAstNode | undefined {
    if (!this.#literal('(')) return undefined
    this.#skipWhitespace()
    const inner = this.#or()
    this.#skipWhitespace()
    return inner && this.#literal(')') ? inner : undefined
  }

  /** Parses a comparison: `selector operator [value]`, or `value [not] in selector`. */
  #match(): FilterAstNode | undefined {
    const start = this.#at
    const selector = this.#pointer() ?? this.#selector()
    if (selector) {
      const node = this.#selectorMatch(selector)
      if (node) return node
    }
    this.#at = start
    const value = this.#value()
    if (value === undefined || !this.#skipWhitespace()) return undefined
    const negated = this.#literal('not')
    if (negated && !this.#skipWhitespace()) return undefined
    if (!this.#literal('in') || !this.#skipWhitespace()) return undefined
    const container = this.#pointer() ?? this.#selector()
    return container && { type: 'match', selector: container, operator: negated ? 'Not In' : 'In', value }
  }

  #selectorMatch(selector: readonly string[]): FilterAstNode | undefined {
    const afterSelector = this.#at
    for (const { words, operator, takesValue } of OPERATORS) {
      this.#at = afterSelector
      const symbolic = takesValue && (operator === 'Equal' || operator === 'Not Equal')
      const spaced = this.#skipWhitespace()
      if (!spaced && !symbolic) continue
      if (!words.every((word, index) => (index === 0 || this.#skipWhitespace()) && this.#literal(word))) continue
      if (!takesValue) return { type: 'match', selector, operator, value: '' }
      if (!this.#skipWhitespace() && !symbolic) continue
      const value = this.#value()
      if (value !== undefined) return { type: 'match', selector, operator, value }
    }
    return undefined
  }

  /** Parses a selector such as `A.B`, `A["b"]` or `A.0`. */
  #selector(): string[] | undefined {
    const first = this.#pattern(SELECTOR_PART, '[a-zA-Z]')
    if (first === undefined) return undefined
    const parts = [first]
    for (;;) {
      const start = this.#at
      const part = this.#literal('.') ? this.#dotted() : this.#indexed()
      if (part === undefined) {
        this.#at = start
        return parts
      }
      parts.push(part)
    }
  }

  #dotted(): string | undefined {
    return this.#pattern(SELECTOR_PART, '[a-zA-Z]') ?? this.#pattern(INDEX_NUMBER, '[0-9]')
  }

  #indexed(): string | undefined {
    if (!this.#literal('[')) return undefined
    this.#skipWhitespace()
    const key = this.#quoted()
    this.#skipWhitespace()
    return key !== undefined && this.#literal(']') ? key : undefined
  }

  /** Parses a JSON pointer such as `"/A/b"`, with `~1` for a slash and `~0` for a tilde. */
  #pointer(): string[] | undefined {
    if (this.#text[this.#at] !== '"' || this.#text[this.#at + 1] !== '/') return undefined
    const start = this.#at
    const parts = this.#quoted()?.slice(1).split('/')
    if (parts?.every((part) => part !== ''))
      return parts.map((part) => part.replaceAll('~1', '/').replaceAll('~0', '~'))
    this.#at = start
    return undefined
  }

  #value(): string | undefined {
    const start = this.#at
    const selector = this.#selector()
    if (selector) return this.#text.slice(start, this.#at)
    return this.#number() ?? this.#quoted()
  }

  #number(): string | undefined {
    this.#expectUnless('-', '"-"')
    this.#expectUnless('0', '"0"')
    return this.#pattern(NUMBER, '[1-9]')
  }

  #quoted(): string | undefined {
    const start = this.#at
    if (this.#literal('`')) {
      const end = this.#text.indexOf('`', this.#at)
      if (end !== -1) {
        this.#at = end + 1
        return this.#text.slice(start + 1, end)
      }
      this.#at = this.#text.length
      this.#expect('"`"')
    } else if (this.#literal('"')) {
      const body = /(?:[^"\\]|\\.)*"/sy
      body.lastIndex = this.#at
      const found = body.exec(this.#text)
      if (found) {
        this.#at += found[0].length
        return unescaped(found[0].slice(0, -1))
      }
      this.#at = this.#text.length
      this.#expect('"\\""')
    }
    this.#at = start
    return undefined
  }

  /** Skips whitespace and returns whether there was any. */
  #skipWhitespace(): boolean {
    const start = this.#at
    while (/[ \t\r\n]/.test(this.#text[this.#at] ?? '')) this.#at++
    this.#expect(BLANK)
    return this.#at > start
  }

  #literal(word: string): boolean {
    if (!this.#text.startsWith(word, this.#at)) {
      this.#expect(JSON.stringify(word))
      return false
    }
    this.#at += word.length
    return true
  }

  #pattern(pattern: RegExp, label: string): string | undefined {
    pattern.lastIndex = this.#at
    const found = pattern.exec(this.#text)
    if (!found) {
      this.#expect(label)
      return undefined
    }
    this.#at += found[0].length
    return found[0]
  }

  #expectUnless(char: string, label: string): void {
    if (this.#text[this.#at] !== char) this.#expect(label)
  }

  #expect(label: string): void {
    if (this.#at > this.#furthest) {
      this.#furthest = this.#at
      this.#expected.clear()
    }
    if (this.#at === this.#furthest) this.#expected.add(label)
  }

  #noMatch(): string {
    const before = this.#text.slice(0, this.#furthest)
    const line = before.split('\n').length
    const column = [...before.slice(before.lastIndexOf('\n') + 1)].length + 1
    const labels = [...this.#expected].filter((label) => label !== 'EOF').sort()
    if (this.#expected.has('EOF')) labels.push('EOF')
    const last = labels.pop() ?? 'EOF'
    const list = labels.length > 0 ? `${labels.join(', ')} or ${last}` : last
    return `${line}:${column} (${Buffer.byteLength(before)}): no match found, expected: ${list}`
  }
}

const ESCAPES: Readonly<Record<string, string>> = { n: '\n', t: '\t', r: '\r', a: '\x07', b: '\b', f: '\f', v: '\v' }

function unescaped(body: string): string {
  return body.replace(/\\(?:u([0-9a-fA-F]{4})|x([0-9a-fA-F]{2})|(.))/gs, (_all, u4, x2, char) => {
    const hex: string | undefined = u4 ?? x2
    if (hex !== undefined) return String.fromCharCode(Number.parseInt(hex, 16))
    return ESCAPES[String(char)] ?? String(char)
  })
}
