/**
 * Scheduled backups in real directories, with a fake clock: schedule, retention, verification and late backups.
 */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { createReadStream, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { type TestContext, test } from 'node:test'
import { HOUR_MS, Metrics, silentLogger, systemRandom, type Timer } from '#base'
import { buildSnapshotMeta, createArchiveStream, encodeRecords, readArchive } from '#snapshot'
import type { BackupDestination } from './destination.ts'
import { directoryBackupDestination } from './directory.ts'
import { decryptBackup, generateBackupKey, isValidAgePublicKey } from './encryption.ts'
import { BackupSchedule, TRUST_POLL_MS } from './schedule.ts'

const START_MS = Date.parse('2026-01-31T08:00:00Z')
const key = await generateBackupKey()

function archive() {
  const bytes = encodeRecords([{ key: 'kv/a', value: Buffer.from('precious') }])
  const meta = buildSnapshotMeta({ Index: 7, Size: bytes.length, Schema: 2, Datacenter: 'dc1', Records: 1 }, START_MS)
  const chunks = async function* () {
    yield bytes
  }
  return createArchiveStream(
    meta,
    { chunks, sum: createHash('sha256').update(bytes).digest('hex') },
    START_MS,
    () => {},
  )
}

function folder(t: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'hanse-backup-'))
  t.after(() => rmSync(directory, { recursive: true, force: true }))
  return directory
}

/** Starts a server's schedule. `idle()` resolves when it sleeps, and `wake()` ends that sleep at the planned time. */
function server(
  t: TestContext,
  destination: BackupDestination,
  { leader = true, data = 'aaaaaaaa-1', wallMs = START_MS, trustFile = '', missing = [] as string[] } = {},
) {
  let asleep = Promise.withResolvers<{ delayMs: number; task: () => void }>()
  let digest = 'first'
  let poll = () => {}
  const never: Timer = { cancel() {} }
  const clock = {
    wallMs: () => wallMs,
    nowMs: () => wallMs,
    every(intervalMs: number, task: () => void) {
      if (intervalMs === TRUST_POLL_MS) poll = task
      return never
    },
    after(delayMs: number, task: () => void) {
      asleep.resolve({ delayMs, task })
      return never
    },
  }
  const schedule = new BackupSchedule(
    { recipients: [key.recipient], intervalMs: HOUR_MS, retain: 2, directory: undefined, s3: undefined },
    {
      datacenter: 'dc1',
      nodeId: 'n',
      dataId: () => data,
      snapshot: async () => archive(),
      ...(missing.length > 0 && { files: async () => ({ files: new Map(), missing: [...missing] }) }),
      trust: { path: trustFile, digest: async () => digest },
      isLeader: () => leader,
      clock,
      random: systemRandom,
      log: silentLogger,
      metrics: new Metrics(),
    },
    [destination],
  )
  schedule.start()
  t.after(() => schedule.stop())
  const idle = async () => (await asleep.promise).delayMs
  const wake = async () => {
    const { delayMs, task } = await asleep.promise
    asleep = Promise.withResolvers()
    wallMs += delayMs
    task()
    return idle()
  }
  const pollTrust = async (next: string) => {
    await idle()
    asleep = Promise.withResolvers()
    digest = next
    wallMs += TRUST_POLL_MS
    poll()
    return idle()
  }
  return { schedule, idle, wake, pollTrust }
}

test('writes one private, encrypted backup per interval, and deletes only its own oldest ones', async (t) => {
  const directory = folder(t)
  const foreign = [
    'dc1-aaaaaaaa-20990101T000000Z.snap.age',
    'dc1-aaaaaaaa-notes.txt',
    'dc1-bbbbbbbb-20200101T000000Z.snap.age',
  ]
  for (const name of foreign) writeFileSync(join(directory, name), '')
  const { idle, wake, schedule } = server(t, directoryBackupDestination(directory, 'n'))
  assert.equal(await idle(), HOUR_MS)
  await wake()
  await wake()
  const own = ['dc1-aaaaaaaa-20260131T090000Z.snap.age', 'dc1-aaaaaaaa-20260131T100000Z.snap.age']
  assert.deepEqual(readdirSync(directory).sort(), [...own, ...foreign])
  assert.deepEqual(schedule.problems(), [])
  const path = join(directory, own[0] ?? '')
  assert.equal(statSync(path).mode & 0o777, 0o600)
  const meta = await readArchive(decryptBackup(createReadStream(path), key.identity), { onState: () => {} })
  assert.equal(meta.Index, 7)
  const other = await generateBackupKey()
  await assert.rejects(buffer(decryptBackup(createReadStream(path), other.identity)), /no identity matched/)
})

test('a restart keeps the schedule, and a follower writes only if the leader has not', async (t) => {
  const directory = folder(t)
  const follower = server(t, directoryBackupDestination(directory, 'f'), { leader: false })
  await follower.idle()
  assert.deepEqual(readdirSync(directory), [])
  await server(t, directoryBackupDestination(directory, 'n')).idle()
  await follower.wake()
  const restarted = server(t, directoryBackupDestination(directory, 'n'), { wallMs: START_MS + HOUR_MS / 4 })
  assert.equal(await restarted.idle(), HOUR_MS * 0.75)
  assert.equal(readdirSync(directory).length, 1)
  await follower.wake()
  await follower.wake()
  assert.equal(readdirSync(directory).length, 2)
})

test('a backup that does not read back is deleted and replaces no good one, and the backups become late', async (t) => {
  const directory = folder(t)
  const real = directoryBackupDestination(directory, 'n')
  let isFaulty = false
  const read: BackupDestination['read'] = async function* (name, signal) {
    for await (const chunk of real.read(name, signal)) yield isFaulty ? chunk.subarray(0, -1) : chunk
  }
  const { idle, wake, schedule } = server(t, { ...real, read })
  await idle()
  isFaulty = true
  assert.equal(await wake(), 60_000)
  assert.deepEqual(schedule.problems(), [])
  for (let minute = 0; minute <= 60; minute++) await wake()
  assert.deepEqual(readdirSync(directory), ['dc1-aaaaaaaa-20260131T080000Z.snap.age'])
  assert.match(schedule.problems()[0]?.Message ?? '', /newest backup is from 2026-01-31T08:00.*failed verification/)
  isFaulty = false
  await wake()
  assert.deepEqual(schedule.problems(), [])
})

test('a backup that cannot be read back is kept, and counts only once it has been verified', async (t) => {
  const directory = folder(t)
  const real = directoryBackupDestination(directory, 'n')
  const destination: BackupDestination = { ...real, read: () => assert.fail('busy') }
  const { wake, schedule } = server(t, destination)
  await wake()
  assert.match(schedule.problems()[0]?.Message ?? '', /no backup is known to exist.*cannot read backup.*busy/)
  destination.read = real.read
  await wake()
  assert.deepEqual([readdirSync(directory), schedule.problems()], [['dc1-aaaaaaaa-20260131T080000Z.snap.age'], []])
})

test('a damaged backup that cannot be deleted neither counts nor piles up', async (t) => {
  const directory = folder(t)
  const endless = async function* () {
    for (;;) yield Buffer.alloc(100)
  }
  const faulty = {
    ...directoryBackupDestination(directory, 'n'),
    read: endless,
    delete: async () => assert.fail('denied'),
  }
  const { wake, schedule } = server(t, faulty)
  assert.equal(await wake(), HOUR_MS - 60_000)
  await wake()
  await wake()
  assert.equal(readdirSync(directory).length, 2)
  assert.match(schedule.problems()[0]?.Message ?? '', /no backup is known to exist.*failed verification/)
})

test('a full directory gets backups again once fewer are retained', async (t) => {
  const directory = folder(t)
  for (const day of [1, 2, 3]) writeFileSync(join(directory, `dc1-aaaaaaaa-2026010${day}T000000Z.snap.age`), '')
  const real = directoryBackupDestination(directory, 'n')
  const write: BackupDestination['write'] = (...args) =>
    readdirSync(directory).length < 3 ? real.write(...args) : assert.fail('full')
  const { wake, schedule } = server(t, { ...real, write })
  await wake()
  assert.deepEqual(schedule.problems(), [])
})

test('a denied deletion is a problem until a deletion succeeds', async (t) => {
  const real = directoryBackupDestination(folder(t), 'n')
  const destination: BackupDestination = { ...real, delete: async () => assert.fail('denied') }
  const { wake, schedule } = server(t, destination)
  for (let round = 0; round < 3; round++) await wake()
  assert.match(schedule.problems()[0]?.Message ?? '', /failed to delete old backups.*denied/)
  destination.delete = real.delete
  await wake()
  assert.deepEqual(schedule.problems(), [])
})

test('a destination that has never worked is a problem at once', async (t) => {
  const file = join(folder(t), 'file')
  writeFileSync(file, '')
  const { idle, schedule } = server(t, directoryBackupDestination(join(file, 'backups'), 'n'))
  await idle()
  assert.match(schedule.problems()[0]?.Message ?? '', /no backup is known to exist \(ENOTDIR/)
})

test('a public key with any changed or missing character is rejected, and so is a private key', () => {
  assert.ok(isValidAgePublicKey(key.recipient))
  assert.ok(!isValidAgePublicKey(key.identity))
  for (let at = 0; at < key.recipient.length; at++) {
    const [before, after] = [key.recipient.slice(0, at), key.recipient.slice(at + 1)]
    assert.ok(!isValidAgePublicKey(`${before}${key.recipient[at] === 'q' ? 'p' : 'q'}${after}`))
    assert.ok(!isValidAgePublicKey(`${before}${after}`))
  }
})

test('errors about a key file quote no key', async () => {
  const failure = (backup: string, keys: string) =>
    buffer(decryptBackup(ReadableStream.from([Buffer.from(backup)]), keys)).then(String, String)
  assert.match(await failure('x', key.identity.slice(0, -1)), /private key in the key file is damaged$/)
  assert.match(await failure(`${key.identity}\n`, key.identity), /not in the age format$/)
  assert.match(await failure('x', key.recipient), /has no private key$/)
})

test('changes of trust are backed up together, and displace or postpone no scheduled backup', async (t) => {
  const directory = folder(t)
  const { wake, pollTrust } = server(t, directoryBackupDestination(directory, 'n'))
  const times = () =>
    readdirSync(directory)
      .map((name) => /T(.*)\.snap/.exec(name)?.[1])
      .sort()
  for (const digest of 'abcde') assert.equal(await pollTrust(digest), 6_000)
  assert.equal(await pollTrust('f'), 5_000)
  assert.equal(await wake(), HOUR_MS - 35_000)
  for (const digest of 'gh') await pollTrust(digest).then(wake)
  assert.deepEqual(times(), ['080000Z', '080046Z.trust', '080057Z.trust'])
  await wake().then(wake)
  assert.deepEqual(times(), ['090000Z', '100000Z'])
})

test('a backup that lacks a file is a problem until a complete one follows', async (t) => {
  const missing = ['/etc/large: too large']
  const { schedule, idle, wake } = server(t, directoryBackupDestination(folder(t), 'n'), { missing })
  await idle()
  assert.match(JSON.stringify(schedule.problems()), /BACKUP_INCOMPLETE.*\/etc\/large/)
  missing.pop()
  await wake()
  assert.deepEqual(schedule.problems(), [])
})

test('a change of trust without a backup is a problem, and a restart neither forgets nor repeats it', async (t) => {
  const destination = directoryBackupDestination(folder(t), 'n')
  const trustFile = join(folder(t), 'trigger')
  await server(t, destination).idle()
  const failing = server(t, { ...destination, write: () => Promise.reject(new Error('disk full')) }, { trustFile })
  await failing.pollTrust('rotated')
  assert.deepEqual(failing.schedule.problems(), [])
  await failing.wake()
  assert.match(JSON.stringify(failing.schedule.problems()), /BACKUP_OUTDATED.*disk full/)
  for (const wallMs of [START_MS + 60_000, START_MS + 120_000]) {
    assert.ok((await server(t, destination, { trustFile, wallMs }).pollTrust('rotated')) > HOUR_MS / 2)
    assert.equal((await destination.list('', t.signal)).length, 2)
  }
})
