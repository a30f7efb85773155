/**
 * What applications see of their connections, with real Envoys and packet rules: the caller's address, and a refusal
 * if a Service is down.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { CALLER_IP_SOURCES, REFUSALS } from '#base'
import { ENVOY } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import type { Machine } from './machine.ts'
import { API, AS_APPLICATION, OUTSIDE, type Pod, PodNetwork } from './pod-network.ts'

const [TCP, HTTP, HTTP2, UNDECLARED] = [7001, 7002, 7003, 7004]
const PORTS = { [TCP]: 'tcp', [HTTP]: 'http', [HTTP2]: 'http2' }
const [DB, DOWN, DOWN_IPV6, LOCAL] = ['10.96.0.1', '10.96.0.2', 'fd96::2', '10.96.0.3']
const LARGE_BYTES = 20_000_000
/** Responds with the caller's address. `/stream` never ends, and writes whenever the file `speak` exists. */
const application = (host: string) => `${process.execPath} -e "process.setuid('nobody')
  let posts = 0
  const respond = ({ url, socket }, response) => {
    const marks = { 'x-hanse-unsent': 'connection', 'x-hanse-refused': '1' }
    if (url === '/marked') return response.writeHead(503, marks).end(String(++posts))
    if (url === '/large') return response.end(Buffer.alloc(${LARGE_BYTES}))
    if (url !== '/stream') return response.end(socket.remoteAddress.replace('::ffff:', ''))
    response.write('open')
    setInterval(() => fs.existsSync('speak') && response.write('secret'), 50)
    socket.on('close', () => console.log('stream closed'))
  }
  for (const port of [${[TCP, HTTP, UNDECLARED]}]) http.createServer(respond).listen(port, '${host}')
  http2.createServer(respond).listen(${HTTP2}, '${host}')"`
const network = new PodNetwork()
let db: Pod
let web: Pod
let twin: Pod
let database: Awaited<ReturnType<Machine['start']>>

async function call({ machine }: Pick<Pod, 'machine'>, url: string): Promise<string> {
  const { status, output } = await machine.try(`${AS_APPLICATION} curl -sg --max-time 20 ${url}`)
  return status === 0 ? output : status === 7 ? 'refused' : 'closed'
}
const becomes = (from: Pick<Pod, 'machine'>, url: string, expected: string) =>
  eventually(`the call to ${url} changes`, async () => assert.equal(await call(from, url), expected))
const write = (Kind: string, Name: string, body: object) => network.put('/v1/config', { Kind, Name, ...body })
const decide = (Action: string) => write('service-intentions', 'team_db', { Sources: [{ Name: 'team_web', Action }] })

async function openStream(from: Pod, port: number) {
  const stream = await from.machine.start(`${AS_APPLICATION} curl -sN ${DB}:${port}/stream; echo ended; sleep 600`)
  await eventually('the stream is open', async () => assert.match(await stream.log(), /open/))
  return stream
}

before(async () => {
  await network.start()
  await network.publish('db', [DB], PORTS)
  await network.publish('down', [DOWN, DOWN_IPV6], PORTS, { IsVacant: true })
  await network.put('/v1/config', { Kind: 'mesh', AllowEnablingPermissiveMutualTLS: true })
  await decide('allow')
  db = await network.addPod('db', { ports: PORTS })
  database = await db.machine.start(application('::'))
  twin = await network.addPod('twin', { service: 'web' })
  web = await network.addPod('web')
})
after(() => network.stop())

test('a Service without pods refuses connections as soon as the sidecar is ready', async () => {
  for (const url of [`${DOWN}:${TCP}`, `${DOWN}:${HTTP}`, `[${DOWN_IPV6}]:${TCP}`])
    assert.equal(await call(web, url), 'refused', url)
  assert.equal(await web.machine.run('cat message'), '')
})

test('the application sees the IP of each caller, although they share an identity and connection pools', async () => {
  await becomes(web, `${DB}:${TCP}`, web.ip)
  for (const port of [TCP, HTTP, HTTP2])
    for (const caller of [web, twin, web, twin]) assert.equal(await call(caller, `${DB}:${port}`), caller.ip)
  await becomes(web, `${db.ip}:${TCP}`, web.ip)
  // The application may listen only in the pod's primary IP family.
  await becomes(web, `[${db.ipv6}]:${TCP}`, db.ip)
  await becomes(db, `${DB}:${TCP}`, db.ip)
  for (const port of [TCP, HTTP]) assert.equal(Number(await call(web, `${DB}:${port}/large | wc -c`)), LARGE_BYTES)
})

test('no header of a response makes the caller repeat a POST', async () => {
  for (const [at, port] of [HTTP, HTTP2].entries())
    assert.equal(await call(web, `${DB}:${port}/marked -d body`), `${at + 1}`)
})

for (const isIPv6First of [false, true]) {
  test(`a closed port fails without a timeout, and then sees its caller, in an ${isIPv6First ? 'IPv6' : 'IPv4'} pod`, async () => {
    const [name, address] = isIPv6First ? ['six', '10.96.0.6'] : ['four', '10.96.0.4']
    await network.publish(name, [address], PORTS)
    const pod = await network.addPod(name, { ports: PORTS, isIPv6First })
    await becomes(web, `${address}:${HTTP} -o /dev/null -w %{http_code}`, '503')
    assert.equal(await call(web, `${address}:${TCP}`), 'closed')
    const retries = await web.machine.run(`curl -s '127.0.0.1:19000/stats?filter=team_${name}.*upstream_rq_retry$'`)
    assert.match(retries, /retry: [1-9]/)
    assert.match(await pod.machine.run('nstat -asz TcpExtTCPSynRetrans'), /Retrans +0 /)
    // From these figures, troubleshoot concludes that the application does not listen.
    const figures = await pod.machine.run(`curl -s '127.0.0.1:19000/stats?filter=local_app.*${TCP}'`)
    assert.match(figures, /cx_connect_fail: 1\n.*cx_total: 1\n/s)
    await pod.machine.start(application('::'))
    for (const port of [TCP, HTTP]) await becomes(web, `${address}:${port}`, isIPv6First ? web.ipv6 : web.ip)
  })
}

test('the application sees plaintext callers in audit mode, on an excepted port and in permissive mode', async () => {
  const outside = { machine: network.outside }
  const policy = (fields: object) => network.put('/v1/internal/namespace-policies', { Namespace: 'team', ...fields })
  await policy({ Audit: true })
  for (const port of [TCP, HTTP, UNDECLARED]) await becomes(outside, `${db.ip}:${port}`, OUTSIDE)
  assert.equal(await call(outside, `[${db.ipv6}]:${TCP}`), 'fd00::5')
  // The sidecar's user bypasses it, like a pod that does not know of this one yet.
  await eventually('a pod of the mesh is asked to reconnect', async () =>
    assert.match(await web.machine.run(`curl -si ${db.ip}:${HTTP}`), new RegExp(`connection: close.*${web.ip}`, 'is')),
  )
  await policy({ Exceptions: [{ Service: 'team_db', Port: UNDECLARED }] })
  await becomes(outside, `${db.ip}:${TCP}`, 'closed')
  assert.equal(await call(outside, `${db.ip}:${UNDECLARED}`), OUTSIDE)
  await policy({})
  await write('service-defaults', 'team_db', { MutualTLSMode: 'permissive' })
  for (const port of [TCP, HTTP]) await becomes(outside, `${db.ip}:${port}`, OUTSIDE)
  await write('service-defaults', 'team_db', {})
})

test("a deny closes the caller's connections at both ends, and no others", async () => {
  const denied = [await openStream(web, TCP), await openStream(web, HTTP)]
  const other = await openStream(db, TCP)
  await decide('deny')
  for (const stream of denied)
    await eventually('the stream ends', async () => assert.match(await stream.log(), /ended/))
  await eventually('the application notices', async () => (await database.log()).match(/stream closed/g)?.length === 2)
  assert.equal(await other.log(), 'open')
  await other.stop()
  await decide('allow')
  await becomes(web, `${DB}:${TCP}`, web.ip)
})

test('no reply leaves the pod after conntrack has forgotten its connection', async () => {
  const closed = async () => (await database.log()).split('stream closed').length
  await db.machine.run(`nft 'table inet wire { counter replies {}; chain out {
    type filter hook postrouting priority 200; oifname "eth0" tcp sport ${TCP} tcp flags & rst == 0 counter name replies; }; }'`)
  const stream = await openStream(web, TCP)
  const before = await closed()
  await db.machine.run(`conntrack --delete --src ${CALLER_IP_SOURCES.ip} && touch speak`)
  await eventually("the application's socket is reset", async () => (await closed()) > before)
  assert.match(await db.machine.run('rm speak; nft list counter inet wire replies'), /packets 0 /)
  await stream.stop()
})

test('a Service is refused while it has no ready pod, and its open connections stay', async () => {
  const stream = await openStream(web, TCP)
  await db.setReady(false)
  for (const port of [TCP, HTTP]) await becomes(web, `${DB}:${port}`, 'refused')
  assert.equal(await call(web, `${db.ip}:${TCP}`), web.ip)
  // Only the sidecar's own removal can end a lease this long.
  const element = (more: string) => `element inet hanse_refusals ip_addresses { ${DB} ${more} }`
  await web.machine.run(`nft 'delete ${element('')}; add ${element(`timeout ${100 * REFUSALS.leaseSeconds}s`)}'`)
  await db.setReady(true)
  await becomes(web, `${DB}:${TCP}`, web.ip)
  assert.equal(await stream.log(), 'open')
  await stream.stop()
})

test('a failover target counts as an endpoint, and only the port that no pod serves is refused', async () => {
  await write('service-resolver', 'team_down', { Failover: { '*': { Service: 'team_db' } } })
  await becomes(web, `${DOWN}:${TCP}`, web.ip)
  await network.publish('db', [DB, 'fd96::1'], { ...PORTS, 7009: 'tcp' })
  for (const address of [DB, '[fd96::1]']) {
    await becomes(web, `${address}:7009`, 'refused')
    await becomes(web, `${address}:${TCP}`, web.ip)
  }
})

test('a pod whose kernel rejects the rules works without them, and reports that', async () => {
  const nft = `rules=$(cat); case $rules in *hanse_caller_ip*|*hanse_refusals*) echo unsupported; exit 1;; esac; echo "$rules" | /usr/sbin/nft "$@"`
  const prepare = `printf '#!/bin/sh\\n%s' '${nft}' >nft && chmod +x nft && PATH=$PWD:$PATH`
  const old = await network.addPod('old', { ports: PORTS, prepare })
  await old.machine.start(application('::'))
  await becomes(web, `${old.ip}:${TCP}`, old.ip)
  assert.equal(await call(old, `${DB}:7009`), 'closed')
  assert.match(await old.machine.run('cat message'), /own pod IP as every caller: unsupported\n.*closed: unsupported$/)
})

test("a pod's listener on loopback sees the pod IP, also through an exposed path", async () => {
  const Expose = { Paths: [{ Path: '/', LocalPathPort: HTTP, ListenerPort: 21_500 }] }
  const proxy = { LocalServiceAddress: '127.0.0.1', Expose }
  const local = await network.addPod('local', { ports: PORTS, proxy, config: { local_source_address: 'auto' } })
  await local.machine.start(application('127.0.0.1'))
  await network.publish('local', [LOCAL], PORTS)
  for (const port of [TCP, HTTP]) await becomes(web, `${LOCAL}:${port}`, local.ip)
  assert.equal(await call({ machine: network.outside }, `${local.ip}:21500`), local.ip)
})

const SIDECARS = {
  Envoy: `envoy -grpc-addr ${OUTSIDE}:8502 -envoy-binary ${ENVOY} -sidecar-for vm -- --concurrency 1 --disable-hot-restart`,
  'the built-in sidecar': 'proxy -sidecar-for vm',
}
for (const [dataPlane, command] of Object.entries(SIDECARS)) {
  test(`a machine's listener on loopback sees the machine's address behind ${dataPlane}, unless it opts out`, async () => {
    const { outside } = network
    const register = (Config: object) => {
      const SidecarService = { Proxy: { Config, Upstreams: [{ DestinationName: 'vm', LocalBindPort: 9000 }] } }
      const Checks = [{ Name: 'ready', TTL: '1h', Status: 'passing' }]
      const Connect = { SidecarService: { ...SidecarService, Checks } }
      return network.put('/v1/agent/service/register', { Name: 'vm', Port: TCP, Connect })
    }
    await register({})
    const running = [
      await outside.start(application('127.0.0.1')),
      await outside.start(`CONSUL_HTTP_ADDR=${API} hanse connect ${command}`),
    ]
    await becomes({ machine: outside }, '127.0.0.1:9000', OUTSIDE)
    await register({ local_source_address: 'none' })
    await becomes({ machine: outside }, '127.0.0.1:9000', '127.0.0.1')
    for (const each of running) await each.stop()
  })
}
