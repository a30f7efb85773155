/**
 * A server that serves reads from several worker threads: concurrent clients are linearizable, as checked by Porcupine,
 * and all threads report the age of their data when the store stops responding.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '#base'
import { get, open, put } from '../../src/api/http/testing/raw-client-fixture.ts'
import { ServerProcess } from '../e2e-agent/server-process.ts'
import { EtcdCluster } from '../support/etcd.ts'
import { rounds } from '../support/long.ts'
import { History, violations } from './history.ts'

const CLIENTS = 12
const KEYS = 3
const CALLS_EACH = rounds(250, 10_000)

test('reads are linearizable, whichever thread serves them', async () => {
  const server = await ServerProcess.start({ performance: { reader_threads: 3 } })
  try {
    const history = new History()
    await Promise.all(
      Array.from({ length: CLIENTS }, async (_, client) => {
        const random = seededRandom(client)
        const { ask, socket } = await open(server.httpPort)
        for (let call = 0; call < CALLS_EACH; call++) {
          const key = `k${random.int(KEYS)}`
          if (random.float() < 0.1) {
            const value = `${client}.${call}`
            await history.record(client, key, [{ verb: 'set', key, value }], async () => {
              return { ok: (await ask(put(`/v1/kv/${key}`, value))).body === 'true' }
            })
          } else {
            await history.record(client, key, [{ verb: 'get', key }], async () => {
              const { head, body } = await ask(get(`/v1/kv/${key}?raw`))
              return { ok: true, reads: [head.includes(' 404 ') ? '' : body] }
            })
          }
        }
        socket.destroy()
      }),
    )
    assert.deepEqual(await violations(history.calls), [], history.said())
  } finally {
    await server.stop()
  }
})

test('every thread reports the age of its data once the store stops responding', async () => {
  const etcd = await EtcdCluster.start(1)
  const store = { engine: 'etcd', etcd: { endpoints: etcd.endpoints } }
  const server = await ServerProcess.start({ store, performance: { reader_threads: 3 } })
  try {
    const connections = await Promise.all(Array.from({ length: CLIENTS }, () => open(server.httpPort)))
    const oldest = async () => {
      const answers = await Promise.all(connections.map(({ ask }) => ask(get('/v1/catalog/nodes'))))
      return answers.map(({ head }) => Number(/X-Consul-Lastcontact: (\d+)/.exec(head)?.[1]))
    }
    for (let round = 0; round < 4; round++) assert.ok((await oldest()).every((ageMs) => ageMs <= 2_000))
    const silentMs = performance.now()
    await etcd.members[0]?.signal('SIGSTOP')
    for (let lastMs = 0; lastMs < 4_000;) {
      const passedMs = performance.now() - silentMs
      // A response from the store may still have been in flight.
      const ages = await oldest()
      assert.ok(
        ages.every((ageMs) => ageMs >= passedMs - 500),
        `${passedMs} ms: ${ages}`,
      )
      lastMs = Math.min(...ages)
    }
    for (const { socket } of connections) socket.destroy()
  } finally {
    await etcd.members[0]?.signal('SIGCONT')
    await server.stop()
    await etcd.stop()
  }
})
