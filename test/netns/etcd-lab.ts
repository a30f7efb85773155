/**
 * Stress test of three engines on three etcd members, each member in its own network namespace, during partitions
 * between the members. etcd-partition.test.ts runs this script in the clients' namespace.
 *
 *     members' namespaces ── peers (bridge between the members, which is partitioned)
 *                         └─ clients (bridge from this script to the members, never partitioned)
 *
 * Arguments: the namespace name prefix before `e1`. Exits with 0 if no data was lost, duplicated or stale.
 */
import { spawnSync } from 'node:child_process'
import { argv } from 'node:process'
import { setTimeout as delay } from 'node:timers/promises'
import { leaderOf } from '../etcd/admin.ts'
import { Storm } from '../etcd/storm.ts'
import { EtcdCluster, type EtcdProcess } from '../support/etcd.ts'

export const MEMBERS = 3
export const peerAddress = (at: number): string => `10.8.0.${at + 1}`
export const clientAddress = (at: number): string => `10.9.0.${at + 1}`
/** The bridge side of a member's veth pair. */
export const peerPort = (at: number): string => `peer-e${at + 1}`
const CUT_MS = 6_000

/** Partitions a member from its peers, or reconnects it. Clients can still reach it. */
function setPeers(at: number, state: 'up' | 'down'): void {
  const { status, stderr } = spawnSync('ip', ['link', 'set', peerPort(at), state], { encoding: 'utf8' })
  if (status !== 0) throw new Error(`cut member ${at + 1}: ${stderr}`)
}

/** Partitions a member. One engine uses only that member; the other engines use all members. */
async function cut(cluster: EtcdCluster, what: string, member: EtcdProcess): Promise<void> {
  const at = cluster.members.indexOf(member)
  const storm = await Storm.start({
    endpoints: cluster.endpoints,
    only: { s1: [member.endpoint] },
    prefix: `${what}/`,
    servers: ['s1', 's2', 's3'],
  })
  try {
    await storm.progress(`before the ${what} is cut off`)
    setPeers(at, 'down')
    await storm.progress(`while the ${what} is cut off`, { servers: ['s2', 's3'] })
    await delay(CUT_MS)
    const [cutOff] = storm.sides
    if ((cutOff?.engine.staleMs() ?? 0) < CUT_MS / 2)
      throw new Error('the partitioned engine does not report stale data')
    setPeers(at, 'up')
    await storm.progress(`when the ${what} is back`)
    process.stdout.write(`${what}: ${storm.said()}\n`)
  } finally {
    setPeers(at, 'up')
    await storm.stop()
  }
}

if (import.meta.main) {
  const [, , before = ''] = argv
  const alive = setInterval(() => {}, CUT_MS)
  const cluster = await EtcdCluster.start(MEMBERS, {
    site: (at) => ({
      clientHost: clientAddress(at),
      peerHost: peerAddress(at),
      enter: ['ip', 'netns', 'exec', `${before}e${at + 1}`],
    }),
  })
  try {
    const { leader } = await leaderOf(cluster)
    await cut(cluster, 'leader', leader)
    const { followers } = await leaderOf(cluster)
    if (followers[0]) await cut(cluster, 'follower', followers[0])
  } finally {
    await cluster.stop()
    clearInterval(alive)
  }
}
