/**
 * The xDS stream sends the resources in the golden files. After an intended change, run `npm run xds:golden`.
 */
import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { GOLDEN_FOLDER, renderGoldenFiles } from './golden-files.ts'

const files = await renderGoldenFiles()

test('the golden files are those that "npm run xds:golden" writes', () => {
  assert.deepEqual([...files.keys()].sort(), globSync('*', { cwd: GOLDEN_FOLDER }).sort())
})

for (const [name, text] of files) {
  test(`Envoy gets the resources in ${name} ("npm run xds:golden" updates the file)`, () => {
    assert.deepEqual(text.split('\n'), readFileSync(join(GOLDEN_FOLDER, name), 'utf8').split('\n'))
  })
}
