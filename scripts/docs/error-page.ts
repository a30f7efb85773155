/**
 * Updates docs/reference/errors.md from the error tables of src/. The code, status and message columns are generated; the other
 * columns and the prose are edited in the page itself.
 */
import { readFileSync } from 'node:fs'
import { findDocMismatches, type ReferencePage, ROOT, readSourceFiles } from './reference.ts'

export const ERRORS_PAGE = 'docs/reference/errors.md'

/** An error as a client sees it: its status, and its message with `…` in place of the variable parts. */
export interface RenderedError {
  readonly status: number
  readonly message: string
}

/**
 * Returns the top-level folder in src/ that contains an error table file (`errors.ts` or `<topic>-errors.ts`), or
 * undefined for any other file.
 */
export function errorTableFolder(path: string): string | undefined {
  return /^src\/([^/]+)\/(?:[^/]+\/)*(?:[\w-]+-)?errors\.ts$/.exec(path)?.[1]
}

/** A placeholder for the parameters of an error message. Any field, list or number read from it prints as `…`. */
const ANY_FACT: unknown = new Proxy(() => undefined, {
  apply: () => ANY_FACT,
  get: (_, key) => {
    if (key === Symbol.toPrimitive) return (wanted: string) => (wanted === 'number' ? 2 : '…')
    if (key === Symbol.iterator) return () => [ANY_FACT].values()
    if (key === 'toJSON') return () => '…'
    return key === 'length' ? 1 : ANY_FACT
  },
})

/** The object that holds the parameters. It is not a list, so a parameter named `length` also prints as `…`. */
const ANY_FACTS: unknown = new Proxy({}, { get: () => ANY_FACT })

/** Renders the errors of every table that a module exports. A table is a function with a `codes` list. */
export function renderErrors(exports: Readonly<Record<string, unknown>>): ReadonlyMap<string, RenderedError> {
  return new Map(
    Object.values(exports).flatMap((table) => {
      if (typeof table !== 'function' || !('codes' in table) || !Array.isArray(table.codes)) return []
      return table.codes.map((code): [string, RenderedError] => [String(code), table(code, ANY_FACTS)])
    }),
  )
}

/** Renders the generated cells of a row: code, status and message. */
export function generatedCells(code: string, { status, message }: RenderedError): string {
  const text = message.replaceAll(/\s+/g, ' ').replaceAll('`', "'").replaceAll('|', '\\|').trim()
  return `| \`${code}\` | ${status} | ${text === '…' ? text : `\`${text}\``} |`
}

/** The generated cells of a row. Captures the code. */
const GENERATED_CELLS = /^\| `([A-Z0-9_]+)` \| \d+ \|(?:\\\||[^|\n])*\|/gm

/**
 * Replaces the generated cells of every row. Missing and obsolete rows are only reported, because their other cells
 * cannot be generated.
 */
export function updateErrorRows(errors: ReadonlyMap<string, RenderedError>, page: string): ReferencePage {
  const documented = [...page.matchAll(GENERATED_CELLS)].map(([, code = '']) => code)
  const text = page.replaceAll(GENERATED_CELLS, (cells, code: string) => {
    const error = errors.get(code)
    return error === undefined ? cells : generatedCells(code, error)
  })
  return { text, problems: findDocMismatches(errors.keys(), documented) }
}

export async function errorReference(): Promise<ReferencePage> {
  const paths = [...readSourceFiles('src').keys()].filter((path) => errorTableFolder(path) !== undefined)
  const modules = await Promise.all(paths.map((path) => import(new URL(path, ROOT).href)))
  const errors = new Map(modules.flatMap((exports) => [...renderErrors(exports)]))
  return updateErrorRows(errors, readFileSync(new URL(ERRORS_PAGE, ROOT), 'utf8'))
}
