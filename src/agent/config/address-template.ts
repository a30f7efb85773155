/**
 * Expands go-sockaddr templates in address settings, replacing each `{{ … }}` with addresses of this host: `{{
 * GetPrivateInterfaces | include "network" "10.0.0.0/8" | attr "address" }}`.
 *
 * The grammar is the subset of Go's text/template that the go-sockaddr documentation uses: pipelines, parentheses,
 * quoted and raw strings, and integers. The functions are in address-functions.ts. No I/O.
 */
import { AddressTemplateError, type AddressTemplateValue, callTemplateFunction } from './address-functions.ts'
import type { HostEnvironment } from './files.ts'

/** Maximum template length, in characters. */
export const MAX_TEMPLATE_CHARACTERS = 4096
/** Maximum nesting depth of parentheses. */
const MAX_TEMPLATE_DEPTH = 20

/** Expands every `{{ … }}` in the text. Returns the result or an error description. */
export function expandAddressTemplates(
  text: string,
  machine: HostEnvironment,
): { readonly text: string } | { readonly problem: string } {
  if (!text.includes('{{')) return { text }
  try {
    if (text.length > MAX_TEMPLATE_CHARACTERS) {
      throw new AddressTemplateError(`the template is longer than ${MAX_TEMPLATE_CHARACTERS} characters`)
    }
    return { text: new TemplateReader(text, machine).read() }
  } catch (thrown) {
    if (!(thrown instanceof AddressTemplateError)) throw thrown
    return { problem: `"${text.trim().slice(0, 200)}" cannot be evaluated: ${thrown.message}` }
  }
}

const TOKEN = /\s*(?:(-?\}\})|([|()])|([A-Za-z_]\w*)|(-?\d{1,15}(?![\w.]))|("(?:[^"\\\n]|\\.)*")|`([^`]*)`)/y

type Token =
  | { readonly type: 'end' | '|' | '(' | ')' }
  | { readonly type: 'name'; readonly name: string }
  | { readonly type: 'value'; readonly value: string | number }

class TemplateReader {
  readonly #text: string
  readonly #machine: HostEnvironment
  #at = 0
  #depth = 0
  #token: Token = { type: 'end' }

  constructor(text: string, machine: HostEnvironment) {
    this.#text = text
    this.#machine = machine
  }

  read(): string {
    let out = ''
    for (;;) {
      const open = this.#text.indexOf('{{', this.#at)
      if (open === -1) return out + this.#text.slice(this.#at)
      const trims = /^-\s/.test(this.#text.slice(open + 2, open + 4))
      const before = this.#text.slice(this.#at, open)
      out += trims ? before.trimEnd() : before
      this.#at = open + (trims ? 3 : 2)
      this.#advance()
      const value = this.#pipeline()
      if (this.#token.type !== 'end') throw new AddressTemplateError('unexpected ")"')
      if (typeof value === 'object')
        throw new AddressTemplateError(
          'the result is a list of addresses; select an attribute, for example | attr "address"',
        )
      out += String(value)
    }
  }

  /** Evaluates commands joined by `|`. Each command receives the previous result as its last argument. */
  #pipeline(): AddressTemplateValue {
    let value = this.#command()
    while (this.#token.type === '|') {
      this.#advance()
      value = this.#command(value)
    }
    return value
  }

  #command(piped?: AddressTemplateValue): AddressTemplateValue {
    const { name, args } = this.#words()
    if (name === undefined && args.length === 0) throw new AddressTemplateError('expected a function')
    const all = piped === undefined ? args : [...args, piped]
    if (name !== undefined) return callTemplateFunction(name, this.#machine, all)
    const [only, ...more] = all
    if (only === undefined || more.length > 0) throw new AddressTemplateError('expected a function')
    return only
  }

  /** Parses a function name with its arguments, or a single value. */
  #words(): { readonly name: string | undefined; readonly args: readonly AddressTemplateValue[] } {
    const begin = this.#token
    if (begin.type === 'name') this.#advance()
    const args: AddressTemplateValue[] = []
    for (;;) {
      const token = this.#token
      if (token.type === 'value') args.push(token.value)
      else if (token.type === 'name') args.push(callTemplateFunction(token.name, this.#machine, []))
      else if (token.type === '(') args.push(this.#nested())
      else return { name: begin.type === 'name' ? begin.name : undefined, args }
      this.#advance()
    }
  }

  #nested(): AddressTemplateValue {
    if (++this.#depth > MAX_TEMPLATE_DEPTH) throw new AddressTemplateError('parentheses are nested too deeply')
    this.#advance()
    const value = this.#pipeline()
    if (this.#token.type !== ')') throw new AddressTemplateError('missing ")"')
    this.#depth--
    return value
  }

  #advance(): void {
    TOKEN.lastIndex = this.#at
    const match = TOKEN.exec(this.#text)
    if (!match) {
      const rest = this.#text.slice(this.#at).trim()
      throw new AddressTemplateError(rest === '' ? 'missing "}}"' : `unexpected "${rest.slice(0, 20)}"`)
    }
    this.#at = TOKEN.lastIndex
    const [, end, sign, name, number, quoted, raw] = match
    if (end !== undefined) {
      this.#token = { type: 'end' }
      if (end.startsWith('-'))
        this.#at += this.#text.slice(this.#at).length - this.#text.slice(this.#at).trimStart().length
    } else if (sign === '|' || sign === '(' || sign === ')') this.#token = { type: sign }
    else if (name !== undefined) this.#token = { type: 'name', name }
    else if (number !== undefined) this.#token = { type: 'value', value: Number(number) }
    else this.#token = { type: 'value', value: raw ?? unquoted(quoted ?? '""') }
  }
}

/**
 * Parses a quoted string as JSON. Go supports more escape sequences than JSON, but the patterns in address templates do
 * not need the additional ones.
 */
function unquoted(text: string): string {
  try {
    return String(JSON.parse(text))
  } catch {
    throw new AddressTemplateError(
      `${text} contains an unknown escape sequence; use a raw string (\`…\`) for a literal "\\"`,
    )
  }
}
