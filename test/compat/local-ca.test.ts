/**
 * `hanse federation rotate local-ca` in three datacenters whose real Envoys know only the first CA.
 */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { connect } from 'node:tls'
import { type Datacenter, readEachOther } from '../support/datacenter.ts'
import { identityOf } from '../support/envoy-service.ts'
import { eventually } from '../support/eventually.ts'
import { RotationWorld } from '../support/rotation-world.ts'

const world = new RotationWorld({ usesLocalCa: true })

before(() => world.start())
after(() => world.stop())

/** Connects to the xDS port as a client that knows only the newest CA. @returns that CA's fingerprint */
async function servedCaOf({ name, host, ports }: Datacenter): Promise<string> {
  const ca = readFileSync(join(world.bed.root, name, 'data', 'local-ca', 'ca.pem'))
  const socket = connect({ host, port: ports.grpc ?? 0, ca, ALPNProtocols: ['h2'] })
  await once(socket, 'secureConnect').finally(() => socket.destroy())
  return new X509Certificate(ca).fingerprint256
}

test('each of two rotations gives each datacenter a CA of its own, and fails no call', async () => {
  const seen = new Set<string>()
  await world.whileCalling(async () => {
    for (const steps of [6, 3]) {
      const output = await world.ends(world.command('hanse federation rotate local-ca'))
      assert.ok(output.includes(`[${steps}/${steps}] local-ca:retire`), output)
      for (const each of world.datacenters) seen.add(await servedCaOf(each))
    }
  })
  assert.equal(seen.size, 2 * world.datacenters.length)
})

test('after the servers restart, the Envoys reconnect and enforce a new deny', async () => {
  const dc1 = world.datacenter('dc1')
  await world.whileCalling(async () => {
    for (const each of world.datacenters) {
      await each.server?.stop('SIGKILL')
      each.startServer()
      await each.ready()
      await eventually(`${each.name} serves the new CA`, () => servedCaOf(each))
    }
    await readEachOther(world.datacenters)
  })
  const caller = await identityOf(dc1, 'app')
  for (const { name } of world.datacenters) assert.equal(await world.callWith(caller, name), name)
  const body = { Kind: 'service-intentions', Name: 'app', Sources: [{ Name: 'app', Action: 'deny' }] }
  await dc1.client.expect('PUT', '/v1/config', { body })
  for (const { name } of world.datacenters)
    await eventually(`${name} denies the call`, async () => assert.notEqual(await world.callWith(caller, name), name))
})
