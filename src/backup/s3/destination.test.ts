/**
 * Tests the S3 destination with the real client process, against a bucket that fails on demand.
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { Readable } from 'node:stream'
import { buffer, text } from 'node:stream/consumers'
import { test } from 'node:test'
import { refuse, startBucket } from '../testing/s3-fixture.ts'
import { selectCredentials } from './credentials.ts'
import { PART_BYTES } from './destination.ts'
import { openS3Backup } from './newest-backup.ts'

const { signal } = new AbortController()
const LARGE = randomBytes(PART_BYTES + 1)
const keys = (id: string) => `aws_access_key_id = ${id}\naws_secret_access_key = s\n`

test('every request survives a 503, and a broken download resumes', async (context) => {
  const { destination, faults, objects } = await startBucket(context)
  const seen = new Set<string>()
  const isFirst = (what: string) => !seen.has(what) && seen.add(what)
  faults.push(
    ({ method }, response) => isFirst(`${method}`) && refuse(response, 503, 'ServiceUnavailable'),
    ({ method }, response) => {
      if (method !== 'GET' || !isFirst('download')) return false
      response.write(LARGE.subarray(0, PART_BYTES), () => response.destroy())
      return true
    },
  )
  const bucket = destination()
  await bucket.write('large', Readable.from([LARGE]), signal)
  assert.ok(LARGE.equals(await buffer(bucket.read('large', signal))))
  for (const name of ['a', 'b', 'c']) await bucket.write(name, Readable.from([Buffer.from(name)]), signal)
  await bucket.delete('b', signal)
  assert.deepEqual(await bucket.list('', signal), ['a', 'c', 'large'])
  assert.equal(String(objects.get('hanse/a')), 'a')
})

test("a refused part aborts the upload, and the error has the server's explanation on one line", async (context) => {
  const { destination, faults, uploads } = await startBucket(context)
  faults.push(
    ({ method }, response) =>
      method === 'PUT' && uploads.size === 1 && refuse(response, 403, 'AccessDenied', 'no\nKMS key'),
  )
  await assert.rejects(destination().write('large', Readable.from([LARGE]), signal), {
    message: '403 AccessDenied: no KMS key',
  })
  assert.equal(uploads.size, 0)
})

test('a huge response, a hang and a killed client fail only the request', async (context) => {
  const { destination, faults, file } = await startBucket(context)
  faults[0] = (_, response) => response.end(LARGE)
  await assert.rejects(destination().list('', signal), /larger than/)
  const stopped = new AbortController()
  faults[0] = () => stopped.abort() ?? true
  await assert.rejects(destination().list('', stopped.signal), /cancelled/)
  const credentialsFile = file('[default]\ncredential_process = kill -KILL $PPID\n')
  await assert.rejects(destination({ credentialsFile }).list('', signal), /exited with SIGKILL/)
})

test('credentials come from a web identity, a container agent or an assumed role', async (context) => {
  const { destination, file, signers, url } = await startBucket(context)
  const [noKey, AWS_ROLE_ARN] = [{ AWS_ACCESS_KEY_ID: '' }, 'arn:aws:iam::123456789012:role/backups']
  const credentialsFile = file(
    `[default]\n${keys('BASE')}[role]\nrole_arn = ${AWS_ROLE_ARN}\nsource_profile = default\n`,
  )
  for (const bucket of [
    destination({}, { ...noKey, AWS_ROLE_ARN, AWS_WEB_IDENTITY_TOKEN_FILE: file('jwt') }),
    destination({}, { ...noKey, AWS_CONTAINER_CREDENTIALS_FULL_URI: `${url}/container` }),
    destination({ credentialsFile, profile: 'role' }),
  ])
    await bucket.list('', signal)
  assert.deepEqual(signers, ['ROLE jwt', 'CONTAINER c', 'ROLE assumed'])
})

test('a credentials file gives the named, default or first profile, and no other identity', async (context) => {
  const { file } = await startBucket(context)
  const select = async (content: string, profile = '') =>
    Object.values(
      (await selectCredentials({ bucketUrl: '', region: '', credentialsFile: file(content), profile })) ?? {},
    ).join()
  const both = `[first]\n${keys('A')}aws_session_token = t\n[default]\n${keys('B')}`
  assert.equal(await select(both), 'B,s')
  assert.equal(await select(both, 'first'), 'A,s,t')
  assert.equal(await select(`[default]\nregion = x\n[only]\r\n${keys('C')}`), 'C,s')
  assert.equal(await select(keys('d').toUpperCase()), 'D,S')
  await assert.rejects(select(both, 'absent'), /no credentials for the profile "absent"/)
  await assert.rejects(select(''), /it needs aws_access_key_id/)
})

test('an s3:// URL selects the newest backup, but never chooses between series', async (context) => {
  const { objects, env } = await startBucket(context)
  for (const name of ['aaaaaaaa-20260101', 'aaaaaaaa-20260102', 'bbbbbbbb-20260103'])
    objects.set(`hanse/dc1-${name}T000000Z.snap.age`, Buffer.from(name))
  assert.equal(await text((await openS3Backup('s3://backups/hanse/dc1-a', { env })).content), 'aaaaaaaa-20260102')
  await assert.rejects(openS3Backup('s3://backups', { env }), /several series.*20260102.*20260103/)
  await assert.rejects(openS3Backup('s3://id:secret@backups', { env }), /"s3:\/\/…": the URL must/)
})
