/**
 * Rules for the error tables: docs/reference/errors.md documents exactly the codes in src/, and each code is declared once.
 */
import { ERRORS_PAGE, errorTableFolder, generatedCells, type RenderedError } from '../../scripts/docs/error-page.ts'
import type { Tree } from './checkout.ts'

/** Compares the page with the error tables. Rows must be complete, up to date and sorted by code. */
export function errorDocViolations(shown: ReadonlyMap<string, RenderedError>, page: string): string[] {
  const rows = page.split('\n').filter((line) => /^\| `[A-Z]/.test(line))
  const codes = rows.map((row) => /^\| `([A-Z0-9_]+)`/.exec(row)?.[1] ?? '')
  const wrong = [...shown].flatMap(([code, error]) => {
    const beginning = generatedCells(code, error)
    const row = rows[codes.indexOf(code)]
    if (row === undefined) return [`a row is missing: ${beginning} when | what to do |`]
    if (!row.startsWith(beginning)) return [`${code} is out of date (npm run docs): ${beginning}`]
    const [when = '', remedy = ''] = row.slice(beginning.length).replaceAll('\\|', '').split('|')
    return when.trim() === '' || remedy.trim() === '' ? [`${code} needs: when, what to do`] : []
  })
  return [
    ...wrong,
    ...codes.filter((code) => !shown.has(code)).map((code) => `${code} is in no error table`),
    ...codes.filter((code, at) => at > 0 && code <= (codes[at - 1] ?? '')).map((code) => `${code} is out of order`),
  ].map((each) => `${ERRORS_PAGE}: ${each}`)
}

/** Finds codes that are declared more than once, and so do not identify one error. */
export function repeatedCodes(codes: ReadonlyMap<string, readonly string[]>): string[] {
  const all = [...codes].flatMap(([folder, declared]) => declared.map((code) => ({ folder, code })))
  return all.flatMap(({ folder, code }, at) => {
    const first = all.findIndex((each) => each.code === code)
    return first === at ? [] : [`${code} is declared in src/${all[first]?.folder} and in src/${folder}`]
  })
}

/** Node's codes for system, TLS and zlib errors. */
const SYSTEM_CODE = /^(E[A-Z0-9]+|EAI_.*|ERR_.*|CERT_.*|Z_.*)$/
const COMPARISON = /(?:(?<![.\w])codeOf\([^)]*\)|\.code) [!=]== '([A-Z][A-Z0-9_]+)'/g

/** Finds string comparisons of error codes, where the type checker cannot catch a code that does not exist. */
export function textComparisons(tree: Tree): string[] {
  return [...tree].flatMap(([path, source]) => {
    if (/\.test\.ts$|\/testing\//.test(path)) return []
    return [...source.matchAll(COMPARISON)].flatMap(({ 1: code = '' }) =>
      SYSTEM_CODE.test(code) ? [] : [`${path}: use the error table's is(error, '${code}')`],
    )
  })
}

/** Finds error tables outside the files that the docs generator reads. */
export function strayTables(tree: Tree): string[] {
  return [...tree]
    .filter(([path]) => !path.endsWith('.test.ts') && errorTableFolder(path) === undefined)
    .filter(([, source]) => /\berrorTable\s*\(/.test(source))
    .map(([path]) => `${path}: an error table belongs in errors.ts, or <topic>-errors.ts, of its folder`)
}
