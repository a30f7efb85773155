/**
 * npm's `prepare` script, which builds the release into `dist/` when the repository is installed or packed.
 *
 * For `npm install -g URL`, npm also installs its temporary clone globally, as a symlink in place of the package
 * directory. The package would then be deleted with the clone. This script therefore replaces the symlink with a
 * directory before npm unpacks into it.
 */
import { mkdirSync, readlinkSync, rmSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { root, run } from './processes.mjs'

const { npm_config_global: isGlobal, npm_config_global_prefix, npm_config_prefix } = process.env
const prefix = npm_config_global_prefix ?? npm_config_prefix
/** True if this is npm's temporary clone, which npm deletes afterwards. */
const isTemporary = isGlobal === 'true' && prefix !== undefined && root.includes('_cacache')

if (isTemporary) {
  const place = join(prefix, 'lib', 'node_modules', 'hanse')
  if (targetOf(place) === root) {
    rmSync(place)
    mkdirSync(place)
  }
}
process.exit(await run(process.execPath, [join(root, 'scripts', 'build.mjs')]))

/** Returns the target of a symlink, or undefined if the path is not a symlink. */
function targetOf(path) {
  try {
    return resolve(dirname(path), readlinkSync(path))
  } catch {
    return undefined
  }
}
