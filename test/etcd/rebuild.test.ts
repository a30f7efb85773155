/**
 * Rebuilds three servers with managed etcd from one backup, which was taken after a rotation of the local CA.
 */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { test } from 'node:test'
import { ZERO_TIME } from '#codec'
import { findFreePorts } from '#local'
import { eventually } from '../support/eventually.ts'
import { RebuildBed, SLOW } from '../support/rebuild.ts'

const HOSTS = ['127.0.0.2', '127.0.0.3', '127.0.0.4']

test('exactly one of three new servers loads the backup, and none serves before that', async (context) => {
  const bed = new RebuildBed()
  context.after(() => bed.stop())
  await bed.configure(await bed.hanse(['snapshot', 'keygen', bed.at('key')]), '1s')
  const old = bed.startServer('old')
  await eventually('the server accepts a write', () => bed.api('127.0.0.1', 'PUT', 'kv/precious', 'kept'), SLOW)
  const rotation = (method: string, body?: string) => bed.api('127.0.0.1', method, 'federation/rotation', body)
  await eventually('the rotation starts', () => rotation('PUT', '{"Target":"local-ca"}'))
  await eventually('it ends', async () => JSON.parse(await rotation('GET')).Rotation.FinishedAt !== ZERO_TIME, SLOW)
  rmSync(bed.at('old', 'ca-key.pem'))
  const seen = old.output.length
  await eventually('two backups follow', () => old.output.slice(seen).split('backup written').length > 2, SLOW)
  await old.stop('SIGKILL')
  rmSync(bed.at('old'), { recursive: true })

  const [client, peer] = await findFreePorts(2)
  const etcd = `binary = "${process.env.HANSE_ETCD ?? 'etcd'}" client_port = ${client} peer_port = ${peer}`
  const shared = [...HOSTS.map((host) => `-retry-join=${host}`), `-hcl=bootstrap_expect = 3 store { etcd { ${etcd} } }`]
  for (const [at, host] of HOSTS.entries()) {
    const own = ['-config-dir', bed.at(host), '-data-dir', bed.at(`data${at}`), '-bind', host, '-node', `n${at}`]
    await bed.hanse(['snapshot', 'rebuild', ...own, ...shared, bed.at('key'), bed.at('backups')])
  }
  const started = HOSTS.map(async (host) => {
    const server = bed.startServer(host)
    await server.says('agent: serving', SLOW)
    assert.equal(await bed.api(host, 'GET', 'kv/precious?raw&stale'), 'kept')
    return server.output.includes('rebuilt the datacenter')
  })
  assert.deepEqual((await Promise.all(started)).sort(), [false, false, true])
})
