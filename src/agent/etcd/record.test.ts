/**
 * Tests the etcd member record in the data directory, and the etcd gossip tag.
 */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { HanseError, seededRandom } from '#base'
import { encodeEtcdTag, findEtcdAdvertisements, parseEtcdTag } from './candidates.ts'
import { EtcdDirectory, type EtcdMemberRecord, parseEtcdMemberRecord } from './record.ts'

const root = mkdtempSync(join(tmpdir(), 'hanse-etcd-record-'))
after(() => rmSync(root, { recursive: true }))
let folders = 0
function folder(): string {
  const path = join(root, String(++folders))
  mkdirSync(path)
  return path
}

const owner = { datacenter: 'dc1', nodeId: '11111111-2222-4333-8444-555555555555', name: 's1' }
const members = [{ name: 's1', peerUrl: 'https://10.0.0.1:2380' }]
const record: EtcdMemberRecord = { ...owner, bootstrap: { members, token: 'abc' }, begun: true }

test('EtcdDirectory stores a record that only its owner can read', () => {
  const directory = folder()
  const kept = new EtcdDirectory(directory)
  assert.equal(kept.read(owner), undefined)
  kept.write(record)
  assert.deepEqual(kept.read(owner), record)
  assert.equal(statSync(join(directory, 'etcd.json')).mode & 0o777, 0o600)
  kept.write({ ...owner, bootstrap: undefined, begun: false })
  assert.deepEqual(kept.read(owner), { ...owner, bootstrap: undefined, begun: false })
  kept.forget()
  assert.equal(kept.read(owner), undefined)
})

const OTHERS = [
  { what: 'another server', differs: { name: 's2' }, says: /belongs to server "s1" in datacenter "dc1"/ },
  { what: 'another datacenter', differs: { datacenter: 'dc2' }, says: /belongs to server "s1" in datacenter "dc1"/ },
  { what: 'another node ID', differs: { nodeId: '9' }, says: /with node ID 11111111-/ },
]
for (const { what, differs, says } of OTHERS) {
  test(`EtcdDirectory rejects the data of ${what}, names the owner, and changes nothing`, () => {
    const directory = folder()
    const kept = new EtcdDirectory(directory)
    kept.write(record)
    const before = readFileSync(join(directory, 'etcd.json'), 'utf8')
    assert.throws(() => kept.read({ ...owner, ...differs }), foreign(says))
    assert.equal(readFileSync(join(directory, 'etcd.json'), 'utf8'), before)
    assert.deepEqual(readdirSync(directory), ['etcd.json'])
  })
}

test('EtcdDirectory rejects data without a record, and an unreadable record', () => {
  const without = folder()
  mkdirSync(join(without, 'etcd', 'member'), { recursive: true })
  assert.throws(() => new EtcdDirectory(without).read(owner), foreign(/there is no record of which server owns it/))
  for (const text of [
    '',
    '{',
    '[]',
    'null',
    '{"datacenter":"dc1"}',
    '{"datacenter":1,"nodeId":"a","name":"b","begun":true}',
  ]) {
    const directory = folder()
    writeFileSync(join(directory, 'etcd.json'), text)
    assert.throws(() => new EtcdDirectory(directory).read(owner), foreign(/the member record is malformed/), text)
  }
  const directory = folder()
  mkdirSync(join(directory, 'etcd.json'))
  assert.throws(() => new EtcdDirectory(directory).read(owner), foreign(/the member record cannot be read/))
})

test('putAside() keeps the data under another name', () => {
  const directory = folder()
  const kept = new EtcdDirectory(directory)
  kept.write(record)
  assert.equal(kept.hasData, false)
  mkdirSync(join(kept.dataDir, 'member', 'wal'), { recursive: true })
  assert.equal(kept.hasData, false)
  writeFileSync(join(kept.dataDir, 'member', 'wal', '0.wal'), 'x')
  assert.equal(kept.hasData, true)
  kept.putAside(17)
  assert.deepEqual(readdirSync(directory).sort(), ['etcd.json.old', 'etcd.removed-17'])
  assert.ok(existsSync(join(directory, 'etcd.removed-17', 'member', 'wal', '0.wal')))
  kept.putAside(18)
})

test('parseEtcdMemberRecord() fuzz: returns only valid records', () => {
  assert.deepEqual(parseEtcdMemberRecord(JSON.stringify(record)), record)
  const random = seededRandom(1)
  const text = JSON.stringify(record)
  for (let at = 0; at < 2_000; at++) {
    const bytes = Buffer.from(text)
    for (let flip = 0; flip <= random.int(3); flip++) bytes[random.int(bytes.length)] = random.int(256)
    const parsed = parseEtcdMemberRecord(bytes.toString('utf8', 0, random.int(bytes.length + 1)))
    if (parsed) for (const key of ['datacenter', 'nodeId', 'name'] as const) assert.equal(typeof parsed[key], 'string')
  }
})

test('parseEtcdTag() reads the output of encodeEtcdTag() and rejects invalid tags, for any input', () => {
  const said = {
    name: 's1',
    phase: 'waiting',
    clientUrl: 'https://[fd00::1]:2379',
    peerUrl: 'https://[fd00::1]:2380',
    nonce: 'n',
    proposal: 'abc',
  } as const
  assert.deepEqual(parseEtcdTag('s1', encodeEtcdTag(said)), said)
  const silent = { ...said, phase: 'member', nonce: '', proposal: '' } as const
  assert.deepEqual(parseEtcdTag('s1', encodeEtcdTag(silent)), silent)
  for (const tag of [
    '',
    'member',
    'member x 2380',
    'leader https://a:1 2',
    'member https://a 2',
    'member https://a:1/x 2',
    'member https://a:1 x',
  ]) {
    assert.equal(parseEtcdTag('s1', tag), undefined, tag)
  }
  const random = seededRandom(2)
  for (let at = 0; at < 2_000; at++) {
    const bytes = Buffer.from(encodeEtcdTag(said))
    for (let flip = 0; flip <= random.int(3); flip++) bytes[random.int(bytes.length)] = random.int(256)
    const parsed = parseEtcdTag('s1', bytes.toString())
    if (parsed) assert.match(parsed.peerUrl, /^https?:\/\/[^/,]+:\d{1,5}$/)
  }
})

test('findEtcdAdvertisements() excludes dead members, clients, other datacenters and servers without an etcd tag', () => {
  const tags = { role: 'consul', dc: 'dc1', etcd: 'member https://a:1 2 n' }
  const versions = { protocolMin: 1, protocolMax: 5, protocolCur: 2, delegateMin: 2, delegateMax: 5, delegateCur: 4 }
  const member = { name: 's1', address: '10.0.0.1', port: 8301, status: 'alive', tags, ...versions } as const
  assert.deepEqual(
    findEtcdAdvertisements([member], 'dc1').map(({ name }) => name),
    ['s1'],
  )
  const none = [
    { ...member, status: 'failed' },
    { ...member, status: 'left' },
    { ...member, tags: { ...tags, role: 'node' } },
    { ...member, tags: { ...tags, dc: 'dc2' } },
    { ...member, tags: { role: 'consul', dc: 'dc1' } },
  ] as const
  assert.deepEqual(findEtcdAdvertisements(none, 'dc1'), [])
})

function foreign(says: RegExp) {
  return (error: unknown) => {
    assert.ok(error instanceof HanseError)
    assert.equal(error.code, 'ETCD_FOREIGN')
    assert.match(error.message, says)
    assert.match(error.message, /; nothing was changed$/)
    return true
  }
}
