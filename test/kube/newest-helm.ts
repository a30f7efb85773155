/**
 * Selects one of the Helm releases that scripts/go-builds.mjs builds, whose files are named by a hash.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join, resolve } from 'node:path'

/** Makes `helm` the newest release of that major version, for this process and its children. */
export function putHelmInPath(major: number): void {
  const program = process.env[`HANSE_HELM${major}`]
  assert.ok(program, `HANSE_HELM${major} is not set`)
  const folder = mkdtempSync(join(tmpdir(), 'hanse-helm-'))
  process.once('exit', () => rmSync(folder, { recursive: true, force: true }))
  symlinkSync(resolve(program), join(folder, 'helm'))
  process.env.PATH = `${folder}${delimiter}${process.env.PATH}`
}
