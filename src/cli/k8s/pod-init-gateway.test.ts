/**
 * Holds the chart's marker equal to what `k8s pod-init` does for a mesh gateway. An upgrade keeps the gateways' earlier
 * image until that marker changes (templates/_kept-image.tpl).
 */
import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { syncBuiltinESMExports } from 'node:module'
import type { AddressInfo } from 'node:net'
import os from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { type TestContext, test } from 'node:test'
import { HANSE_VERSION } from '#base'
import { runCommand } from '../testing/run-command.ts'

const PLAIN = ['-gateway', '-pod=mesh/gateway-1', '-pod-uid=u1', '-node=n1', '-grpc-addr=http://servers.test:8502']
const PROTECTED = [
  ...PLAIN.slice(0, -1),
  '-grpc-addr=https://servers.test:8502',
  '-tls-server-name=server.dc1.consul',
  '-cluster=east',
  '-method=components',
  '-admin-socket=/tmp/envoy-admin.sock',
  '-prometheus-port=20200',
]
const CONFIGURED = {
  Config: {
    envoy_prometheus_bind_addr: '0.0.0.0:9102',
    envoy_stats_bind_addr: '0.0.0.0:9103',
    envoy_dogstatsd_url: 'udp://127.0.0.1:8125',
    envoy_stats_tags: ['team=mesh'],
  },
  AccessLogs: { Enabled: true },
}

const template = (name: string) =>
  readFileSync(new URL(`../../../charts/hanse/templates/${name}`, import.meta.url), 'utf8')

/** Returns the requests and the bootstrap of a gateway with these flags and this registration. */
async function initialize(context: TestContext, flags: readonly string[], registration: object) {
  const folder = mkdtempSync(join(os.tmpdir(), 'pod-init-'))
  context.after(() => rmSync(folder, { recursive: true }))
  writeFileSync(join(folder, 'token'), 'jwt')
  const gateway = { Kind: 'mesh-gateway', ID: 'gateway-1', Service: 'mesh-gateway', Port: 8443, ...registration }
  const requests: string[] = []
  const server = createServer(async (request, response) => {
    requests.push(`${request.method} ${request.url} ${await text(request)}`)
    const body = request.method === 'GET' ? { Node: { Datacenter: 'dc1' }, Services: [gateway] } : { SecretID: 'acl' }
    response.writeHead(200, { 'x-consul-index': '1' }).end(JSON.stringify(body))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  context.after(() => server.close())
  const address = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const local = [`-folder=${folder}`, `-http-addr=${address}`, `-bearer-token-file=${join(folder, 'token')}`]
  const { status, both } = await runCommand(['k8s', 'pod-init', ...flags, ...local], {
    env: { HANSE_CA_PEM: 'roots' },
    signal: context.signal,
  })
  assert.equal(status, 0, both)
  // The folder's name is random, and Lua code has it as decimal escapes.
  const escaped = [...Buffer.from(folder)].map((byte) => `\\\\${String(byte).padStart(3, '0')}`).join('')
  const bootstrap = readFileSync(join(folder, 'envoy-bootstrap.json'), 'utf8').replaceAll(escaped, '')
  return { flags: [...flags, ...local].map((flag) => flag.split('=')[0]), requests, bootstrap: JSON.parse(bootstrap) }
}

test("the chart's marker changes with the flags, the requests and the bootstrap of a mesh gateway's pod-init", async (context) => {
  context.mock.method(os, 'release', () => '6.8.0')
  const interfaces = context.mock.method(os, 'networkInterfaces', () => ({}))
  syncBuiltinESMExports()
  context.after(() => {
    context.mock.restoreAll()
    syncBuiltinESMExports()
  })
  const runs = [
    await initialize(context, PLAIN, { Address: '192.0.2.1' }),
    await initialize(context, PROTECTED, { Address: '192.0.2.1', Proxy: CONFIGURED }),
  ]
  interfaces.mock.mockImplementation(() => ({ eth0: [{ family: 'IPv6', scopeid: 0, internal: false }] }))
  runs.push(await initialize(context, PROTECTED, { Address: '2001:db8::1' }))

  const container = /define "hanse\.gatewayInitContainer".*?volumeMounts:/s.exec(template('_gateways.tpl'))?.[0] ?? ''
  assert.deepEqual(
    new Set(runs.flatMap(({ flags }) => flags)),
    new Set(container.match(/(?<=^ +- )-[\w-]+/gm)),
    'this test must pass the flags that the chart passes',
  )

  // The version is part of the checksum, so that a new checksum comes with the current version.
  const markerOf = (version: string) => `${version}+${hash('sha256', JSON.stringify([version, runs])).slice(0, 12)}`
  const [, marker, version = ''] =
    /define "hanse\.gatewayBootstrapMarker" -}}(([\d.]+)\+\w+)/.exec(template('_kept-image.tpl')) ?? []
  assert.equal(
    marker,
    markerOf(version),
    `set hanse.gatewayBootstrapMarker in _kept-image.tpl to ${markerOf(HANSE_VERSION)}. The next upgrade then replaces the mesh gateways`,
  )
})
