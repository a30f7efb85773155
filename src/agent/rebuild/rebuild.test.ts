/**
 * Tests which files and settings a rebuild writes, also from a forged backup.
 */
import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { type TestContext, test } from 'node:test'
import { generateBackupKey } from '#backup'
import { systemClock } from '#base'
import { attachFiles, buildSnapshotMeta, createArchiveStream, readBackup } from '#snapshot'
import { configOriginOf, loadConfig } from '../config/load.ts'
import { rebuildServer } from './rebuild.ts'
import { collectServerFiles, type ServerFileSource } from './server-files.ts'

function backupWith(files: Readonly<Record<string, string>>) {
  const meta = buildSnapshotMeta({ Index: 7, Size: 0, Schema: 2, Datacenter: 'dc1', Records: 0 }, 0)
  const archive = createArchiveStream(meta, { chunks: () => Readable.from([]), sum: hash('sha256', '') }, 0, () => {})
  return attachFiles(archive, new Map(Object.entries(files).map(([name, text]) => [name, Buffer.from(text)])))
}

function machine(t: TestContext) {
  const root = mkdtempSync(join(tmpdir(), 'hanse-rebuild-'))
  t.after(() => rmSync(root, { recursive: true }))
  const directory = join(root, 'etc')
  mkdirSync(directory)
  const rebuild = (settings: object, args: string[] = [], others = {}) => {
    const all = { server: true, bind_addr: '127.0.0.1', node_name: 's1', data_dir: join(root, 'data'), ...settings }
    const files = { 'settings.json': JSON.stringify(all), 'node-name': 's1', address: '127.0.0.1', ...others }
    const saveArchive = (path: string) => writeFile(path, backupWith(files))
    return rebuildServer({ archive: backupWith(files), saveArchive, target: { directory, args }, clock: systemClock })
  }
  return { root, directory, rebuild, list: () => readdirSync(root, { recursive: true }).sort() }
}

test("flags and present files replace the backup's settings, and a second run corrects the first", async (t) => {
  const { directory, rebuild } = machine(t)
  const saved = { client_addr: '127.0.0.1', recursors: ['127.0.0.8'] }
  writeFileSync(join(directory, 'own.hcl'), 'recursors = ["127.0.0.9"]')
  const { server } = await rebuild({ ...saved, enable_local_script_checks: true }, ['-bind=127.0.0.2', '-node=s2'])
  assert.deepEqual(server?.programs, ['enable_local_script_checks'])
  await rebuild(saved, ['-bind=127.0.0.3'])
  await assert.rejects(rebuild(saved, ['-hcl=recursors = []']), /both a flag and a file/)
  await assert.rejects(rebuild(saved, ['-bind=127.0.0.4', '-datacenter=dc2']), /from datacenter "dc1"/)
  const { client_addr, node_name, recursors } = configOriginOf(loadConfig({ paths: [directory] }).config).settings
  assert.deepEqual([client_addr, node_name, recursors], ['127.0.0.3', 's2', ['127.0.0.9']])
  writeFileSync(join(directory, 'rebuilt-from'), 'another ID')
  await assert.rejects(rebuild(saved), /prepared from another backup/)
})

test('names in a backup reach nothing outside the two directories, and add no configuration file', async (t) => {
  const { root, rebuild, list } = machine(t)
  await assert.rejects(rebuild({ data_dir: root }), /already contains data/)
  assert.deepEqual(list(), ['etc'])
  const outside = join(root, 'x.json')
  const names = ['data/../x', 'data/services/../../x', 'config/../x.pem', 'config/x.hcl', `files${outside}`]
  await rebuild(
    { store: { etcd: { endpoints: ['https://127.0.0.1:1'], ca_file: outside } } },
    [],
    Object.fromEntries(names.map((name) => [name, 'x'])),
  )
  assert.deepEqual(list(), [
    'data',
    'data/rebuild.snap',
    'etc',
    'etc/00-rebuilt.json',
    'etc/rebuilt-from',
    'etc/x.json.txt',
  ])
})

test("a rebuild restores the directory with Vault's CAs, in both spellings", async (t) => {
  for (const key of ['ca_path', 'CAPath']) {
    const { directory, rebuild } = machine(t)
    const ca_config = { address: 'https://127.0.0.1:1', root_pki_path: 'mesh', token: 'token', [key]: '/lost/cas' }
    await rebuild({ connect: { ca_provider: 'vault', ca_config } }, [], { 'files/lost/cas/vault.pem': 'CA' })
    const { caPath = '' } = loadConfig({ paths: [directory] }).config.connect.vault?.tls ?? {}
    assert.deepEqual(readdirSync(caPath), ['vault.pem'])
  }
})

test('a backup carries large files up to its total size, and names the others', async (t) => {
  const { root, directory } = machine(t)
  const [large, tooLarge] = [join(root, 'large'), join(root, 'too-large')]
  for (const path of [large, tooLarge]) writeFileSync(path, Buffer.alloc(5 << 20))
  const backup = { recipients: [(await generateBackupKey()).recipient], include_files: [large, tooLarge] }
  const settings = { server: true, bind_addr: '127.0.0.1', data_dir: root, backup }
  writeFileSync(join(directory, 'server.json'), JSON.stringify(settings))
  const gossip = { lan: { localKeys: async () => [] } } as unknown as ServerFileSource['gossip']
  const source = { config: loadConfig({ paths: [directory] }).config, dataDir: root, gossip }
  const { files, missing } = await collectServerFiles(source, 'lasting')
  assert.equal(files.get(`files${large}`)?.length, 5 << 20)
  assert.deepEqual(missing, [`${tooLarge}: the files exceed 8 MiB in total`])
})

test('attached files are read across any chunks, and damage to them is noticed', async () => {
  const bytes = await buffer(backupWith({ key: 'secret' }))
  const read = () => readBackup(Readable.from([...bytes].map((byte) => Buffer.of(byte))))
  assert.equal(String((await read()).files.get('key')), 'secret')
  bytes.write('AAAA', 44)
  await assert.rejects(read(), /attached files are unreadable/)
})
