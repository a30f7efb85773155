/**
 * Errors ⇄ documentation: every code that the program can give is explained, and nothing else is.
 */
import type { Tree } from './checkout.ts'

/** The page that explains them. */
export const ERRORS_PAGE = 'docs/errors.md'

/** What a client sees of an error: its status, and its message with `…` where facts stand. */
export interface Shown {
  readonly status: number
  readonly message: string
}

/** The folder that a file with tables belongs to: `src/<folder>/errors.ts` or, where several, `<topic>-errors.ts`. */
export function tableFolder(path: string): string | undefined {
  return /^src\/([^/]+)\/(?:[^/]+\/)*(?:[\w-]+-)?errors\.ts$/.exec(path)?.[1]
}

/** How the row of an error begins: code, status and message. */
const beginningOf = (code: string, { status, message }: Shown) => {
  const text = message.replaceAll(/\s+/g, ' ').replaceAll('`', "'").replaceAll('|', '\\|').trim()
  return `| \`${code}\` | ${status} | ${text === '…' ? text : `\`${text}\``} |`
}

/** Differences between the tables and the page: rows stand in the order of their codes, and say what the program says. */
export function errorDocViolations(shown: ReadonlyMap<string, Shown>, page: string): string[] {
  const rows = page.split('\n').filter((line) => /^\| `[A-Z]/.test(line))
  const codes = rows.map((row) => /^\| `([A-Z0-9_]+)`/.exec(row)?.[1] ?? '')
  const wrong = [...shown].flatMap(([code, error]) => {
    const beginning = beginningOf(code, error)
    const row = rows[codes.indexOf(code)]
    if (row === undefined) return [`a row is missing: ${beginning} when | what to do |`]
    if (!row.startsWith(beginning)) return [`${code} begins otherwise: ${beginning}`]
    const [when = '', remedy = ''] = row.slice(beginning.length).replaceAll('\\|', '').split('|')
    return when.trim() === '' || remedy.trim() === '' ? [`${code} needs: when, what to do`] : []
  })
  return [
    ...wrong,
    ...codes.filter((code) => !shown.has(code)).map((code) => `${code} is in no error table`),
    ...codes.filter((code, at) => at > 0 && code <= (codes[at - 1] ?? '')).map((code) => `${code} is out of order`),
  ].map((each) => `${ERRORS_PAGE}: ${each}`)
}

/** Codes that more than one folder declares, or one folder twice: nobody could tell by the code what went wrong. */
export function repeatedCodes(codes: ReadonlyMap<string, readonly string[]>): string[] {
  const all = [...codes].flatMap(([folder, declared]) => declared.map((code) => ({ folder, code })))
  return all.flatMap(({ folder, code }, at) => {
    const first = all.findIndex((each) => each.code === code)
    return first === at ? [] : [`${code} is declared in src/${all[first]?.folder} and in src/${folder}`]
  })
}

/** How the runtime calls the errors of the system, of TLS and of its compression. */
const SYSTEM_CODE = /^(E[A-Z0-9]+|EAI_.*|ERR_.*|CERT_.*|Z_.*)$/
const COMPARISON = /(?:(?<![.\w])codeOf\([^)]*\)|\.code) [!=]== '([A-Z][A-Z0-9_]+)'/g

/** Places that compare the code of an error as text, where the type checker cannot refuse one that there is not. */
export function textComparisons(tree: Tree): string[] {
  return [...tree].flatMap(([path, source]) => {
    if (/\.test\.ts$|\/testing\//.test(path)) return []
    return [...source.matchAll(COMPARISON)].flatMap(({ 1: code = '' }) =>
      SYSTEM_CODE.test(code) ? [] : [`${path}: ask the error table: is(error, '${code}')`],
    )
  })
}

/** Tables that are declared where no one looks for them. */
export function strayTables(tree: Tree): string[] {
  return [...tree]
    .filter(([path]) => !path.endsWith('.test.ts') && tableFolder(path) === undefined)
    .filter(([, source]) => /\berrorTable\s*\(/.test(source))
    .map(([path]) => `${path}: an error table belongs in errors.ts, or <topic>-errors.ts, of its folder`)
}

/**
 * What clients see of the errors of all tables that a module exports, by code. A table is a function with a list `codes`, as
 * errorTable() makes them.
 */
export function shownErrors(exports: Readonly<Record<string, unknown>>): ReadonlyMap<string, Shown> {
  return new Map(
    Object.values(exports).flatMap((table) => {
      if (typeof table !== 'function' || !('codes' in table) || !Array.isArray(table.codes)) return []
      return table.codes.map((code): [string, Shown] => [String(code), table(code, ANY_FACT)])
    }),
  )
}

/** Stands for whatever a message is made from: any field, list or number of it is written as `…`. */
const ANY_FACT: unknown = new Proxy(() => undefined, {
  apply: () => ANY_FACT,
  get: (_, key) => {
    if (key === Symbol.toPrimitive) return (wanted: string) => (wanted === 'number' ? 2 : '…')
    if (key === Symbol.iterator) return () => [ANY_FACT].values()
    if (key === 'toJSON') return () => '…'
    return key === 'length' ? 1 : ANY_FACT
  },
})
