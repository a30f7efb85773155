/**
 * Unauthorized clients cannot reach a datacenter's etcd, and misconfigured servers fail to start with a specific error.
 */
import assert from 'node:assert/strict'
import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { request } from 'node:https'
import { join } from 'node:path'
import { test } from 'node:test'
import { systemClock, systemRandom } from '#base'
import { EtcdMembership } from '#store'
import { etcdBinary, oldEtcd } from '../support/etcd.ts'
import {
  EtcdDatacenter,
  identityOf,
  makeCa,
  makeCertificate,
  type Settings,
  type TlsPaths,
  tlsSettings,
} from '../support/etcd-datacenter.ts'
import { eventually } from '../support/eventually.ts'

const tlsOf = (paths: TlsPaths): Settings => ({ tls: { internal_rpc: tlsSettings(paths) } })

/** Lists the members through a member's client port, with this certificate. */
async function listThrough(endpoint: string, paths: TlsPaths | undefined): Promise<unknown> {
  const identity = paths && identityOf(paths)
  const membership = new EtcdMembership({
    endpoints: [endpoint],
    identity: () => identity,
    clock: systemClock,
    random: systemRandom,
  })
  try {
    return await membership.list({ timeoutMs: 3_000 })
  } finally {
    membership.close()
  }
}

/** Returns the status of a request to a member's peer port, with this certificate. */
function askPeer(port: number, paths: TlsPaths): Promise<number> {
  const { ca, cert, key } = identityOf(paths)
  return new Promise((resolve, reject) => {
    const options = { host: '127.0.0.1', port, path: '/members', servername: 'server.dc1.consul', ca, cert, key }
    const asked = request(options, (answer) => {
      answer.resume()
      resolve(answer.statusCode ?? 0)
    })
    asked.on('error', reject).end()
  })
}

async function assertAdmitsOnlyServers(dc: EtcdDatacenter): Promise<void> {
  const s1 = dc.server('s1')
  const client = `https://127.0.0.1:${s1.place.client}`
  const own = dc.tls
  assert.ok(own)
  assert.equal(await askPeer(s1.place.peer, own), 200)
  await listThrough(client, own)
  const foreignCa = join(dc.root, 'foreign')
  mkdirSync(foreignCa)
  const strangers = [
    makeCertificate(dc.root, dc.ca, 'client.dc1.consul'),
    makeCertificate(dc.root, dc.ca, 'server.dc2.consul'),
    { ...makeCertificate(foreignCa, makeCa(), 'server.dc1.consul'), ca: own.ca },
  ]
  await Promise.all(
    strangers.map(async (paths) => {
      await assert.rejects(listThrough(client, paths), /is not responding/, paths.cert)
      await assert.rejects(askPeer(s1.place.peer, paths), paths.cert)
    }),
  )
  await assert.rejects(listThrough(client.replace('https', 'http'), undefined), /is not responding/)
}

for (const [which, binary] of Object.entries({ 'the newest etcd': etcdBinary(), ...oldEtcd() })) {
  test(`${which} runs on certificates without the servers' addresses, and admits only servers`, async (context) => {
    const dc = await EtcdDatacenter.make(context, ['s1', 's2', 's3'], { bootstrap_expect: 2 })
    makeCertificate(dc.root, dc.ca, 'server.dc1.consul', [], [])
    for (const server of dc.servers) server.useEtcd(binary)
    await dc.start(['s1', 's2'])
    await dc.start(['s3'])
    await dc.assertVoters(['s1', 's2', 's3'])
    await assertAdmitsOnlyServers(dc)
  })
}

test("only the datacenter's servers can join its etcd", async (context) => {
  const dc = await EtcdDatacenter.make(context, ['s1', 's2', 's3', 's4'])
  await dc.start(['s1', 's2', 's3'])
  const [s1, s4] = [dc.server('s1'), dc.server('s4')]
  const otherKey = Buffer.alloc(32, 9).toString('base64')
  const dc2 = tlsOf(makeCertificate(dc.root, dc.ca, 'server.dc2.consul'))
  for (const settings of [{ encrypt: otherKey }, { datacenter: 'dc2', ...dc2 }]) {
    const before = s4.settings
    const program = s4.start(settings)
    await program.says(/failed to join any LAN member/)
    await program.says(/waiting for other servers to bootstrap etcd: present=1/)
    assert.deepEqual(await program.stop('SIGTERM'), { code: 0, signal: null })
    s4.settings = before
    assert.ok(!existsSync(s4.dataDir), 'an aborted start leaves no files')
  }
  const { etcd } = s4.settings.store as { etcd: object }
  const taken = { ...etcd, client_port: s1.place.client, peer_port: s1.place.peer }
  const said = await s4.refuses({ store: { etcd: taken } })
  assert.match(said, /Cannot join etcd at ".*": the address is in use by live server "s1"/)
  await dc.assertVoters(['s1', 's2', 's3'])
  assert.deepEqual(
    dc.programs.running().filter((line) => line.includes(s4.dataDir)),
    [],
  )
})

test('a server with a duplicate name fails to start, and does not displace the existing server', async (context) => {
  const dc = await EtcdDatacenter.make(context, ['s1', 's2', 's3', 's4'])
  await dc.start(['s1', 's2', 's3'])
  const before = await dc.members(['s2'])
  const said = await dc.server('s4').refuses({ node_name: 's1' })
  assert.match(said, /Cannot join etcd as "s1": a live server at ".*" has the same name/)
  assert.deepEqual(await dc.members(['s2']), before)

  // A clone of the machine would also vote as s1.
  cpSync(dc.server('s1').dataDir, dc.server('s4').dataDir, { recursive: true })
  assert.match(await dc.server('s4').refuses(), /Cannot join etcd as "s1": a live server at ".*" has the same name/)
  assert.deepEqual(await dc.members(['s2']), before)
  assert.ok(dc.server('s1').program.running)
})

test('a server that was replaced under the same name does not displace its successor when it returns', async (context) => {
  const dc = await EtcdDatacenter.make(context, ['s1', 's2', 's3', 's4'])
  await dc.start(['s1', 's2', 's3'])
  const [replaced, successor] = [dc.server('s3'), dc.server('s4')]
  await replaced.program.stop('SIGTERM')
  successor.start({ node_name: 's3' })
  await successor.serves()
  const before = await dc.members(['s1'])
  assert.match(await replaced.refuses(), /Cannot join etcd as "s3": a live server at ".*" has the same name/)
  assert.deepEqual(await dc.members(['s1']), before)
  assert.ok(successor.program.running)
})

test('a server that the other members would reject fails to start', async (context) => {
  const dc = await EtcdDatacenter.make(context, ['s1'])
  const s1 = dc.server('s1')
  const { settings } = s1
  const { etcd } = settings.store as { etcd: object }
  const refused: readonly { settings: Settings; says: RegExp }[] = [
    {
      settings: tlsOf(makeCertificate(dc.root, dc.ca, 'server.dc2.consul')),
      says: /is not valid for "server\.dc1\.consul"/,
    },
    {
      settings: { tls: {}, store: { etcd: { ...etcd, advertise_host: 's1.example.com' } } },
      says: /"s1\.example\.com": tls\.internal_rpc must set ca_file/,
    },
    {
      settings: { store: { etcd: { ...etcd, binary: '/bin/true' } } },
      says: /Cannot run etcd "\/bin\/true": its --version output is not etcd's/,
    },
  ]
  for (const { settings: wrong, says } of refused) {
    const said = await s1.refuses(wrong)
    assert.match(said, says)
    assert.match(said, /^hint: /m)
    s1.settings = settings
  }
  const record = { datacenter: 'dc1', nodeId: 'x', name: 's9', begun: true }
  mkdirSync(s1.dataDir)
  const file = join(s1.dataDir, 'etcd.json')
  writeFileSync(file, JSON.stringify(record))
  assert.match(
    await s1.refuses(),
    /Cannot use the etcd data in .*: it belongs to server "s9".* in datacenter "dc1"; nothing was changed/,
  )
  assert.equal(readFileSync(file, 'utf8'), JSON.stringify(record))
  assert.ok(!existsSync(join(s1.dataDir, 'etcd')))
  assert.deepEqual(dc.programs.running(), [])
})

test('an etcd that cannot listen fails with a specific error, and leaves no process running', async (context) => {
  const dc = await EtcdDatacenter.make(context, ['s1', 's2'], { store: undefined })
  const [s1, s2] = [dc.server('s1'), dc.server('s2')]
  const etcd = { binary: process.env['HANSE_ETCD'], client_port: s1.place.client, peer_port: s1.place.peer }
  const alone = { bootstrap_expect: 1, retry_join: [], store: { engine: 'etcd', etcd } }
  s1.start(alone)
  await s1.serves()
  const said = await s2.refuses(alone)
  assert.match(said, /Cannot run etcd ".*": it exited 5 times without becoming ready: .*address already in use/)
  await eventually('no process is left', () => {
    assert.deepEqual(
      dc.programs.running().filter((line) => line.includes(s2.dataDir)),
      [],
    )
  })
})
