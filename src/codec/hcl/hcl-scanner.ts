/**
 * Tokenizer for HCL 1: comments, identifiers, numbers, strings with escapes and heredocs, each with its source
 * position.
 *
 * Tokens are produced one at a time, so memory is bounded by the value being built. Interpolations (`${…}`) are left as
 * text: agent configuration, ACL rules and config entries never evaluate them.
 *
 * Source: the HCL 1 syntax description (public README and specification of the language).
 */
import type { DocumentSource, SourcePosition } from './hcl-positions.ts'

/** Token types, named as in HCL's error messages. */
export type HclTokenType =
  | 'EOF'
  | 'IDENT'
  | 'NUMBER'
  | 'FLOAT'
  | 'BOOL'
  | 'STRING'
  | 'HEREDOC'
  | 'LBRACK'
  | 'LBRACE'
  | 'RBRACK'
  | 'RBRACE'
  | 'COMMA'
  | 'ASSIGN'

export interface HclToken {
  readonly type: HclTokenType
  /** The text as written. */
  readonly text: string
  /** The token's value. Strings and heredocs are unquoted and unescaped. */
  readonly value: string | number | boolean
  readonly at: SourcePosition
}

/** A syntax error, which parseHcl() converts to HCL_SYNTAX with the file name. */
export class HclSyntaxError extends Error {
  readonly at: SourcePosition
  /** The message without any quoted input, for files that may contain secrets. */
  readonly redactedMessage: string
  constructor(problem: string, at: SourcePosition, redactedMessage = problem) {
    super(problem)
    this.redactedMessage = redactedMessage
    this.at = at
  }
}

const PUNCTUATION: Readonly<Record<string, HclTokenType>> = {
  '[': 'LBRACK',
  ']': 'RBRACK',
  '{': 'LBRACE',
  '}': 'RBRACE',
  ',': 'COMMA',
  '=': 'ASSIGN',
}

const SIMPLE_ESCAPES: Readonly<Record<string, string>> = {
  a: '\x07',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
  v: '\v',
  '\\': '\\',
  '"': '"',
}

const IDENTIFIER = /[\p{L}_][\p{L}\p{Nd}_.-]*/uy
const NUMBER = /-?(?:0[xX][0-9a-fA-F]+|\d+(?:\.\d+)?(?:[eE][+-]?\d+)?)/y
const HEREDOC = /<<(-?)([^\s]+)[ \t]*\r?\n/y
const OCTAL = /[0-7]{3}/y
const HEX = { x: /[0-9a-fA-F]{2}/y, u: /[0-9a-fA-F]{4}/y, U: /[0-9a-fA-F]{8}/y }

export class HclScanner {
  readonly #text: string
  readonly #comment: RegExp
  #at = 0
  #line = 1
  #lineStart = 0

  constructor(text: string, { commentsSpanCr }: DocumentSource) {
    this.#comment = commentsSpanCr ? /[^\n]*/y : /[^\r\n]*/y
    this.#text = text.charCodeAt(0) === 0xfeff ? text.slice(1) : text
  }

  /** Returns the next token, or `EOF` on every call after the end. */
  next(): HclToken {
    this.#skipBlank()
    const at = this.#position()
    const char = this.#text[this.#at]
    // EOF is positioned one column past the end of the input, as the HCL library reports it.
    if (char === undefined) return { type: 'EOF', text: '', value: '', at: { line: at.line, column: at.column + 1 } }
    const punctuation = PUNCTUATION[char]
    if (punctuation) return this.#token(punctuation, char, char, at)
    if (char === '"') return this.#string(at)
    if (char === '<') return this.#heredoc(at)
    const identifier = this.#match(IDENTIFIER)
    if (identifier) {
      const word = identifier[0]
      if (word === 'true' || word === 'false') return this.#token('BOOL', word, word === 'true', at)
      return this.#token('IDENT', word, word, at)
    }
    return this.#number(char, at)
  }

  #number(char: string, at: SourcePosition): HclToken {
    const number = this.#match(NUMBER)
    if (!number) throw new HclSyntaxError(`illegal character ${JSON.stringify(char)}`, at)
    const text = number[0]
    const isHex = /^-?0[xX]/.test(text)
    if (!isHex && /[.eE]/.test(text)) return this.#token('FLOAT', text, Number(text), at)
    const digits = text.replace('-', '')
    const octal = /^0[0-7]+$/.test(digits)
    if (!octal && /^0\d+$/.test(digits))
      throw new HclSyntaxError(`illegal octal number ${text}`, at, 'illegal octal number')
    const size = octal ? Number.parseInt(digits, 8) : Number(digits)
    return this.#token('NUMBER', text, text.startsWith('-') ? -size : size, at)
  }

  #string(at: SourcePosition): HclToken {
    const start = this.#at
    let value = ''
    let braces = 0
    this.#at++
    for (;;) {
      const char = this.#text[this.#at]
      if (char === undefined || (char === '\n' && braces === 0)) throw new HclSyntaxError('literal not terminated', at)
      if (char === '"' && braces === 0) break
      if (char === '\n') this.#newline(this.#at)
      if (char === '\\' && braces === 0) {
        value += this.#escape()
        continue
      }
      if (char === '$' && this.#text[this.#at + 1] === '{') {
        braces++
        value += '${'
        this.#at += 2
        continue
      }
      if (braces > 0 && char === '{') braces++
      if (braces > 0 && char === '}') braces--
      value += char
      this.#at++
    }
    this.#at++
    return { type: 'STRING', text: this.#text.slice(start, this.#at), value, at }
  }

  #escape(): string {
    const at = this.#position()
    const kind = this.#text[this.#at + 1] ?? ''
    const simple = SIMPLE_ESCAPES[kind]
    if (simple !== undefined) {
      this.#at += 2
      return simple
    }
    const isOctal = kind >= '0' && kind <= '7'
    const pattern = isOctal ? OCTAL : kind === 'x' || kind === 'u' || kind === 'U' ? HEX[kind] : undefined
    this.#at += isOctal ? 1 : 2
    const digits = pattern && this.#match(pattern)
    const code = digits ? Number.parseInt(digits[0], isOctal ? 8 : 16) : -1
    if (!digits || code > 0x10ffff) throw new HclSyntaxError('illegal char escape', at)
    this.#at += digits[0].length
    return String.fromCodePoint(code)
  }

  #heredoc(at: SourcePosition): HclToken {
    const head = this.#match(HEREDOC)
    if (!head) throw new HclSyntaxError('heredoc expected: << and a marker', at)
    const [opening, dash, marker = ''] = head
    const bodyStart = this.#at + opening.length
    const lines: string[] = []
    let lineStart = bodyStart
    this.#newline(bodyStart - 1)
    for (;;) {
      const end = this.#text.indexOf('\n', lineStart)
      const line = this.#text.slice(lineStart, end === -1 ? undefined : end)
      if (line.trim() === marker) {
        this.#at = lineStart + line.replace(/\r$/, '').length
        break
      }
      if (end === -1) throw new HclSyntaxError(`heredoc not terminated: the closing line "${marker}" is missing`, at)
      lines.push(`${line}\n`)
      this.#newline(end)
      lineStart = end + 1
    }
    const value = (dash === '-' ? unindent(lines) : lines).join('')
    return { type: 'HEREDOC', text: opening, value, at }
  }

  #token(type: HclTokenType, text: string, value: string | number | boolean, at: SourcePosition): HclToken {
    this.#at += text.length
    return { type, text, value, at }
  }

  #match(pattern: RegExp): RegExpExecArray | null {
    pattern.lastIndex = this.#at
    return pattern.exec(this.#text)
  }

  #position(): SourcePosition {
    return { line: this.#line, column: this.#at - this.#lineStart + 1 }
  }

  #endsLine(offset: number): boolean {
    const char = this.#text[offset]
    return char === '\n' || (char === '\r' && this.#text[offset + 1] !== '\n')
  }

  #newline(offset: number): void {
    this.#line++
    this.#lineStart = offset + 1
  }

  #skipBlank(): void {
    for (;;) {
      const char = this.#text[this.#at]
      if (this.#endsLine(this.#at)) this.#newline(this.#at++)
      else if (char === ' ' || char === '\t' || char === '\r') this.#at++
      else if (char === '#' || (char === '/' && this.#text[this.#at + 1] === '/')) this.#skipLine()
      else if (char === '/' && this.#text[this.#at + 1] === '*') this.#skipBlock()
      else return
    }
  }

  #skipLine(): void {
    this.#at += this.#match(this.#comment)?.[0].length ?? 0
  }

  #skipBlock(): void {
    const end = this.#text.indexOf('*/', this.#at + 2)
    if (end === -1) throw new HclSyntaxError('comment not terminated', this.#position())
    for (let at = this.#at; at < end; at++) if (this.#endsLine(at)) this.#newline(at)
    this.#at = end + 2
  }
}

/** Removes the common indentation from all non-blank lines. */
function unindent(lines: readonly string[]): string[] {
  let common = Number.POSITIVE_INFINITY
  for (const line of lines) {
    if (line.trim() !== '') common = Math.min(common, line.length - line.trimStart().length)
  }
  return lines.map((line) => (line.trim() === '' ? line.slice(Math.min(common, line.length - 1)) : line.slice(common)))
}
