/**
 * Unused setting check: the code must read each configuration field, not only build and validate it.
 *
 * If Hanse accepted a key and silently ignored it, users could not tell that it has no effect. Such keys belong in
 * config/keys-ignored.ts, which produces a warning.
 */
import type { Tree } from './checkout.ts'
import { codeOnly } from './source-text.ts'

export interface Field {
  readonly owner: string
  readonly name: string
}

/** Lists the fields of a module's interfaces and types, including those of nested objects. */
export function fieldsOf(source: string): Field[] {
  const fields: Field[] = []
  let owner = ''
  let depth = 0
  for (const match of codeOnly(source).matchAll(/\b(?:interface|type) (\w+)|\breadonly (\w+)\??:|[{}]/g)) {
    if (match[1] !== undefined) [owner, depth] = [match[1], 0]
    else if (match[2] === undefined) depth += match[0] === '{' ? 1 : -1
    else fields.push({ owner: depth > 1 ? `${owner}.…` : owner, name: match[2] })
  }
  return fields
}

/**
 * Identifies an object whose field names also occur on other objects: its variable name, and a pattern for its type.
 */
export interface Holder {
  readonly variable: string
  readonly type: string
}

/**
 * Lists the fields that are never read, by either `.field` or destructuring.
 *
 * @param holders - keyed by owner; for the fields of these owners, only reads from the holder count
 */
export function unreadFields(
  fields: readonly Field[],
  holders: Readonly<Record<string, Holder>>,
  readers: Tree,
): Field[] {
  const code = [...readers.values()].map(codeOnly).join('\n')
  return fields.filter(({ owner, name }) => {
    const holder = holders[owner]
    const from = holder === undefined ? '' : `\\b${holder.variable}`
    const of = holder === undefined ? '(?!>)' : `(?:(?:this\\.#)?\\w+\\.)*#?${holder.variable}\\b`
    const type = holder === undefined ? '\\w+' : holder.type
    const access = new RegExp(`${from}\\.${name}\\b`)
    const pattern = new RegExp(`\\{[^{}=;()]*\\b${name}\\b[^{};()]*\\}\\s*(?:=\\s*${of}|:\\s*${type})`)
    return !access.test(code) && !pattern.test(code)
  })
}
