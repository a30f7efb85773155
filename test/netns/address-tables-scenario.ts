/**
 * Takes two dual-stack Envoys with open connections from a server of 0.6.0 without address tables to this one, and back.
 * address-tables.test.ts runs this file.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { after, before, test } from 'node:test'
import { formatHostPort } from '#base'
import { TrafficSummary } from '#codec'
import { startEnvoy } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import {
  bed,
  CLIENTS,
  expectCalls,
  publish,
  put,
  redirectClients,
  redirectIpv6,
  removePod,
  startPlainServer,
  startPod,
  stopWorld,
  world,
  write,
} from './service-ports-world.ts'

const WEB = { web: { '': 8080 } }
const Ports = [{ Port: 80, Default: true }]
const OUTSIDE = { '10.7.0.1:8080': 'plain', '[fd00:7::1]:8080': 'plain' }
const PREVIOUS = process.env['HANSE_EARLIER_PROGRAM'] ?? assert.fail('HANSE_EARLIER_PROGRAM is not set')
/** With these, 0.6.0 has pod IPs in the outbound listener. */
const WITHOUT_TABLES = { defaults: '0.4', encrypt: '', acl: { enabled: false } }
const held: { readonly socket: Socket; readonly body: string }[] = []

before(async () => {
  redirectClients()
  redirectIpv6()
  const ports = { http: 8500, dns: 8600, server: 8300, serf_lan: 8301, serf_wan: 8302, grpc: 8502 }
  world.dc1 = await bed.make({ name: 'dc1', ports, settings: WITHOUT_TABLES })
  world.dc1.startServer(PREVIOUS)
  await world.dc1.ready()
  await startPod({ name: 'first', address: '10.1.0.1', services: WEB, taggedAddresses: hostPortAt('10.5.0.1') })
  await publish('web', { ClusterIPs: ['10.96.0.1'], Ports })
  for (const address of ['10.7.0.1', 'fd00:7::1']) await startPlainServer(address, 8080)
  const envoys = CLIENTS.map(async ({ id, port, binary }, index) => {
    const proxy = {
      ...{ DestinationServiceName: 'client', LocalServicePort: 1, Mode: 'transparent', Config: { dual_stack: true } },
      TransparentProxy: { OutboundListenerPort: port },
    }
    const Service = {
      Kind: 'connect-proxy',
      ID: id,
      Service: 'client-proxy',
      Port: 21_000 + index,
      Meta: { 'pod-uid': id },
      Proxy: proxy,
    }
    await put('/v1/catalog/register', { Node: 'clients', Address: '127.0.0.1', Service })
    const flags = ['--drain-time-s', '0', '--file-flush-interval-msec', '50']
    return startEnvoy(bed.programs, {
      folder: bed.root,
      datacenter: world.dc1,
      id,
      node: 'clients',
      binary,
      flags,
      reports: 'often',
    })
  })
  world.envoys = await Promise.all(envoys)
})

after(async () => {
  for (const { socket } of held) socket.destroy()
  await stopWorld()
})

function hostPortAt(Address: string) {
  return { host_port_8080: { Address, Port: 81 } }
}

const fromAdmins = (path: string) =>
  Promise.all(world.envoys.map(async ({ admin }) => String((await admin.expect('GET', path)).body)))

/** Returns the outbound listeners, with their versions. */
const listeners = () => fromAdmins('/config_dump?resource=dynamic_listeners&name_regex=outbound_listener.*')

const selects = (chain: RegExp) =>
  eventually(`the matchers select ${chain}`, async () => {
    const isDone = (dump: string) =>
      new RegExp(`"value": "${chain.source}`).test(dump) && !dump.includes('warming_state')
    return (await listeners()).every(isDone)
  })

async function assertHeldOpen(): Promise<void> {
  await eventually('no chain is draining', async () =>
    (await fromAdmins('/stats?filter=total_filter_chains_draining')).every((each) => each.endsWith(': 0\n')),
  )
  for (const { socket, body } of held) {
    assert.ok(socket.writable, `a connection to ${body} was closed`)
    socket.write('GET / HTTP/1.1\r\nHost: a\r\n\r\n')
    assert.match(String(await Promise.race([once(socket, 'data'), once(socket, 'close')])), new RegExp(body))
  }
}

/** Opens connections to a pod IP, a host port and an address outside the mesh, and checks the earlier ones. */
async function holdMore(): Promise<void> {
  for (const client of CLIENTS)
    for (const [host, port, body] of [
      ['10.1.0.1', 8080, 'first'],
      ['10.5.0.1', 81, 'first'],
      ['10.7.0.1', 8080, 'plain'],
    ] as const)
      held.push({ socket: connect({ host, port, localAddress: `${client.network}.1` }).resume(), body })
  await assertHeldOpen()
}

async function restart(program?: string): Promise<void> {
  await world.dc1.server?.stop()
  world.dc1.startServer(program)
  await world.dc1.ready()
}

/** Starts pods that also accept plaintext, and returns the responses over mTLS. */
async function startPods(service: string, addresses: readonly string[]): Promise<Record<string, string>> {
  const nameOf = (address: string) => `pod-${address.replace(/\W/g, '-')}`
  for (const address of addresses) {
    await startPlainServer(address, 8080)
    // Without a host name, as in a Deployment.
    await startPod({ name: nameOf(address), address, services: { [service]: WEB.web }, hasHostName: false })
  }
  return Object.fromEntries(addresses.map((each) => [formatHostPort(each, 8080), `${nameOf(each)} ${service}`]))
}

test('an upgrade drains no connection', async () => {
  await expectCalls({ '10.1.0.1:8080': 'first web', ...OUTSIDE })
  await holdMore()
  await expectCalls(await startPods('web', ['10.1.0.2']))
  await eventually('the server detects the calls', () => /dials pod IPs.*client/.test(world.dc1.server?.output ?? ''))
  await holdMore()
  await restart()
  await selects(/addresses~/)
  await holdMore()
})

test('new pods of allowed, headless and denied Services change no listener', async () => {
  await write('service-intentions', 'vault', { Sources: [{ Name: 'client', Action: 'deny' }] })
  await publish('vault', { ClusterIPs: ['10.96.0.2'], Ports })
  await publish('peers', { DialedDirectly: true, Ports })
  await startPods('vault', ['10.3.0.1'])
  await expectCalls({ ...(await startPods('peers', ['10.2.0.1'])), '10.3.0.1:8080': 'closed' })
  const before = await listeners()
  await startPods('vault', ['10.33.7.2', 'fd00:3::a'])
  await startPod({ name: 'daemon', address: '10.1.9.9', services: WEB, taggedAddresses: hostPortAt('10.5.0.2') })
  await removePod('pod-10-1-0-2')
  await expectCalls({
    ...(await startPods('web', ['10.200.13.77', '10.1.1.10', '10.1.1.29', 'fd00:1::3:abc', 'fd00:1::1:0:0:beef'])),
    ...(await startPods('peers', ['10.22.0.5', 'fd00:2::5'])),
    ...{ '10.5.0.2:81': 'daemon web', '10.33.7.2:8080': 'closed', '[fd00:3::a]:8080': 'closed' },
    ...{ '10.1.0.2:8080': 'plain', ...OUTSIDE },
  })
  assert.deepEqual(await listeners(), before)
  await eventually('the denials are reported', async () => {
    const { Edges } = await world.dc1.client.get({ path: '/v1/internal/traffic?window=5m', kind: TrafficSummary })
    assert.ok(Edges?.some(({ Destination, Figures }) => Destination === 'vault' && Figures.Denied >= 6))
  })
})

test('pods keep a port that a destination shares, and each connection is logged once', async () => {
  const TextFormat = 'to %DOWNSTREAM_LOCAL_ADDRESS% by %UPSTREAM_CLUSTER%'
  await write('proxy-defaults', 'global', { AccessLogs: { Enabled: true, TextFormat } })
  await startPod({ name: 'exit', address: '10.4.0.1', services: { site: {} } })
  await removePod('exit')
  await write('service-defaults', 'site', { Protocol: 'http', Destination: { Addresses: ['10.50.0.1'], Port: 8080 } })
  await write('terminating-gateway', 'exit', { Services: [{ Name: 'site' }] })
  const Service = { Kind: 'terminating-gateway', Service: 'exit', Port: 20_000 }
  await put('/v1/catalog/register', { Node: 'exit', Address: '10.4.0.1', Service })
  await startPlainServer('10.50.0.1', 8080)
  await expectCalls({ '10.50.0.1:8080': 'exit destination.10-50-0-1.site' })
  // Envoy applies a table before the listener that stops logging the connections which the table forwards.
  await eventually('the listeners are updated', async () =>
    (await listeners()).every((dump) => dump.includes("in [b'named_destinations'") && !dump.includes('warming_state')),
  )
  await expectCalls(OUTSIDE)
  await expectCalls({ '10.1.0.1:8080': 'first web' })
  for (const { program } of world.envoys) {
    await eventually('the pod call is logged', () => program.output.includes('to 10.1.0.1:8080 by pods_'))
    assert.deepEqual(program.output.match(/to 10\.7\.0\.1.*/g), ['to 10.7.0.1:8080 by original-destination'])
  }
  await world.dc1.client.expect('DELETE', '/v1/config/terminating-gateway/exit')
  await world.dc1.client.expect('DELETE', '/v1/config/service-defaults/site')
  await expectCalls({ '10.50.0.1:8080': 'plain' })
})

test('a rollback drains no connection', async () => {
  await restart(PREVIOUS)
  await selects(/pods_/)
  const pods = await startPods('web', ['10.1.2.1'])
  await holdMore()
  await restart()
  await selects(/addresses~/)
  await expectCalls(pods)
  await holdMore()
})

test('MeshDestinationsOnly closes all passthrough connections, and still routes pod IPs', async () => {
  await put('/v1/config', { Kind: 'mesh', TransparentProxy: { MeshDestinationsOnly: true } })
  await expectCalls({ '10.1.0.1:8080': 'first web', '10.7.0.1:8080': 'closed', '[fd00:7::1]:8080': 'closed' })
  await eventually('they are closed', () => held.every(({ socket, body }) => body !== 'plain' || socket.destroyed))
})
