/**
 * Permissive mTLS on a sidecar with several services and ports. The pod is a network namespace with the redirection rules
 * and a real Envoy; the client is outside the mesh.
 */

import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { IDENTITY_HEADERS } from '#codec'
import { ENVOY, OLD_ENVOY } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { Programs } from '../support/programs.ts'
import { Machine, makeNetwork } from './machine.ts'
import { removeLeftBehind, removeNamespaces } from './namespaces.ts'

const [CLIENT, POD] = ['10.1.0.5', '10.1.0.6']
const API = 'http://127.0.0.1:8500'
const PORTS = [7001, 7002, 7003, 7004]
/** Greets first on every TCP port, as databases do. The HTTP ports return the request's headers. */
const APPLICATION = `for (const port of [${PORTS}]) net.createServer((s) => s.on('error', () => {}).write('port ' + port + '\\n')).listen(port)
  const echo = ({ url, rawHeaders }, response) => (url === '/close' ? response.setHeader('connection', 'close') : response).end(rawHeaders.join())
  http.createServer(echo).listen(8080); http2.createServer(echo).listen(9000)`
const programs = new Programs()
let pod: Machine
let client: Machine

const put = (path: string, body: object) => pod.run(`curl -sS --fail ${API}${path} -X PUT -d '${JSON.stringify(body)}'`)
const mode = (Name: string, MutualTLSMode: string) =>
  put('/v1/config', { Kind: 'service-defaults', Name, MutualTLSMode })
const register = (name: string, LocalServicePort: number, more: object) =>
  put('/v1/agent/service/register', {
    ...{ Kind: 'connect-proxy', Name: `${name}-proxy`, Address: POD, Port: 20_000 },
    Proxy: { DestinationServiceName: name, LocalServicePort, Mode: 'transparent', ...more },
  })

/** Waits until exactly these ports greet a client that sends nothing. */
const greet = (...expected: readonly number[]) =>
  eventually(`ports ${expected} greet`, async () => {
    const read = `(read -t 0.5 line </dev/tcp/${POD}/$port && echo $line) 2>/dev/null`
    const { output } = await client.try(`for port in ${PORTS.join(' ')}; do ${read}; done`)
    assert.equal(output, expected.map((port) => `port ${port}\n`).join(''))
  })

/** Calls a service's port over mTLS. */
const call = (name: string) =>
  pod.run(`${process.execPath} --input-type=module -e "
    const get = async (path) => (await fetch('${API}/v1/agent/connect/ca/' + path)).json()
    const [{ CertPEM: cert, PrivateKeyPEM: key }, { TrustDomain, Roots }] = [await get('leaf/web'), await get('roots')]
    const identity = { cert, key, ca: Roots[0].RootCert, checkServerIdentity() {} }
    const socket = tls.connect({ host: '${POD}', port: 20000, servername: '${name}.default.dc1.internal.' + TrustDomain, ...identity })
    socket.once('data', (data) => { process.stdout.write(data); socket.destroy() })"`)

before(async () => {
  removeLeftBehind()
  makeNetwork()
  client = await Machine.start('client', [`${CLIENT}/24`], programs)
  pod = await Machine.start('pod', [`${POD}/24`], programs)
  await pod.start('hanse agent -dev')
  await pod.start(`${process.execPath} -e "${APPLICATION}"`)
  await eventually('the CA is ready', async () =>
    assert.match(await pod.run(`curl -sS ${API}/v1/agent/connect/ca/roots`), /BEGIN CERTIFICATE/),
  )
  await put('/v1/config', { Kind: 'mesh', AllowEnablingPermissiveMutualTLS: true })
  await register('db', 7001, {
    LocalServicePorts: [
      { Name: 'second', Port: 7002 },
      { Name: 'http', Port: 8080, Protocol: 'http' },
      { Name: 'h2', Port: 9000, Protocol: 'http' },
    ],
    Config: { additional_proxy_ids: ['cache-proxy'] },
  })
  await pod.run('hanse connect redirect-traffic -proxy-id db-proxy -proxy-uid root')
})

after(async () => {
  await programs.stop()
  removeNamespaces(['net', 'client', 'pod'])
})

for (const [name, binary] of [
  ['the newest Envoy', ENVOY],
  ['the oldest Envoy', OLD_ENVOY],
]) {
  test(`plaintext reaches all ports of the permissive services and no others, and mTLS still works: ${name}`, async () => {
    await mode('db', 'permissive')
    await register('cache', 7003, {})
    const envoy = await pod.start(`hanse connect envoy -proxy-id db-proxy -envoy-binary ${binary} -- --concurrency 1`)
    await greet(7001, 7002)
    assert.equal(await call('cache'), 'port 7003\n')

    const forged = IDENTITY_HEADERS.map((name) => `-H '${name}: forged'`).join(' ')
    for (const target of [`${POD}:8080`, `--http2-prior-knowledge ${POD}:9000`]) {
      const seen = await client.run(`curl -sS --fail --include ${forged} -H 'x-own: kept' ${target}`)
      assert.match(seen, /x-own,kept/)
      assert.doesNotMatch(seen, /forged|connection: close/i)
    }
    assert.match(await client.run(`curl -sS --fail --include ${POD}:8080/close`), /connection: close/i)

    await register('cache', 7003, { MutualTLSMode: 'permissive' })
    await greet(7001, 7002, 7003)
    assert.equal(await call('second.port.db'), 'port 7002\n')

    await mode('db', 'strict')
    await greet(7003)
    await envoy.stop()
  })
}
