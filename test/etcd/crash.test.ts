/**
 * kill -9 of servers, with and without their etcd: acknowledged writes survive, nothing is partially written, and no
 * garbage remains.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { seededRandom } from '#base'
import {
  parseAcknowledged,
  REPLACER,
  runAndKill,
  verifyReplacement,
  verifyWrites,
  WRITER,
} from '../../src/store/testing/crash-fixture.ts'
import { EtcdCluster } from '../support/etcd.ts'
import { eventually } from '../support/eventually.ts'
import { rounds } from '../support/long.ts'
import { ask, countKeys, leaderOf, leasesBelow } from './admin.ts'
import { openEngine } from './storm.ts'

/** Each storm kills two servers. Every second storm also kills all etcd members. */
const STORMS = rounds(4, 100)
const REPLACEMENTS = rounds(4, 50)
const MAX_STORM_MS = 400
const SERVERS = ['s1-', 's2-']

let cluster: EtcdCluster

before(async () => {
  cluster = await EtcdCluster.start(3)
  await leaderOf(cluster)
})
after(() => cluster.stop())

async function killEtcd(): Promise<void> {
  await Promise.all(cluster.members.map((member) => member.signal('SIGKILL')))
}

test(`servers on etcd lose no acknowledged write in ${STORMS} storms with two kills -9 each`, async (t) => {
  const prefix = 'storm/'
  const random = seededRandom(22)
  const judge = await openEngine(cluster.endpoints, prefix, 'judge')
  let last = 0
  let lines = 0
  for (let round = 0; round < STORMS; round++) {
    const harm = round % 2 === 1
    // Kill etcd only after both writers have acknowledged a write: a writer that starts without etcd exits.
    const { promise: gone, resolve } = Promise.withResolvers<void>()
    let storming = 0
    const together = async () => {
      if (++storming === SERVERS.length) {
        if (harm) await killEtcd()
        resolve()
      }
      await gone
    }
    const outputs = await Promise.all(
      SERVERS.map((server) =>
        runAndKill(WRITER, [prefix, server, ...cluster.endpoints], random.int(MAX_STORM_MS), together),
      ),
    )
    if (harm) for (const member of cluster.members) member.start()
    const answered = parseAcknowledged(outputs.join(''))
    assert.ok(answered.revision > last, `revisions restarted after ${last}`)
    await eventually('etcd responds again', () => judge.barrier())
    await verifyWrites(judge, answered)
    last = answered.revision
    lines += answered.lines
  }
  t.diagnostic(`${lines} acknowledged transactions`)
  assert.ok(lines > STORMS * 16)
  await judge.close()
})

test(`replaceAll() on etcd is atomic in ${REPLACEMENTS} kills -9, and its leftovers are garbage-collected`, async () => {
  const prefix = 'replaced/'
  const random = seededRandom(23)
  let cut = 0
  for (let round = 0; round < REPLACEMENTS; round++) {
    const harm = round % 2 === 1
    const output = await runAndKill(
      REPLACER,
      [prefix, 's1', ...cluster.endpoints],
      random.int(MAX_STORM_MS),
      async () => {
        if (harm) await killEtcd()
      },
    )
    if (harm) for (const member of cluster.members) member.start()
    await leaderOf(cluster)
    const judge = await openEngine(cluster.endpoints, prefix, 'judge')
    if (await verifyReplacement(judge, output)) cut++
    await judge.close()
  }
  assert.ok(cut > 0, 'no kill interrupted a replacement')

  const [member] = cluster.members
  assert.ok(member)
  // Unfinished generations are registered under a lease that expires a minute after the writer dies. Revoke it now.
  for (const lease of await leasesBelow(member, `${prefix}draft/`)) await ask(member, 'lease/revoke', { ID: lease })
  const judge = await openEngine(cluster.endpoints, prefix, 'judge')
  const { revision } = await judge.replaceAll(
    (async function* () {
      yield [{ key: 'only', value: Buffer.from('1') }]
    })(),
  )
  await eventually('only one record and one marker remain', async () =>
    assert.equal(await countKeys(member, `${prefix}g/`), 2),
  )
  assert.ok(revision > 0)
  await judge.close()
})
