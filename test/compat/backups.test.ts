/**
 * Follows docs/reference/backups.md with a real server and a real S3 server (SeaweedFS): backups to a directory and a
 * bucket with Object Lock, retention, a bucket that rejects the credentials, and a restore after data loss.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { randomBytes, randomUUID } from 'node:crypto'
import { copyFileSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { S3 } from '@aws-sdk/client-s3'
import { findFreePorts } from '#local'
import type { Datacenter } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { HANSE } from '../support/programs.ts'

const SLOW = { timeoutMs: 90_000 }
const TOKEN = randomUUID()
const S3_KEY = { accessKeyId: 'hanse', secretAccessKey: randomBytes(16).toString('hex') }
/** Enough incompressible data for a multipart upload. */
const LARGE_VALUES = 20
const Bucket = 'backups'
process.env.AWS_EC2_METADATA_DISABLED = 'true'
const bed = new TestBed()
const at = (...names: string[]) => join(bed.root, ...names)
let dc1: Datacenter
let bucket: S3

function hanse(...args: string[]) {
  const env = { ...process.env, CONSUL_HTTP_ADDR: `127.0.0.1:${dc1?.ports.http}`, CONSUL_HTTP_TOKEN: TOKEN }
  const { status, stdout, stderr } = spawnSync(HANSE, args, { cwd: bed.root, env, encoding: 'utf8' })
  return { status, output: `${stdout}${stderr}`.trim() }
}

function writeCredentials(secret: string): void {
  writeFileSync(at('credentials'), `[default]\naws_access_key_id = hanse\naws_secret_access_key = ${secret}\n`)
}

const inDirectory = () => readdirSync(at('backups')).filter((name) => name.endsWith('.age'))
const inBucket = async () => (await bucket.listObjectsV2({ Bucket, Prefix: 'hanse/' })).Contents ?? []

async function startSeaweedFs(): Promise<string> {
  const ports = await findFreePorts(8)
  const credentials = [{ accessKey: S3_KEY.accessKeyId, secretKey: S3_KEY.secretAccessKey }]
  const actions = ['Admin', 'Read', 'Write', 'List']
  writeFileSync(at('s3.json'), JSON.stringify({ identities: [{ name: 'hanse', credentials, actions }] }))
  mkdirSync(at('weed'))
  bed.programs.start('SeaweedFS', [
    process.env.HANSE_WEED ?? 'weed',
    'server',
    ...['-ip=127.0.0.1', '-ip.bind=127.0.0.1', '-master.telemetry=false', `-dir=${at('weed')}`],
    ...['-master.volumeSizeLimitMB=256', '-volume.max=32', '-volume.preStopSeconds=0', '-volume.minFreeSpace=0'],
    ...['-s3', `-s3.config=${at('s3.json')}`, '-s3.port.iceberg=0'],
    ...[`-filer.localSocket=${at('filer.sock')}`, `-s3.localSocket=${at('s3.sock')}`],
    ...['s3', 'master', 'volume', 'filer'].flatMap((part, n) => [
      `-${part}.port=${ports[2 * n]}`,
      `-${part}.port.grpc=${ports[2 * n + 1]}`,
    ]),
  ])
  return `http://127.0.0.1:${ports[0]}`
}

before(async () => {
  const endpoint = await startSeaweedFs()
  Object.assign(process.env, {
    AWS_ENDPOINT_URL: endpoint,
    AWS_SHARED_CREDENTIALS_FILE: at('credentials'),
    AWS_PROFILE: 'default',
  })
  const recipient = hanse('snapshot', 'keygen', 'backup.key').output
  writeCredentials('wrong')
  const s3 = { bucket_url: `${endpoint}/${Bucket}`, prefix: 'hanse/', credentials_file: at('credentials') }
  const backup = { recipients: [recipient], interval: '2s', retain: 2, directory: at('backups'), s3 }
  const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: TOKEN } }
  dc1 = await bed.make({ name: 'dc1', token: TOKEN, settings: { backup, acl } })
  bucket = new S3({ credentials: S3_KEY, endpoint, forcePathStyle: true, region: 'us-east-1' })
  dc1.startServer()
  await eventually(
    'the bucket is created',
    () => bucket.createBucket({ Bucket, ObjectLockEnabledForBucket: true }),
    SLOW,
  )
  await bucket.putObjectLockConfiguration({
    Bucket,
    ObjectLockConfiguration: {
      ObjectLockEnabled: 'Enabled',
      Rule: { DefaultRetention: { Mode: 'COMPLIANCE', Days: 1 } },
    },
  })
  await dc1.ready()
})
after(async () => {
  await bed.programs.started[0]?.stop('SIGKILL')
  await bed.stop()
})

test('a bucket that rejects the credentials is a status problem and a metric, and the directory still gets backups', async () => {
  await eventually('the status names the cause', async () => {
    const late = (await dc1.problems()).filter(({ Code }) => Code === 'BACKUP_LATE')
    assert.match(late.map(({ Message }) => Message).join('\n'), /^backups to http.*SignatureDoesNotMatch: .+\)$/)
    assert.equal(inDirectory().length, 2)
  })
  const metrics = JSON.stringify(await dc1.client.json('GET', '/v1/agent/metrics'))
  assert.match(metrics, /hanse\.backup\.late","Value":1,"Labels":\{"destination":"s3"/)
})

test('corrected credentials take effect without a restart, and old backups are deleted', async () => {
  await dc1.put('precious', 'plain text value')
  for (let n = 0; n < LARGE_VALUES; n++)
    await dc1.client.json('PUT', `/v1/kv/large/${n}`, { body: randomBytes(500_000) })
  writeCredentials(S3_KEY.secretAccessKey)
  const seen = new Set<string>()
  await eventually(
    'three backups were written, and two remain',
    async () => {
      const objects = await inBucket()
      for (const { Key = '' } of objects) seen.add(Key)
      assert.deepEqual([seen.size >= 3, objects.length], [true, 2])
    },
    SLOW,
  )
  assert.ok(!dc1.server?.output.includes(S3_KEY.secretAccessKey))
})

test('a server that lost its data leaves the old backups alone, and is restored from the bucket', async () => {
  await dc1.server?.stop('SIGTERM')
  const before = inDirectory()
  copyFileSync(at('backups', before[0] ?? ''), at('backup.snap.age'))
  const newest = (await inBucket()).at(-1)?.Key ?? ''
  rmSync(at('dc1', 'data'), { recursive: true })
  dc1.startServer()
  await eventually('the empty server has written three backups', () =>
    assert.ok((dc1.server?.output.match(/backup written.*destination=\//g) ?? []).length >= 3),
  )
  assert.ok(before.every((name) => inDirectory().includes(name)))

  const series = `s3://${Bucket}/${newest.slice(0, newest.search(/\d{8}T/))}`
  assert.equal(hanse('snapshot', 'decrypt', 'backup.key', series, 'dc1.snap').status, 0)
  const rebuilt = hanse('snapshot', 'rebuild', '-config-dir=new-config', '-data-dir=new-data', 'backup.key', series)
  assert.match(rebuilt.output, /Wrote the configuration of server/)
  assert.equal(hanse('snapshot', 'restore', 'dc1.snap').output, 'Restored snapshot')
  assert.equal(await dc1.get('precious'), 'plain text value')
})

test('a truncated backup, a second keygen and bad settings are errors that change nothing', () => {
  const key = readFileSync(at('backup.key'), 'utf8')
  writeFileSync(at('cut.age'), readFileSync(at('backup.snap.age')).subarray(0, -100))
  assert.match(hanse('snapshot', 'decrypt', 'backup.key', 'cut.age', 'cut.snap').output, /Cannot decrypt backup/)
  assert.deepEqual(
    readdirSync(bed.root).filter((name) => name.startsWith('cut.snap')),
    [],
  )
  assert.match(hanse('snapshot', 'keygen', 'backup.key').output, /the file already exists/)
  assert.equal(readFileSync(at('backup.key'), 'utf8'), key)

  const privateKey = key.trim().split('\n').at(-1) ?? ''
  const backup = { recipients: [privateKey], retain: 0, s3: { bucket_url: 'https://user:hunter2@s3.example' } }
  writeFileSync(
    at('bad.json'),
    JSON.stringify({ server: true, data_dir: at('unused'), bind_addr: '127.0.0.1', backup }),
  )
  const { status, output } = hanse('validate', 'bad.json')
  assert.equal(status, 1)
  for (const cause of [/entry 1 is not a complete public key/, /backup\.retain/, /without credentials/])
    assert.match(output, cause)
  assert.ok(!output.includes(privateKey) && !output.includes('hunter2'))
})
