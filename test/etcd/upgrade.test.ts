/**
 * Rolling upgrade of three servers on etcd from the previous release, while clients write to all of them.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { PREVIOUS_RELEASE, releasedProgram } from '../releases/released.ts'
import { EtcdDatacenter, type EtcdServer } from '../support/etcd-datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { HANSE } from '../support/programs.ts'

const PAUSE_MS = 50

/**
 * Writes keys to a server sequentially while `runs` returns true.
 * @returns the acknowledged keys
 */
async function writeTo(server: EtcdServer, runs: () => boolean): Promise<readonly string[]> {
  const written: string[] = []
  for (let at = 0; runs(); at++) {
    const key = `${server.name}/${at}`
    const { status } = await server.ask('PUT', `/v1/kv/${key}`, key).catch(() => ({ status: 0 }))
    if (status === 200) written.push(key)
    await delay(PAUSE_MS)
  }
  return written
}

test('a rolling upgrade loses no acknowledged write', async (context) => {
  const dc = await EtcdDatacenter.make(context, ['s1', 's2', 's3'])
  for (const server of dc.servers) server.command = releasedProgram(PREVIOUS_RELEASE)
  await dc.start()
  let running = true
  const writing = dc.servers.map((server) => writeTo(server, () => running))
  for (const server of dc.servers) {
    await server.program.stop('SIGTERM')
    server.command = HANSE
    server.start()
    await server.serves()
    await server.put(`upgraded/${server.name}`, 'yes')
    for (const other of dc.servers) await other.has(`upgraded/${server.name}`, 'yes')
    await eventually('all are healthy', async () => {
      const { body } = await server.ask('GET', '/v1/operator/autopilot/health')
      assert.equal(JSON.parse(String(body)).Healthy, true)
    })
    await eventually('a traffic query reaches the servers of both releases', async () => {
      const [{ Status }] = JSON.parse(String((await server.ask('GET', '/v1/internal/traffic')).body)).Datacenters
      assert.equal(Status, 'ok')
    })
  }
  running = false
  const written = (await Promise.all(writing)).flat()
  assert.ok(written.length > 0)
  await dc.assertVoters(['s1', 's2', 's3'])
  for (const server of dc.servers) {
    const { body } = await server.ask('GET', '/v1/kv/?keys&consistent')
    const keys = new Set(JSON.parse(String(body)) as string[])
    assert.deepEqual(
      written.filter((key) => !keys.has(key)),
      [],
    )
  }
})
