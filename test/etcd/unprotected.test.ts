/**
 * New servers whose settings mention no protection join a running datacenter, but do not create one.
 */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { test } from 'node:test'
import { EtcdDatacenter, type EtcdServer } from '../support/etcd-datacenter.ts'
import { testServers } from '../support/servers.ts'

const OPT_OUT = { acl: { enabled: false } }

/** Counts as listening beyond loopback, although the HTTPS port stays closed without a certificate. */
const exposed = (ports: unknown) => ({ addresses: { https: '0.0.0.0' }, ports: { ...Object(ports), https: 0 } })
const unprotected = (server: EtcdServer) => ({ ...exposed(server.settings['ports']), encrypt: undefined })

test('servers that find only each other are refused, and one that finds a datacenter joins it', async (t) => {
  const dc = await EtcdDatacenter.make(t, ['s1', 's2', 's3'], { bootstrap_expect: 2 }, { tls: false })
  const [s1, s2, s3] = [dc.server('s1'), dc.server('s2'), dc.server('s3')]
  await s1.start(unprotected(s1)).says(/can only join a running datacenter/)
  await s1.program.says(/waiting for other servers/)
  await dc.kill('s1')
  for (const output of await Promise.all([s1, s2].map((each) => each.refuses(unprotected(each)))))
    assert.match(output, /Cannot create datacenter "dc1"/)
  assert.ok(!existsSync(s2.dataDir))

  for (const each of [s1, s2]) each.start(OPT_OUT)
  await Promise.all([s1.serves(), s2.serves()])
  s3.start(unprotected(s3))
  await s3.serves()
  await dc.assertVoters(['s1', 's2', 's3'])
})

test('an external etcd is a new datacenter only while it is empty', async (t) => {
  const servers = await testServers(t, {
    ...exposed({ http: 0, dns: -1, server: 0, serf_lan: 0, serf_wan: -1, grpc_tls: -1 }),
    // The fixture's shared store takes this etcd's place.
    store: { etcd: { endpoints: ['http://127.0.0.1:1'] } },
  })
  for (const _attempt of [1, 2]) await assert.rejects(servers.start('s1'), { code: 'UNPROTECTED_DATACENTER' })
  await servers.start('s1', OPT_OUT)
  await servers.start('s2')
})
