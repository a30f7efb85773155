/**
 * Runs the disaster recovery page's commands for backups: a server loses its machine just after a key rotation.
 */
import assert from 'node:assert/strict'
import { randomBytes, X509Certificate } from 'node:crypto'
import { copyFileSync, createReadStream, existsSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { after, test } from 'node:test'
import { readBackup } from '#snapshot'
import { eventually } from '../support/eventually.ts'
import { Page } from '../support/pages.ts'
import { HANSE } from '../support/programs.ts'
import { RebuildBed, SLOW } from '../support/rebuild.ts'

const [OLD, NEW] = ['127.0.0.1', '127.0.0.6']
const ROTATED_KEY = randomBytes(32).toString('base64')
const bed = new RebuildBed()
const page = new Page('docs/operations/disaster-recovery.md')
const HERE: Readonly<Record<string, string>> = {
  '/etc/hanse': bed.at('new'),
  '/mnt/backups': bed.at('backups'),
  '10.1.0.6': NEW,
}
after(() => bed.stop())

/** Returns the arguments of each command in a block, with this test's paths and address. */
function commands(beginning: string): string[][] {
  page.skipTo(beginning)
  const localized = (word: string) => HERE[word] ?? (word.includes('.') ? bed.at(word) : word)
  return page.commands(beginning).map((line) => line.split(' ').slice(1).map(localized))
}

test('a change of the gossip key triggers a backup', async () => {
  await bed.configure(await bed.hanse(commands('hanse snapshot keygen').flat()))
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
  const [rebuild = [], agent = []] = commands('hanse snapshot rebuild')
  assert.match((await bed.programs.hanse(rebuild)).output, /already contains data/)
  assert.ok(!existsSync(bed.at('new')))
  const nodeId = readFileSync(bed.at('data', 'node-id'), 'utf8')
  for (const lost of ['old', 'data']) rmSync(bed.at(lost), { recursive: true })
  await bed.hanse(rebuild)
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
  const status = commands('hanse federation status').flat()
  await eventually('the status is healthy', () => bed.hanse(status, NEW))
})

test("a snapshot from the API lacks the server's files, and a decrypted backup restores like one", async () => {
  const [save = []] = commands('hanse snapshot save')
  await bed.hanse(save, NEW)
  assert.equal((await readBackup(createReadStream(bed.at('dc1.snap')))).files.size, 0)
  await bed.api(NEW, 'DELETE', 'kv/precious')
  for (const words of ['hanse snapshot decrypt', 'hanse snapshot restore'].flatMap(commands))
    await bed.hanse(words, NEW)
  assert.equal(await bed.api(NEW, 'GET', 'kv/precious?raw'), 'kept')
  assert.ok(!(await bed.hanse(['snapshot', 'decode', bed.at('dc1.snap')])).includes(ROTATED_KEY))
})
