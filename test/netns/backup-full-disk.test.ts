/**
 * Backups on a small tmpfs, which only root can mount. They stop before the store runs out of space.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readdirSync, rmdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { after, before, test } from 'node:test'
import { directoryBackupDestination } from '#backup'
import { SpoolFile } from '#snapshot'

const disk = mkdtempSync(join(tmpdir(), 'hanse-disk-'))
const NEARLY_ALL = Array<Buffer>(9).fill(Buffer.alloc(1 << 20))

before(() => execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=10m', 'tmpfs', disk]))
after(() => {
  execFileSync('umount', ['--lazy', disk])
  rmdirSync(disk)
})

test("a snapshot's temporary file leaves space for the store", async (context) => {
  const spool = await SpoolFile.open(disk)
  context.after(() => spool.close())
  assert.throws(() => {
    for (const chunk of NEARLY_ALL) spool.appendSync(chunk)
  }, /reserved for the server's store/)
})

test("a backup may fill a disk of its own, but not the store's", async ({ signal }) => {
  const write = (dataDir: string) =>
    directoryBackupDestination(disk, 'n', dataDir).write('backup', Readable.from(NEARLY_ALL), signal)
  await assert.rejects(write(disk), /last 2 MiB are reserved/)
  assert.deepEqual(readdirSync(disk), [])
  await write(tmpdir())
  assert.deepEqual(readdirSync(disk), ['backup'])
})
