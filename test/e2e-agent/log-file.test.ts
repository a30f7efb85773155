/**
 * `log_file` on a real server: rotation splits the log across files without losing a line.
 */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { ServerProcess, temporaryDirectory } from './server-process.ts'

test('the log is rotated at log_rotate_bytes without losing a line', async (context) => {
  const folder = temporaryDirectory()
  context.after(() => rmSync(folder, { recursive: true }))
  const server = await ServerProcess.start({ log_file: join(folder, 'agent.log'), log_rotate_bytes: 300 })
  await server.stop()
  const older = readdirSync(folder).filter((name) => name !== 'agent.log')
  assert.ok(older.length > 0, 'there are older files')
  const written = [...older.sort(), 'agent.log'].map((name) => readFileSync(join(folder, name), 'utf8')).join('')
  const isLogged = (line: string) => /^\S+ \[[A-Z]+\]/.test(line)
  assert.ok(written.split('\n').filter(isLogged).length > 3, written)
  assert.equal(
    written,
    server.output
      .split('\n')
      .filter(isLogged)
      .map((line) => `${line}\n`)
      .join(''),
  )
})
