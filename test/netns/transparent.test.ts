/**
 * Transparent proxy end to end: an unconfigured application calls a service in the other datacenter by its virtual DNS
 * name. The only path is through its Envoy sidecar and the mesh gateways of both datacenters.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { HANSE } from '../support/programs.ts'
import { Machine, makeNetwork, type Service } from './machine.ts'
import { name, removeLeftBehind, removeNamespaces } from './namespaces.ts'

const PORTS = { http: 8500, dns: 8600, server: 8300, serf_lan: 8301, serf_wan: 8302, grpc: 8502 }
const WEB = '10.1.0.20'
const PLACES = {
  dc1: { host: '10.1.0.5', wan: '198.51.100.1' },
  dc2: { host: '10.2.0.5', wan: '198.51.100.2' },
} as const
const CALL = 'curl -sS --max-time 5 http://api.virtual.dc2.consul/'
const CALL_PORT = 'curl -sS --max-time 5 http://admin.api.virtual.dc2.consul/'
const STARTED = { timeoutMs: 90_000 }
const bed = new TestBed()
let dc1: Machine
let dc2: Machine
let web: Machine
let envoy: Service

/** Runs a command as the application's user. The sidecar runs as root here. */
const asApplication = (command: string) => `setpriv --reuid=1000 --regid=1000 --clear-groups ${command}`
const until = (machine: Machine, command: string, wanted: RegExp) =>
  eventually(`${machine.name}$ ${command}`, async () => assert.match(await machine.run(command), wanted), STARTED)
const serve = (machine: Machine, text: string, port: number) =>
  machine.start(
    `${process.execPath} -e "require('http').createServer((_, answer) => answer.end('${text}')).listen(${port}, '127.0.0.1')"`,
  )

async function startDatacenter(datacenter: keyof typeof PLACES): Promise<void> {
  const { host, wan } = PLACES[datacenter]
  const prefix = ['ip', 'netns', 'exec', name(datacenter)]
  const made = await bed.make({
    ...{ name: datacenter, host, ports: PORTS, serverPrefix: prefix, gatewayPrefix: prefix },
    ...(datacenter === 'dc1' ? {} : { primaryGateways: [`${PLACES.dc1.wan}:8443`] }),
  })
  made.startServer()
  made.startGateway(`${host}:8443`, { wan: `${wan}:8443`, bind: '0.0.0.0:8443' })
}

async function register(machine: Machine, service: object): Promise<void> {
  await machine.write('service.json', `${JSON.stringify({ service })}\n`)
  await until(machine, 'hanse services register service.json', /Registered service/)
}

before(async () => {
  removeLeftBehind()
  makeNetwork()
  dc1 = await Machine.start('dc1', [`${PLACES.dc1.host}/24`, `${PLACES.dc1.wan}/24`], bed.programs)
  dc2 = await Machine.start('dc2', [`${PLACES.dc2.host}/24`, `${PLACES.dc2.wan}/24`], bed.programs)
  web = await Machine.start('web', [`${WEB}/24`], bed.programs)
  await web.run(`ip route add default via ${PLACES.dc1.host}`)
  await web.write('/etc/resolv.conf', 'nameserver 10.1.0.53\n')
  for (const datacenter of ['dc1', 'dc2'] as const) await startDatacenter(datacenter)
  for (const [machine, { host }] of [
    [dc1, PLACES.dc1],
    [dc2, PLACES.dc2],
    [web, PLACES.dc1],
  ] as const) {
    await machine.run(`export CONSUL_HTTP_ADDR=${host}:8500`)
  }
})
after(async () => {
  await bed.stop()
  removeNamespaces(['dc1', 'dc2', 'web', 'net'])
})

test('an application calls a service of another datacenter by its virtual name', async () => {
  await serve(dc2, 'this is api', 9090)
  await serve(dc2, 'this is the administration of api', 9091)
  const ports = [
    { name: 'http', port: 9090, default: true },
    { name: 'admin', port: 9091 },
  ]
  await register(dc2, { name: 'api', ports, connect: { sidecar_service: {} } })
  await dc2.start(`${HANSE} connect proxy -sidecar-for api`)
  const checks = [{ id: 'alive', http: 'http://127.0.0.1:8080/', interval: '1s' }]
  const proxy = { mode: 'transparent', expose: { checks: true } }
  await register(web, { name: 'web', address: WEB, port: 8080, checks, connect: { sidecar_service: { proxy } } })
  await serve(web, 'this is web', 8080)
  envoy = await web.start(`hanse connect envoy -sidecar-for web -envoy-binary ${process.env.HANSE_ENVOY}`)
  const dns = `-consul-dns-ip ${PLACES.dc1.host} -consul-dns-port ${PORTS.dns}`
  assert.notEqual(
    (await web.try(`curl -sS --max-time 2 http://${PLACES.dc2.host}:8500/`)).status,
    0,
    'dc2 is directly reachable',
  )
  await web.run(`hanse connect redirect-traffic -proxy-id web-sidecar-proxy -proxy-uid root ${dns}`)
  await until(web, asApplication(CALL), /^this is api$/)
})

test('the application calls another port of that service by port name', async () => {
  await until(web, asApplication(CALL_PORT), /^this is the administration of api$/)
})

test("the agent runs the application's health check through the sidecar", async () => {
  await until(dc1, 'curl -sS http://$CONSUL_HTTP_ADDR/v1/agent/checks', /http:\/\/10\.1\.0\.20:21500\/: 200 OK/)
})

test("Envoy closes connections to an exposed health check that come from another address than the agent's", async () => {
  const from = (address: string) => dc1.try(`curl -sS --max-time 20 --interface ${address} http://${WEB}:21500/`)
  assert.equal((await from(PLACES.dc1.host)).status, 0)
  // curl's codes for an empty reply and for a reset.
  assert.ok([52, 56].includes((await from(PLACES.dc1.wan)).status))
})

test('TCP to port 53 of a link-local address, as for NodeLocal DNSCache, passes through the sidecar', async () => {
  const cache = '169.254.20.10'
  await dc1.run(`ip address add ${cache}/32 dev lo`)
  await dc1.start(
    `${process.execPath} -e "require('http').createServer((_, answer) => answer.end('the cache')).listen(53, '${cache}')"`,
  )
  // Without -consul-dns-ip, as in a pod, port 53 is redirected to Envoy like any other.
  const redirect = 'hanse connect redirect-traffic -proxy-id web-sidecar-proxy -proxy-uid root'
  await web.run(redirect)
  await until(web, asApplication(`curl -sS --max-time 5 http://${cache}:53/`), /^the cache$/)
  await until(web, 'curl -sS http://127.0.0.1:19000/clusters', /::169\.254\.20\.10:53::cx_total::[1-9]/)
  await web.run(`${redirect} -consul-dns-ip ${PLACES.dc1.host} -consul-dns-port ${PORTS.dns}`)
})

test('destinations outside the mesh are reachable until MeshDestinationsOnly is set', async () => {
  const elsewhere = asApplication(`curl -sS --max-time 5 http://${PLACES.dc1.host}:8500/v1/status/leader`)
  await until(web, elsewhere, /:8300/)
  const only = '{"Kind": "mesh", "TransparentProxy": {"MeshDestinationsOnly": true}}'
  await web.run(`echo '${only}' | hanse config write -`)
  await eventually(
    'the connection is refused',
    async () => assert.notEqual((await web.try(elsewhere)).status, 0),
    STARTED,
  )
  await until(web, asApplication(CALL), /^this is api$/)
})

test('an intention denies the call', async () => {
  await web.run('hanse intention create -deny web api')
  await eventually('the call is denied', async () => {
    assert.notEqual((await web.try(asApplication(CALL))).status, 0)
    assert.notEqual((await web.try(asApplication(CALL_PORT))).status, 0)
  })
  assert.doesNotMatch(await envoy.log(), /rejected|deprecated/i)
})
