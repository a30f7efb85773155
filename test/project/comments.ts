/**
 * Doc comment check: everything that a folder of `src/` exports through its index.ts has a doc comment, so that editors
 * can show it on hover. Comments on internal code are optional.
 *
 * A constant and a type with the same name (a schema and its value type) need only one comment.
 */
import { posix } from 'node:path'
import type { Tree } from './checkout.ts'
import { codeOnly, lineAt } from './source-text.ts'

/** A constant needs a comment only if it is a function or shares its name with a type. */
const DECLARATION =
  /^export (?:default )?(?:(?:declare|abstract|async) )*(class|function\*?|interface|type|const) (\w+)(.* = (?:async )?(?:[(<]|\w+ =>))?/gm

/** Matches a re-export in an index.ts: a list of names, or `*`. */
const RE_EXPORT = /^export (?:type )?(?:\{([^}]*)\}|\*(?: as \w+)?) from '(\.[^']+)'/gm

/** Lists the public exports without a doc comment, as `path:line: "Name" has no doc comment`. */
export function commentViolations(tree: Tree): string[] {
  return [...publicExportsOf(tree)].flatMap(([path, isPublic]) =>
    uncommented(tree.get(path) ?? '', isPublic).map((found) => `${path}:${found}`),
  )
}

/** Maps each file to a predicate that is true for its exports that other folders can import. */
function publicExportsOf(tree: Tree): ReadonlyMap<string, (name: string) => boolean> {
  const shown = new Map<string, (name: string) => boolean>()
  for (const [indexFile, source] of tree) {
    if (posix.basename(indexFile) !== 'index.ts') continue
    for (const [, names, from = ''] of source.matchAll(RE_EXPORT)) {
      const path = posix.join(posix.dirname(indexFile), from)
      const listed = names?.split(',').map((name) => name.trim().replace(/^type | as .*$/g, ''))
      const before = shown.get(path)
      shown.set(path, (name) => (listed?.includes(name) ?? true) || (before?.(name) ?? false))
    }
  }
  return shown
}

function uncommented(source: string, isPublic: (name: string) => boolean): string[] {
  const things = new Map<string, { readonly line: number; needed: boolean; commented: boolean }>()
  for (const { index, 1: keyword, 2: name = '', 3: holdsFunction } of codeOnly(source).matchAll(DECLARATION)) {
    const thing = things.get(name) ?? { line: lineAt(source, index), needed: false, commented: false }
    thing.needed ||= keyword !== 'const' || holdsFunction !== undefined
    thing.commented ||= hasComment(source.slice(0, index))
    things.set(name, thing)
  }
  return [...things]
    .filter(([name, { needed, commented }]) => needed && !commented && isPublic(name))
    .map(([name, { line }]) => `${line}: "${name}" has no doc comment`)
}

/** Whether a text ends with a doc comment that has a description before its first tag (`@throws`, `@param`). */
function hasComment(before: string): boolean {
  const start = before.lastIndexOf('/**')
  if (start === -1 || !/\*\/\n$/.test(before)) return false
  const comment = before.slice(start + 3, -3)
  return !comment.includes('*/') && /^[\s*]*[^\s*@]/.test(comment)
}
