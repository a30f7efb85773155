/**
 * Upgrades of three servers and their managed etcd, while clients write to all of them.
 */

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { PREVIOUS_RELEASE, type Release, releasedProgram } from '../releases/released.ts'
import { etcdBinary } from '../support/etcd.ts'
import { EtcdDatacenter, type EtcdServer } from '../support/etcd-datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { HANSE } from '../support/programs.ts'

const PAUSE_MS = 50
const NAMES = ['s1', 's2', 's3']
const FIRST_RELEASE_WITH_IMAGE = 'dcb3d7b' satisfies Release
const RELEASED_ETCD = etcdBinary('HANSE_ETCD_RELEASED')
const IMAGE_ETCD = etcdBinary('HANSE_ETCD_IMAGE')
const ETCD_3_6 = etcdBinary('HANSE_ETCD_3_6')

/** Writes keys to each server sequentially, and remembers the acknowledged ones. */
class Writers {
  readonly #written: string[] = []
  readonly #loops: readonly Promise<void>[]
  #isRunning = true

  constructor(context: TestContext, servers: readonly EtcdServer[]) {
    this.#loops = servers.map((server) => this.#writeTo(server))
    context.signal.addEventListener('abort', () => void this.stop())
  }

  async #writeTo(server: EtcdServer): Promise<void> {
    for (let at = 0; this.#isRunning; at++) {
      const key = `${server.name}/${at}`
      const { status } = await server.ask('PUT', `/v1/kv/${key}`, key).catch(() => ({ status: 0 }))
      if (status === 200) this.#written.push(key)
      await delay(PAUSE_MS)
    }
  }

  async stop(): Promise<void> {
    this.#isRunning = false
    await Promise.all(this.#loops)
  }

  async assertNoneLost(servers: readonly EtcdServer[]): Promise<void> {
    const written = [...this.#written]
    assert.ok(written.length > 0)
    for (const server of servers) {
      const { body } = await server.ask('GET', '/v1/kv/?keys&consistent')
      const keys = new Set(JSON.parse(String(body)) as string[])
      assert.deepEqual(
        written.filter((key) => !keys.has(key)),
        [],
      )
    }
  }
}

function install(server: EtcdServer, command: string, etcd: string): void {
  server.command = command
  server.useEtcd(etcd)
}

/** Restarts the servers one at a time, as the manual says. */
async function roll(servers: readonly EtcdServer[], command: string, etcd: string): Promise<void> {
  for (const server of servers) {
    await server.program.stop('SIGTERM')
    install(server, command, etcd)
    server.start()
    await server.serves()
    await server.put(`restarted/${server.name}`, etcd)
    for (const other of servers) await other.has(`restarted/${server.name}`, etcd)
    await eventually('all are healthy', async () => {
      const { body } = await server.ask('GET', '/v1/operator/autopilot/health')
      assert.equal(JSON.parse(String(body)).Healthy, true)
    })
    await eventually('a traffic query reaches all servers', async () => {
      const [{ Status }] = JSON.parse(String((await server.ask('GET', '/v1/internal/traffic')).body)).Datacenters
      assert.equal(Status, 'ok')
    })
  }
}

async function awaitClusterVersion(servers: readonly EtcdServer[], version: string): Promise<void> {
  for (const { name, dataDir } of servers) {
    await eventually(`${name} has moved to etcd ${version}`, () => {
      const lines = readFileSync(join(dataDir, 'etcd.log'), 'utf8').split('\n')
      assert.ok(lines.some((line) => line.includes('updated cluster version') && line.includes(`"to":"${version}"`)))
    })
  }
}

test("a rolling upgrade and a rollback, each with its image's etcd, lose no acknowledged write", async (context) => {
  const dc = await EtcdDatacenter.make(context, NAMES)
  const previous = releasedProgram(PREVIOUS_RELEASE)
  for (const server of dc.servers) install(server, previous, RELEASED_ETCD)
  await dc.start()
  const writers = new Writers(context, dc.servers)
  await roll(dc.servers, HANSE, IMAGE_ETCD)
  await writers.assertNoneLost(dc.servers)
  await roll(dc.servers, previous, RELEASED_ETCD)
  await writers.stop()
  await writers.assertNoneLost(dc.servers)
  await dc.assertVoters(NAMES)
})

test('the volumes of the first image reach the newest etcd, one minor version at a time', async (context) => {
  const dc = await EtcdDatacenter.make(context, [...NAMES, 's4', 's5'])
  const servers = NAMES.map((name) => dc.server(name))
  for (const server of dc.servers) install(server, releasedProgram(FIRST_RELEASE_WITH_IMAGE), RELEASED_ETCD)
  // s3 joins as a learner and s4 leaves, because etcd 3.5.21 can store both changes in a form that 3.6 misreads.
  await dc.start(['s1', 's2', 's4'])
  await dc.start(['s3'])
  await dc.server('s4').leave()
  await dc.assertVoters(NAMES)
  await dc.server('s3').put('first', 'kept')

  // Only the previous release can run beside this one.
  await Promise.all(servers.map((server) => server.program.stop('SIGTERM')))
  for (const server of servers) install(server, HANSE, IMAGE_ETCD)
  await dc.start(NAMES)
  const writers = new Writers(context, servers)
  await roll(servers, HANSE, ETCD_3_6)
  await awaitClusterVersion(servers, '3.6')

  const s1 = dc.server('s1')
  await s1.program.stop('SIGTERM')
  s1.useEtcd(IMAGE_ETCD)
  assert.match(await s1.refuses(), /invalid downgrade/)
  s1.useEtcd(ETCD_3_6)
  await dc.start(['s1'])

  await roll(servers, HANSE, etcdBinary())
  await awaitClusterVersion(servers, '3.7')
  await writers.stop()
  const s5 = dc.server('s5')
  install(s5, HANSE, etcdBinary())
  await dc.start(['s5'])
  await dc.assertVoters([...NAMES, 's5'])
  await writers.assertNoneLost([...servers, s5])
  await s5.has('first', 'kept')
})
