/**
 * `npm run xds:golden`: writes the golden files again. It leaves the versions of releases as they are.
 */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { GOLDEN_FOLDER, renderGoldenFiles } from './golden-files.ts'

const files = await renderGoldenFiles()
rmSync(GOLDEN_FOLDER, { recursive: true, force: true })
mkdirSync(GOLDEN_FOLDER)
for (const [name, text] of files) writeFileSync(join(GOLDEN_FOLDER, name), text)
console.log(`Wrote ${files.size} files. Review them: a changed listener or lane can close connections in an upgrade.`)
