/**
 * Tests both kinds of tunnel against a real server. A script takes the place of kubectl, and runs the real relay.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { Worker } from 'node:worker_threads'
import { AGENT_SELF_RESOURCE, HttpClient } from '#client'
import { createCertificateAuthority } from '#codec'
import { eventually } from '../../../test/support/eventually.ts'
import { externalServers } from '../../../test/support/external-servers.ts'
import { openPodTunnel, type PodTunnel, type TunnelTarget } from './pod-tunnel.ts'

const EXEC: TunnelTarget = { kind: 'exec', pod: 'server-0', container: 'consul' }
const forwardTo = (port: number, isTls = false): TunnelTarget => ({
  kind: 'port-forward',
  pod: 'server-0',
  port,
  isTls,
})

const FORWARD = `const net = require('net'), server = net.createServer((socket) => {
  console.log('Handling connection')
  require('stream').pipeline(socket, net.connect(process.argv.at(-1).slice(1), '127.0.0.1'), socket, () => {})
}).listen(0, '127.0.0.1', () => console.log('Forwarding from 127.0.0.1:' + server.address().port))`

/** Makes a shell script the only kubectl until the test ends. @returns a function that sets the script */
function fakeKubectl(t: TestContext) {
  const folder = mkdtempSync(join(tmpdir(), 'hanse-tunnel-'))
  const { PATH } = process.env
  process.env['PATH'] = folder
  t.after(() => {
    process.env['PATH'] = PATH
    rmSync(folder, { recursive: true })
  })
  writeFileSync(join(folder, 'forward.cjs'), FORWARD)
  const set = (script: string) => {
    const text = `#!/bin/sh\nPATH='${dirname(process.execPath)}'\necho $$ > '${folder}/pid'\n${script}\n`
    writeFileSync(join(folder, 'kubectl'), text, { mode: 0o700 })
  }
  return {
    set,
    forward: () => set(`exec node '${folder}/forward.cjs' "$@"`),
    /** @param env - the container's environment */
    exec: (env: string) => set(`while [ "$1" != -- ]; do shift; done; shift; export ${env}; exec "$@"`),
    kill: () => process.kill(Number(readFileSync(join(folder, 'pid'), 'utf8'))),
  }
}

async function open(t: TestContext, target: TunnelTarget): Promise<{ tunnel: PodTunnel; client: HttpClient }> {
  const tunnel = await openPodTunnel([], target)
  const client = new HttpClient({ address: 'http://localhost', connect: () => tunnel.connect() })
  t.after(() => {
    client.close()
    tunnel.close()
  })
  return { tunnel, client }
}

test('both tunnels carry concurrent, large and blocking requests, with and without TLS', async (t) => {
  const servers = await externalServers(t, { bootstrap_expect: 1 })
  const { agent, client: direct } = await servers.start('127.0.0.1')
  await eventually('the server leads', () => direct.expect('PUT', '/v1/kv/large', { body: '' }))
  const http = Number(agent.ports.http[0]?.split(':').at(-1))
  const tls = `CONSUL_HTTP_ADDR=https://127.0.0.1:${servers.ports.https} CONSUL_CACERT=${servers.folder}/ca.pem`
  const kubectl = fakeKubectl(t)
  for (const [name, target, env] of [
    ['forward', forwardTo(http), ''],
    ['forward with TLS', forwardTo(servers.ports.https, true), ''],
    ['relay', EXEC, `CONSUL_HTTP_ADDR=http://localhost:${http}`],
    ['relay with TLS', EXEC, `${tls} CONSUL_TLS_SERVER_NAME=server.dc1.consul`],
  ] as const) {
    if (env) kubectl.exec(env)
    else kubectl.forward()
    const { tunnel, client } = await open(t, target)
    const selves = await Promise.all(Array.from({ length: 8 }, () => client.get(AGENT_SELF_RESOURCE)))
    assert.deepEqual([...new Set(selves.map(({ Config }) => Config.Datacenter))], ['dc1'], name)
    const { index } = await client.expect('GET', '/v1/kv/large')
    const blocked = client.expect('GET', '/v1/kv/large', { query: { raw: true, index } })
    const body = Buffer.alloc(400_000, name)
    await client.expect('PUT', '/v1/kv/large', { body })
    assert.ok((await blocked).body.equals(body), name)

    const last = await client.expect('GET', '/v1/kv/large')
    const cut = assert.rejects(client.expect('GET', '/v1/kv/large', { query: { index: last.index } }), name)
    await client.get(AGENT_SELF_RESOURCE)
    kubectl.kill()
    await cut
    await eventually(`${name} has ended`, () => !tunnel.isOpen)
    await assert.rejects(tunnel.connect(), { code: 'TUNNEL_FAILED' }, name)
  }

  kubectl.exec(`${tls} CONSUL_TLS_SERVER_NAME=server.dc2.consul`)
  const { tunnel, client } = await open(t, EXEC)
  await assert.rejects(client.get(AGENT_SELF_RESOURCE), { code: 'TUNNEL_FAILED', message: /server\.dc2\.consul/ })
  await agent.shutdown()
  await assert.rejects(client.get(AGENT_SELF_RESOURCE), { code: 'TUNNEL_FAILED', message: /ECONNREFUSED/ })
  assert.equal(tunnel.isOpen, true)
})

test("a tunnel that does not start reports kubectl's error, or its absence", async (t) => {
  const kubectl = fakeKubectl(t)
  for (const target of [forwardTo(1), EXEC]) await assert.rejects(openPodTunnel([], target), { code: 'TOOL_MISSING' })
  for (const output of ['', 'echo this is no relay']) {
    kubectl.set(`${output}\necho "error: pods is forbidden" >&2; exit 1`)
    for (const target of [forwardTo(1), EXEC])
      await assert.rejects(openPodTunnel([], target), { code: 'TUNNEL_FAILED', message: /server-0: .*is forbidden$/ })
  }
})

test('no request goes to a port that kubectl has not accepted the connection on', async (t) => {
  const { promise: received, resolve } = Promise.withResolvers<number>()
  const kubectl = fakeKubectl(t)
  const stranger = createServer((socket) => {
    socket.resume().on('close', () => resolve(socket.bytesRead))
    kubectl.kill()
  })
  await once(stranger.listen(0, '127.0.0.1'), 'listening')
  t.after(() => stranger.close())
  kubectl.set(`echo 'Forwarding from 127.0.0.1:${(stranger.address() as AddressInfo).port}'; read line`)
  const { client } = await open(t, forwardTo(1))
  await assert.rejects(client.get(AGENT_SELF_RESOURCE, { token: 'secret' }), { code: 'TUNNEL_FAILED' })
  assert.equal(await received, 0)
})

test('a request succeeds if the server answers the handshake while the command is not scheduled', async (t) => {
  const { certPem: cert, keyPem: key } = createCertificateAuthority()
  const script = `const { parentPort, workerData } = require('worker_threads')
    const server = require('https').createServer(workerData, (_, response) => response.end())
    server.listen(0, '127.0.0.1', () => parentPort.postMessage(server.address().port))`
  const server = new Worker(script, { eval: true, workerData: { cert, key } })
  t.after(() => server.terminate())
  fakeKubectl(t).forward()
  const { tunnel } = await open(t, forwardTo((await once(server, 'message'))[0], true))
  const connect = () =>
    tunnel.connect().finally(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300))
  const client = new HttpClient({ address: 'http://localhost', connect })
  t.after(() => client.close())
  assert.equal((await client.request('GET', '/')).status, 200)
})
