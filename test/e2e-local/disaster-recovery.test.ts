/**
 * Runs the manual's commands for backups on machines: a server loses its machine just after a key rotation.
 */
import assert from 'node:assert/strict'
import { randomBytes, X509Certificate } from 'node:crypto'
import {
  copyFileSync,
  createReadStream,
  existsSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { after, test } from 'node:test'
import { readBackup } from '#snapshot'
import { eventually } from '../support/eventually.ts'
import { Page } from '../support/pages.ts'
import { HANSE } from '../support/programs.ts'
import { RebuildBed, SLOW } from '../support/rebuild.ts'

const [OLD, NEW] = ['127.0.0.1', '127.0.0.6']
const ROTATED_KEY = randomBytes(32).toString('base64')
const bed = new RebuildBed()
const page = new Page('docs/operations/rebuild-machines.md')
const reference = new Page('docs/reference/backups.md')
const HERE: Readonly<Record<string, string>> = {
  '/etc/hanse': bed.at('new'),
  '/mnt/backups': bed.at('backups'),
  '10.1.0.6': NEW,
}
after(() => bed.stop())

/** Returns a command's arguments, with this test's paths and address. */
const wordsOf = (command: string) =>
  command
    .split(' ')
    .slice(1)
    .map((word) => HERE[word] ?? (word.includes('.') ? bed.at(word) : word))

test('a change of the gossip key triggers a backup', async () => {
  const keygen = page.example('keygen')
  const recipient = await bed.hanse(wordsOf(keygen.command))
  keygen.assertPrinted(recipient)
  await bed.configure()
  const settings = page.text('backup.hcl').replace('age1…', recipient).replace('/mnt/backups', bed.at('backups'))
  writeFileSync(bed.at('old', 'backup.hcl'), settings)
  const server = bed.startServer('old')
  await eventually('the server accepts a write', () => bed.api(OLD, 'PUT', 'kv/precious', 'kept'), SLOW)
  await bed.api(OLD, 'PUT', 'agent/service/register', '{"Name":"web"}')
  for (const [method, Key] of Object.entries({ POST: ROTATED_KEY, PUT: ROTATED_KEY, DELETE: bed.gossipKey }))
    await bed.api(OLD, method, 'operator/keyring', JSON.stringify({ Key }))
  const seen = server.output.length
  await eventually('a backup follows', () => /snapshot saved[\s\S]*\.trust\.snap/.test(server.output.slice(seen)), SLOW)
  await server.stop('SIGKILL')
  copyFileSync(bed.at('backups', readdirSync(bed.at('backups')).sort().at(-1) ?? ''), bed.at('backup.snap.age'))
})

test('the backup alone rebuilds the server at another address, but never over its data', async () => {
  const example = page.example('rebuild')
  const [rebuild, agent] = [wordsOf(example.command), wordsOf(page.command('start'))]
  assert.match((await bed.programs.hanse(rebuild)).output, /already contains data/)
  assert.ok(!existsSync(bed.at('new')))
  const nodeId = readFileSync(bed.at('data', 'node-id'), 'utf8')
  for (const lost of ['old', 'data']) rmSync(bed.at(lost), { recursive: true })
  example.assertPrinted(await bed.hanse(rebuild))
  await bed.programs.start('new', [HANSE, ...agent]).says('serving', SLOW)
  assert.equal(await bed.api(NEW, 'GET', 'kv/precious?raw'), 'kept')
  assert.match(await bed.api(NEW, 'GET', 'agent/services'), /"web"/)
  assert.equal(readFileSync(bed.at('data', 'node-id'), 'utf8'), nodeId)
  const pools: { Keys: object }[] = JSON.parse(await bed.api(NEW, 'GET', 'operator/keyring'))
  assert.deepEqual(
    pools.flatMap(({ Keys }) => Object.keys(Keys)),
    [ROTATED_KEY, ROTATED_KEY],
  )
  assert.equal(readFileSync(bed.at('new', 'mesh-gateway.token'), 'utf8'), 'gateway token')
  assert.equal(statSync(bed.at('new', '00-rebuilt.json')).mode & 0o077, 0)
  assert.ok(new X509Certificate(readFileSync(bed.at('new', 'rebuilt-server.pem'))).checkIP(NEW))
  const gateway = { Name: 'mesh-gateway', Kind: 'mesh-gateway', Port: 1, Meta: { 'consul-wan-federation': '1' } }
  await bed.api(NEW, 'PUT', 'agent/service/register', JSON.stringify(gateway))
  const status = page.example('status')
  await eventually('the status is healthy', () => bed.hanse(wordsOf(status.command), NEW))
  status.assertPrinted(await bed.hanse(wordsOf(status.command), NEW))
})

test("a snapshot from the API lacks the server's files, and a decrypted backup restores like one", async () => {
  const [save = ''] = reference.commands('save')
  await bed.hanse(wordsOf(save), NEW)
  assert.equal((await readBackup(createReadStream(bed.at('dc1.snap')))).files.size, 0)
  await bed.api(NEW, 'DELETE', 'kv/precious')
  for (const command of [reference.command('decrypt'), ...reference.commands('restore')])
    await bed.hanse(wordsOf(command), NEW)
  assert.equal(await bed.api(NEW, 'GET', 'kv/precious?raw'), 'kept')
  assert.ok(!(await bed.hanse(['snapshot', 'decode', bed.at('dc1.snap')])).includes(ROTATED_KEY))
})
