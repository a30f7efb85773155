/**
 * Reads the repository's files for the project checks, with paths relative to the root.
 */
import { execFileSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'

/** Text files, keyed by their slash-separated path from the root. Synthetic trees test the checks themselves. */
export type Tree = ReadonlyMap<string, string>

export const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))))

const GIT_OUTPUT_BYTES = 64 * 1024 * 1024

/** Reads all files in a folder whose names end in one of `endings`; empty if the folder does not exist. */
export function readTree(folder: string, endings: readonly string[]): Map<string, string> {
  const tree = new Map<string, string>()
  if (!existsSync(join(root, folder))) return tree
  for (const entry of readdirSync(join(root, folder), { withFileTypes: true, recursive: true })) {
    if (!entry.isFile() || !endings.some((ending) => entry.name.endsWith(ending))) continue
    const path = join(entry.parentPath, entry.name).slice(root.length + 1)
    tree.set(path, readFileSync(join(root, path), 'utf8'))
  }
  return tree
}

/** Paths of all project files: tracked, or untracked and not ignored. */
export function projectFiles(): string[] {
  const output = execFileSync('git', ['ls-files', '-z', '--cached', '--others', '--exclude-standard'], {
    cwd: root,
    encoding: 'utf8',
    maxBuffer: GIT_OUTPUT_BYTES,
  })
  return output.split('\0').filter((path) => path !== '' && existsSync(join(root, path)))
}

/** The npm packages that the decision record on dependencies lists for a place, such as `run` or `browser`. */
export function packagesAt(place: string): string[] {
  const record = readFileSync(join(root, 'docs/decisions/0001-runtime-and-dependencies.md'), 'utf8')
  return [...record.matchAll(new RegExp(`^\\| (\`.+\`) \\| ${place} \\|`, 'gm'))].flatMap(([, names = '']) =>
    [...names.matchAll(/`([^`]+)`/g)].map(([, name = '']) => name),
  )
}
