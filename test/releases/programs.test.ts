/**
 * Runs servers, mesh gateways, sidecars and the CLI of two releases together, as during an upgrade.
 *
 * One datacenter has a current server and earlier proxies, and the other has the opposite, so a cross-datacenter request passes
 * through every combination.
 */
import assert from 'node:assert/strict'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { errorMessageOf } from '#base'
import { findFreePorts } from '#local'
import { type Datacenter, readEachOther } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { HANSE } from '../support/programs.ts'
import { PREVIOUS_INSTALLATIONS } from './installations.ts'
import { releasedProgram } from './released.ts'

/** Registers a service with a sidecar, and starts the sidecar. */
async function serve(datacenter: Datacenter, name: string, port: number, upstreams: readonly object[]): Promise<void> {
  const [sidecarPort] = await findFreePorts(1)
  const sidecar = { Port: sidecarPort, Proxy: { Upstreams: upstreams, MeshGateway: { Mode: 'local' } } }
  const body = { Name: name, Port: port, Address: '127.0.0.1', Connect: { SidecarService: sidecar } }
  await datacenter.client.expect('PUT', '/v1/agent/service/register', { body })
  datacenter.startSidecar(name)
}

for (const installation of PREVIOUS_INSTALLATIONS) {
  test(`servers, gateways, sidecars and commands of ${installation.name} and of this release work together`, async (context) => {
    const bed = new TestBed({ defaults: installation.defaults })
    context.after(() => bed.stop())
    const earlier = releasedProgram(installation.release)
    const primaryGateway = await bed.address()
    const dc1 = await bed.make({ name: 'dc1', proxyProgram: earlier })
    const dc2 = await bed.make({
      name: 'dc2',
      primaryGateways: [primaryGateway],
      serverProgram: earlier,
    })
    const hello = createServer((_, response) => response.end('hello')).listen(0, '127.0.0.1')
    context.after(() => hello.close())
    dc1.startServer()
    await dc1.ready()
    dc1.startGateway(primaryGateway)
    dc2.startServer()
    await dc2.ready()
    dc2.startGateway(await bed.address())
    await readEachOther([dc1, dc2])

    const { port } = hello.address() as AddressInfo
    const [toDc2 = 0, toDc1 = 0] = await findFreePorts(2)
    const upstream = (name: string, dc: string, localPort: number) => ({
      DestinationName: name,
      Datacenter: dc,
      LocalBindPort: localPort,
      MeshGateway: { Mode: 'local' },
    })
    await serve(dc1, 'one', port, [upstream('two', 'dc2', toDc2)])
    await serve(dc2, 'two', port, [upstream('one', 'dc1', toDc1)])
    for (const [from, at] of [
      ['dc1', toDc2],
      ['dc2', toDc1],
    ] as const) {
      await eventually(`a service in ${from} reaches the other datacenter`, async () => {
        const reply = await fetch(`http://127.0.0.1:${at}/`)
        assert.equal(await reply.text(), 'hello')
      }).catch((error: unknown) => {
        const said = bed.programs.started.map(({ name, output }) => `${name}:\n${output.slice(-1_500)}`)
        throw new Error([errorMessageOf(error), ...said].join('\n\n'))
      })
    }

    await dc1.put('seen', 'by both')
    for (const [program, datacenter] of [
      [earlier, dc1],
      [HANSE, dc2],
    ] as const) {
      // `federation status` fails until each kind of data has been replicated once.
      await eventually(`${datacenter.name} is healthy`, async () => {
        assert.deepEqual(await datacenter.problems(), [])
        return (await datacenter.status()).Datacenters.every(({ State }) => State === 'ok')
      })
      const env = { CONSUL_HTTP_ADDR: datacenter.client.address }
      for (const words of [
        ['members', '-wan'],
        ['kv', 'get', '-datacenter', 'dc1', 'seen'],
        ['catalog', 'services'],
        ['federation', 'status'],
        ['operator', 'autopilot', 'state'],
        ['info'],
      ]) {
        const run = bed.programs.start(words.join(' '), [program, ...words], { env })
        const { code } = await run.ended
        assert.equal(code, 0, `${words.join(' ')} at ${datacenter.name}: ${run.output}`)
      }
    }
  })
}
