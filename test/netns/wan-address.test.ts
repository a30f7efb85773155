/**
 * Mesh gateways, built-in and Envoy, that start before their WAN address is usable: its link has no carrier, or the host gets
 * the address later.
 */

import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { ENVOY } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { Programs } from '../support/programs.ts'
import { Machine, makeNetwork } from './machine.ts'
import { removeLeftBehind, removeNamespaces } from './namespaces.ts'

const LAN = '10.1.0.5'
const NO_CARRIER = '198.51.100.1'
const LATE = '198.51.100.2'
const envoy = (adminPort: number) => `envoy -envoy-binary ${ENVOY} -admin-bind 127.0.0.1:${adminPort}`
const GATEWAYS = [
  { command: 'proxy', port: 8441, wanHost: NO_CARRIER, wanPort: 8441 },
  { command: 'proxy', port: 8442, wanHost: LATE, wanPort: 442 },
  { command: envoy(19001), port: 8443, wanHost: NO_CARRIER, wanPort: 8443 },
  { command: envoy(19002), port: 8444, wanHost: LATE, wanPort: 444 },
]

const programs = new Programs()
let host: Machine

before(async () => {
  removeLeftBehind()
  makeNetwork()
  host = await Machine.start('host', [`${LAN}/24`], programs)
})
after(async () => {
  await programs.stop()
  removeNamespaces(['host', 'net'])
})

const accepts = (address: string, port: number) =>
  eventually(`${address}:${port} accepts connections`, async () => {
    await host.run(`(exec 3<>/dev/tcp/${address}/${port})`)
  })

test('a mesh gateway listens on its WAN address once the link has a carrier, or the address has arrived', async () => {
  await host.run(
    `ip link add name wan type veth peer name far && ip addr add ${NO_CARRIER}/24 dev wan && ip link set wan up`,
  )
  await host.start('hanse agent -dev')
  await eventually('the server has a CA', async () => {
    assert.match(await host.run('curl -sS http://127.0.0.1:8500/v1/connect/ca/roots'), /RootCert/)
  })
  const running = []
  for (const { command, port, wanHost, wanPort } of GATEWAYS) {
    const addresses = `-address ${LAN}:${port} -wan-address ${wanHost}:${wanPort}`
    running.push(await host.start(`hanse connect ${command} -gateway=mesh -register -proxy-id gw${port} ${addresses}`))
  }
  for (const { port } of GATEWAYS) await accepts(LAN, port)

  await host.run(`ip link set far up && ip addr add ${LATE}/24 dev wan`)
  for (const { wanHost, wanPort } of GATEWAYS) await accepts(wanHost, wanPort)
  for (const gateway of running) assert.doesNotMatch(await gateway.log(), /rejected|cannot (bind|listen)/i)
})
