/**
 * `npm run xds:golden`: writes the golden files again. It leaves the versions of releases as they are.
 */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { GOLDEN_FOLDER, renderGoldenFiles } from './golden-files.ts'

const files = await renderGoldenFiles()
rmSync(GOLDEN_FOLDER, { recursive: true, force: true })
for (const [name, text] of files) {
  const path = join(GOLDEN_FOLDER, name)
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, text)
}
console.log(`Wrote ${files.size} files. Review them: a changed listener or lane can close connections in an upgrade.`)
