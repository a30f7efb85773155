/**
 * Checks that the previous release reads a backup that carries files, so that it can be restored after a rollback.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { hash, randomBytes } from 'node:crypto'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { attachFiles, buildSnapshotMeta, createArchiveStream, encodeRecords } from '#snapshot'
import { PREVIOUS_RELEASE, releasedProgram } from './released.ts'

test('the previous release verifies a snapshot with attached files', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'hanse-backup-'))
  t.after(() => rm(directory, { recursive: true }))
  const path = join(directory, 'dc1.snap')
  const bytes = encodeRecords([{ key: 'kv/a', value: Buffer.from('precious') }])
  const meta = buildSnapshotMeta({ Index: 7, Size: bytes.length, Schema: 2, Datacenter: 'dc1', Records: 1 }, 0)
  const archive = createArchiveStream(
    meta,
    { chunks: () => Readable.from([bytes]), sum: hash('sha256', bytes) },
    0,
    () => {},
  )
  await writeFile(path, attachFiles(archive, new Map([['large', randomBytes(1 << 20)]])))
  assert.match(String(execFileSync(releasedProgram(PREVIOUS_RELEASE), ['snapshot', 'inspect', path])), /KVS +1 /)
})
