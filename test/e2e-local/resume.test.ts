/**
 * `hanse up -data-dir` after the user has moved the directory or changed tokens and intentions.
 */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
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

function ask(method: string, path: string, token = secretOf('dc1/bootstrap'), body?: string): Promise<Response> {
  const { http } = JSON.parse(readFileSync(join(dataDir, 'dc1', 'server.json'), 'utf8')).ports
  return fetch(`http://127.0.0.1:${http}/v1/${path}`, {
    method,
    ...(body && { body }),
    headers: { 'X-Consul-Token': token },
  })
}

let running: Program

test('hanse up resumes a directory that was moved', async () => {
  await (await up(join(root, 'first'))).stop()
  renameSync(join(root, 'first'), dataDir)
  running = await up(dataDir)
  assert.match(running.output, /\nVerified: /)
})

test('hanse up does not restore revoked access, reports what is missing, and creates new secrets on demand', async () => {
  const files = ['dc1/replication', 'dc2/mesh-gateway', 'dc2/dns']
  const revoked = files.map(secretOf)
  for (const secret of revoked) {
    const { AccessorID } = (await (await ask('GET', 'acl/token/self', secret)).json()) as { AccessorID: string }
    assert.equal((await ask('DELETE', `acl/token/${AccessorID}`)).status, 200)
  }
  assert.equal((await ask('DELETE', 'connect/intentions/exact?source=*&destination=hello-dc2')).status, 200)
  await running.stop()

  // Move dc1's data to a user-chosen path with the same suffix as the default path.
  const [config, data] = [join(dataDir, 'dc1', 'server.json'), join(root, 'big', 'dc1', 'data')]
  mkdirSync(dirname(data), { recursive: true })
  renameSync(join(dataDir, 'dc1', 'data'), data)
  writeFileSync(config, JSON.stringify({ ...JSON.parse(readFileSync(config, 'utf8')), data_dir: data }))
  rmSync(join(dataDir, 'dc2', 'data'), { recursive: true })
  // Simulate a directory from an earlier release.
  for (const name of ['dc1', 'dc2']) rmSync(join(dataDir, name, 'seeded'), { force: true })
  const { code, output } = await programs.hanse(['up', '-data-dir', dataDir, '-check'])
  assert.equal(code, 1, output)
  assert.match(output, /WARNING: .*replication\.token": the token was deleted/)
  assert.match(output, /^Cannot resume .*dc2\/mesh-gateway\.token": the token was deleted.*\nhint: delete that file/m)

  for (const file of files) rmSync(join(dataDir, `${file}.token`))
  running = await up(dataDir)
  for (const secret of revoked) assert.equal((await ask('GET', 'acl/token/self', secret)).status, 403)
  assert.match(running.output, /no intention allows it any more\.\nhint: .*intention create/)
  assert.ok(readFileSync(join(dataDir, 'dc2', 'server.json'), 'utf8').includes(secretOf('dc1/replication')))
})

test('hanse up verifies despite an intention from the web interface, and does not recreate the bootstrap token', async () => {
  const exact = 'connect/intentions/exact?source=hello-dc1&source-datacenter=dc1&destination=hello-dc2'
  assert.equal((await ask('PUT', exact, undefined, '{"Action":"allow"}')).status, 200)
  await running.stop()
  const verified = await programs.hanse(['up', '-data-dir', dataDir, '-check'])
  assert.match(verified.output, /Skipping the call from .*: .*\n\nVerified: /)
  rmSync(join(dataDir, 'dc1', 'bootstrap.token'))
  const { output } = await programs.hanse(['up', '-data-dir', dataDir, '-check'])
  assert.match(output, /bootstrap\.token": the file is missing or empty/)
})
