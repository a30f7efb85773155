/**
 * npm's `prepare` script, which builds the release into `dist/` when the repository is installed or packed.
 *
 * For `npm install -g URL`, npm also installs its temporary clone globally, as a symlink in place of the package
 * directory. The package and the pinned Node inside it would then be deleted with the clone. This script therefore
 * replaces the symlink with a directory before npm unpacks into it, and copies Node into the package.
 */
import { cpSync, mkdirSync, readdirSync, readlinkSync, rmSync } from 'node:fs'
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
const code = await run(process.execPath, [join(root, 'scripts', 'build.mjs')])
if (isTemporary && code === 0) {
  const packages = join(root, 'node_modules')
  for (const name of readdirSync(packages).filter((each) => /^node-(bin-)?[a-z]+-[a-z0-9]+$/.test(each))) {
    cpSync(join(packages, name, 'bin'), join(root, 'dist', 'runtime', name, 'bin'), { recursive: true })
  }
}
process.exit(code)

/** Returns the target of a symlink, or undefined if the path is not a symlink. */
function targetOf(path) {
  try {
    return resolve(dirname(path), readlinkSync(path))
  } catch {
    return undefined
  }
}
