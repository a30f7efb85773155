/**
 * Finds the files that a test depends on: those that it imports, and those whose path it names, such as a worker thread
 * or a page of the manual.
 */
import { existsSync, readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { root } from './processes.mjs'

const REFERENCE = /['`](\.\.?\/[^'`$\n]*|[\w/-]+\.md(?=')|#[a-z0-9-]+(?='))/g
const TYPE_IMPORT = /^(?:import|export) type \{[^}]*\} from '.*'$/gm
/** A target for the tests that search the checkout or compute paths in it. */
export const ANY_FILE = '*'
const SEARCHES = /\bglobSync\(|\breadTree\(|import\.meta\.dirname/
const references = new Map([['bin/hanse', ['src/cli/main.ts']]])

function referencesOf(file) {
  if (!references.has(file)) {
    const path = join(root, file)
    const source = /\.(?:ts|mjs)$/.test(file) && existsSync(path) ? readFileSync(path, 'utf8') : ''
    const named = [...source.replace(TYPE_IMPORT, '').matchAll(REFERENCE)].map(([, name]) => {
      if (name.startsWith('#')) return `src/${name.slice(1)}/index.ts`
      return name.startsWith('.') ? posix.join(file, '..', name) : name
    })
    references.set(file, /\btest(?:ing)?\b/.test(file) && SEARCHES.test(source) ? [...named, ANY_FILE] : named)
  }
  return references.get(file)
}

/**
 * Returns the `files` that are among the `targets`, or depend on one, directly or not.
 *
 * @param {string[]} files - paths relative to the checkout
 * @param {string[]} targets - likewise; they need not exist any more
 * @param {(file: string) => boolean} [isFollowed] - limits the search to these dependencies
 */
export function dependentsOf(files, targets, isFollowed = () => true) {
  const users = new Map(files.map((file) => [file, []]))
  for (const file of users.keys()) {
    for (const used of referencesOf(file).filter(isFollowed)) {
      if (!users.has(used)) users.set(used, [])
      users.get(used).push(file)
    }
  }
  const reached = new Set(targets)
  for (const file of reached) for (const user of users.get(file) ?? []) reached.add(user)
  return files.filter((file) => reached.has(file))
}
