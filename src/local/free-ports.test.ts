/** Tests that free ports are reserved across processes. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { execPath } from 'node:process'
import { test } from 'node:test'
import { findFreePorts } from './free-ports.ts'

/** Two independent draws of this size share seven ports on average. */
const COUNT = 400

test('two processes never get the same port, although no server has bound it yet', async () => {
  const own = await findFreePorts(COUNT)
  const script = `const { findFreePorts } = await import('${import.meta.resolve('./free-ports.ts')}')
    console.log(JSON.stringify(await findFreePorts(${COUNT})))`
  const other = JSON.parse(execFileSync(execPath, ['--input-type=module', '--eval', script], { encoding: 'utf8' }))
  assert.equal(new Set([...own, ...other]).size, 2 * COUNT)
})
