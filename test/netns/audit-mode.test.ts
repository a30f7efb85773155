/**
 * A namespace goes through audit mode, by way of `intention suggest`. The pod is a network namespace with the
 * redirection rules and a real Envoy, and a mesh-wide intention denies by default.
 */

import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { IDENTITY_HEADERS } from '#codec'
import { POD_MANAGED_BY_META_VALUE } from '#mesh'
import { ENVOY } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { Programs } from '../support/programs.ts'
import { Machine, makeNetwork } from './machine.ts'
import { removeLeftBehind, removeNamespaces } from './namespaces.ts'

const [OUTSIDE, POD, MESHED, JOINING] = ['10.1.0.5', '10.1.0.6', '10.1.0.7', '10.1.0.8']
const DENIED = '10.1.0.9'
const API = 'http://127.0.0.1:8500'
/** The service lists only the first two of these. The last listens on loopback. */
const PORTS = [7001, 7002, 7003, 7004, 7005]
/** Greets first on the TCP ports. Port 8080 lists the names that the open connections and streams have sent, or the headers. */
const APPLICATION = `const open = new Map()
  const greet = (s) => s.on('error', () => {}).on('data', (name) => open.set(s, name)).on('close', () => open.delete(s)).write(s.localPort + '\\n')
  for (const port of [${PORTS}]) net.createServer(greet).listen(port, port === 7005 ? '127.0.0.1' : '0.0.0.0')
  http.createServer(({ url, rawHeaders }, response) => response.end((url === '/headers' ? rawHeaders : [...open.values()].sort()).join()))
    .on('clientError', ({ rawPacket }, s) => { if (rawPacket?.[0] === 22) fs.writeFileSync('client-hello', ''); s.destroy() }).listen(8080)
  http2.createServer(({ url, stream }, response) => url === '/' ? response.end('h2') : open.set(stream.on('close', () => open.delete(stream)), url)).listen(9000)`
const programs = new Programs()
let pod: Machine
let client: Machine

const put = (path: string, body: object) => pod.run(`curl -sS --fail ${API}${path} -X PUT -d '${JSON.stringify(body)}'`)
const policy = (fields: object) => put('/v1/internal/namespace-policies', { Namespace: 'team', ...fields })
const intentions = (Name: string, actions: Record<string, string>) =>
  put('/v1/config', {
    Kind: 'service-intentions',
    Name,
    Sources: Object.entries(actions).map(([Name, Action]) => ({ Name, Action })),
  })
const register = (name: string, Address: string, more: object = {}) =>
  put('/v1/agent/service/register', {
    Kind: 'connect-proxy',
    Name: `${name}-proxy`,
    Address,
    Port: 20_000,
    Meta: { 'k8s-namespace': name.split('_')[0], 'managed-by': POD_MANAGED_BY_META_VALUE, 'pod-uid': name },
    Proxy: {
      DestinationServiceName: name,
      Mode: 'transparent',
      Config: { additional_proxy_ids: [] },
      ...more,
    },
  })

/** Waits until exactly these ports greet a client that sends nothing. */
const greet = (...expected: readonly number[]) =>
  eventually(`ports ${expected} greet`, async () => {
    const read = `(read -t 0.3 line </dev/tcp/${POD}/$port && echo $line) 2>/dev/null`
    const { output } = await client.try(`for port in ${PORTS.join(' ')}; do ${read}; done`)
    assert.equal(output, expected.map((port) => `${port}\n`).join(''))
  })
const areOpen = (names: string) =>
  eventually(`${names} are open`, async () => assert.equal(await pod.run('curl -sS 127.0.0.1:8080'), names))

/** A command that runs `use` with an mTLS `socket` for each caller, and exits when all connections are closed. */
const withSockets = (
  callers: readonly string[],
  sni: string,
  use: string,
) => `${process.execPath} --input-type=module -e "
  const get = async (path) => (await fetch('${API}/v1/agent/connect/ca/' + path)).json()
  for (const name of '${callers}'.split(',')) {
    const [{ CertPEM: cert, PrivateKeyPEM: key }, { TrustDomain, Roots }] = [await get('leaf/' + name), await get('roots')]
    const identity = { cert, key, ca: Roots[0].RootCert, checkServerIdentity() {} }
    const socket = tls.connect({ host: '${POD}', port: 20000, servername: '${sni}' + TrustDomain, ...identity }).on('error', () => {})
    ${use}
  }"`
/** Connects to port 7001. */
const mtls = (...callers: readonly string[]) =>
  withSockets(callers, 'team_db.default.dc1.internal.', "socket.on('data', () => console.log('greeted')).write(name)")
/** Opens a stream to the gRPC port. */
const streams = (...callers: readonly string[]) =>
  withSockets(
    callers,
    'grpc.port.team_db.default.dc1.internal.',
    `await events.once(socket, 'secureConnect')
    http2.connect('http://db', { createConnection: () => socket }).on('error', () => {})
      .request({ ':method': 'POST', ':path': '/' + name }).on('error', () => {}).resume()`,
  )

before(async () => {
  removeLeftBehind()
  makeNetwork()
  client = await Machine.start(
    'client',
    [OUTSIDE, MESHED, JOINING, DENIED].map((address) => `${address}/24`),
    programs,
  )
  pod = await Machine.start('pod', [`${POD}/24`], programs)
  await pod.start('hanse agent -dev')
  await pod.start(`${process.execPath} -e "${APPLICATION}"`)
  await eventually('the CA is ready', async () =>
    assert.match(await pod.run(`curl -sS ${API}/v1/agent/connect/ca/roots`), /BEGIN CERTIFICATE/),
  )
  await intentions('*', { '*': 'deny' })
  await intentions('team_db', { team_denied: 'deny' })
  await register('team_web', MESHED)
  // Envoy must accept every address that a sidecar can register.
  await register('other_ipv6', 'fd00::7')
  await register('other_zoned', 'fe80::7%missing')
  // Outside audit mode, so many services share the lane of their namespace.
  for (const [index, name] of ['job', 'web', ...'abcdefghijklmno'].entries())
    await register(`other_${name}`, `10.1.1.${index + 1}`)
  await register('team_db', POD, {
    LocalServicePort: 7001,
    LocalServicePorts: [
      { Name: 'second', Port: 7002 },
      { Name: 'http', Port: 8080, Protocol: 'http' },
      { Name: 'grpc', Port: 9000, Protocol: 'grpc' },
    ],
  })
  await pod.run('hanse connect redirect-traffic -proxy-id team_db-proxy -proxy-uid root')
  await pod.start(
    `hanse connect envoy -proxy-id team_db-proxy -envoy-binary ${ENVOY} -- --concurrency 1 --drain-time-s 1`,
  )
  await eventually('Envoy listens', async () =>
    assert.match(await pod.run('curl -sS 127.0.0.1:19000/listeners'), /public_listener/),
  )
})

after(async () => {
  await programs.stop()
  removeNamespaces(['net', 'client', 'pod'])
})

test('audit mode admits plaintext and uncovered calls, but no denied caller and no port on loopback', async () => {
  await policy({ Audit: true, JoiningPods: [{ Name: 'old', Addresses: [JOINING] }] })
  await greet(7001, 7002, 7003, 7004)
  await client.start(
    `${process.execPath} -e "for (const port of [7001, 7002, 7003]) net.connect(port, '${POD}').on('error', () => {}).resume().write('' + port)"`,
  )
  await pod.start(mtls('team_job', 'other_job', 'other_web'))
  await pod.start(streams('other_job', 'other_web'))
  await areOpen('/other_job,/other_web,7001,7002,7003,other_job,other_web,team_job')
  assert.equal(await pod.run(mtls('team_denied')), '')
})

test('only a pod of the mesh is asked to reconnect', async () => {
  const get = (source: string) => client.run(`curl -sS --fail --include --interface ${source} ${POD}:8080`)
  assert.match(await get(MESHED), /connection: close/i)
  assert.doesNotMatch(await get(JOINING), /connection: close/i)
  const script = `const session = http2.connect('http://${POD}:9000', { localAddress: '${MESHED}' })
    const [[body]] = await Promise.all([events.once(session.request(), 'data'), events.once(session, 'goaway')])
    process.stdout.write(body); session.destroy()`
  assert.equal(await client.run(`${process.execPath} --input-type=module -e "${script}"`), 'h2')
})

test('a plaintext caller of an HTTP port cannot write an identity header', async () => {
  const forged = IDENTITY_HEADERS.map((name) => `-H '${name}: forged'`).join(' ')
  for (const source of [MESHED, JOINING]) {
    const seen = await client.run(
      `curl -sS --fail --interface ${source} ${forged} -H 'X-Own: kept' ${POD}:8080/headers`,
    )
    assert.match(seen, /X-Own,kept/)
    assert.doesNotMatch(seen, /forged/)
  }
})

test("an audited HTTP port passes the application's own TLS on", async () => {
  await client.try(`curl -sS --interface ${JOINING} https://${POD}:8080`)
  assert.equal((await pod.try('test -e client-hello')).status, 0)
})

test('suggest gives outside callers exceptions, and a pod of the mesh an intention', async () => {
  await eventually('all calls are recorded', async () => {
    const { OutsideCallers } = JSON.parse(await pod.run(`curl -sS ${API}/v1/internal/traffic`))
    assert.deepEqual(
      OutsideCallers.map((each: Record<string, string>) => `${each['Port']} ${each['Origin']}`),
      ['7001 outside', '7002 outside', '7003 outside', '7004 outside', '8080 joining', '8080 mesh', '9000 mesh'],
    )
  })
  const { output } = await pod.try('hanse intention suggest -namespace team 2>&1')
  assert.deepEqual(output.match(/db-port-\d+/g), ['db-port-7001', 'db-port-7002', 'db-port-7003', 'db-port-7004'])
  assert.match(output, /name: team_denied\n\s+action: deny\n\s+- name: team_web\n\s+action: allow/)
  assert.doesNotMatch(output, /failed to read/)
  assert.match(output, /WARNING: .* no sidecar yet: restart old/)
})

test('the end of audit mode closes only what no intention or exception covers', async () => {
  const Exceptions = [7001, 7003].map((Port) => ({ Service: 'team_db', Port }))
  await intentions('team_db', { team_job: 'allow', other_web: 'allow' })
  await policy({ Audit: true, Exceptions })
  await policy({ Exceptions })
  await greet(7001, 7003)
  await areOpen('/other_web,7001,7003,other_web,team_job')
  assert.equal(await pod.run(mtls('team_other')), '')
  await areOpen('/other_web,7001,7003,other_web,team_job')

  await eventually('the refused ports are recorded', async () => {
    const rows = await pod.run('hanse traffic -outside')
    assert.deepEqual(rows.match(/\d+(?= +10\.1\.0\.5 .* refused )/g), ['7002', '7004', '7005'])
  })

  await intentions('team_db', { team_job: 'deny' })
  await policy({})
  await areOpen('')
})

test('an audited or excepted port refuses plaintext from a pod that an intention denies', async () => {
  const greetings = async (source: string) => {
    const script = `for (const port of [7001, 7003]) { const s = net.connect({ port, host: '${POD}', localAddress: '${source}' })
      s.setTimeout(1000, () => s.destroy()).on('error', () => {}).on('data', () => { process.stdout.write('+'); s.destroy() }) }`
    return (await client.run(`${process.execPath} -e "${script}"`)).length
  }
  const expect = (...expected: readonly number[]) =>
    eventually('the ports greet only admitted pods', async () =>
      assert.deepEqual([await greetings(MESHED), await greetings(DENIED)], expected),
    )
  await policy({ Audit: true })
  await register('team_job', DENIED)
  await expect(2, 0)
  await policy({ Exceptions: [{ Service: 'team_db', Port: 7003 }] })
  await expect(1, 0)
  await intentions('team_db', { '*': 'deny', team_job: 'allow' })
  await expect(0, 1)
})
