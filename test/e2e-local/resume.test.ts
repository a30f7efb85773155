/**
 * `hanse up -data-dir` after its user has changed things: the place of the directory, and who may do what.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { HANSE, type Program, Programs } from '../support/programs.ts'

const programs = new Programs()
const root = mkdtempSync(join(tmpdir(), 'hanse-resume-test-'))
const dataDir = join(root, 'moved')

after(async () => {
  await programs.stop()
  rmSync(root, { recursive: true, force: true, maxRetries: 5 })
})

const secretOf = (file: string) => readFileSync(join(dataDir, `${file}.token`), 'utf8').trim()

async function up(directory: string): Promise<Program> {
  const program = programs.start('hanse up', [HANSE, 'up', '-data-dir', directory])
  await program.says('Ctrl-C stops everything', { timeoutMs: 60_000 })
  return program
}

function ask(method: string, path: string, token = secretOf('dc1/bootstrap')): Promise<Response> {
  const { http } = JSON.parse(readFileSync(join(dataDir, 'dc1', 'server.json'), 'utf8')).ports
  return fetch(`http://127.0.0.1:${http}/v1/${path}`, { method, headers: { 'X-Consul-Token': token } })
}

let running: Program

test('hanse up resumes a directory that was moved', async () => {
  await (await up(join(root, 'first'))).stop()
  renameSync(join(root, 'first'), dataDir)
  running = await up(dataDir)
  assert.match(running.output, /\nVerified: /)
})
