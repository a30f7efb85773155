/**
 * Identifies the code that renders resources. The release number cannot, because builds between two releases share it.
 * scripts/build.mjs replaces this module with a hash of the bundle.
 */
import { hash } from 'node:crypto'
import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'

/** Returns a text that changes with any source file. */
export function readBuildId(): string {
  const folder = join(import.meta.dirname, '..', '..')
  const files = [...readdirSync(folder, { recursive: true, encoding: 'utf8' }), '../package-lock.json']
  const changedMs = (file: string) => statSync(join(folder, file), { throwIfNoEntry: false })?.ctimeMs
  return hash('sha256', files.map((file) => `${file} ${changedMs(file)}`).join())
}
