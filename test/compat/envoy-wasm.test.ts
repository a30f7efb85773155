/**
 * WebAssembly modules in real Envoys, loaded from a file or over HTTP, and how a module that cannot run is reported.
 */
import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { request } from 'node:https'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import { findFreePorts } from '#local'
import type { Datacenter } from '../support/datacenter.ts'
import { OLD_ENVOY } from '../support/envoy.ts'
import { identityOf, startService } from '../support/envoy-service.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { headerFilter } from '../support/wasm-filter.ts'

const LOOPBACK = '127.0.0.1'
const bed = new TestBed()
const application = createServer((_, answer) => answer.end('from api'))
const modules = new Map([
  ['/first', headerFilter('x-module', 'first')],
  ['/second', headerFilter('x-module', 'second')],
])
const store = createServer((asked, answer) => answer.end(modules.get(asked.url ?? '')))
let datacenter: Datacenter

before(async () => {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0] = await findFreePorts(6)
  datacenter = await bed.make({ name: 'dc1', ports: { http, dns, server, serf_lan, serf_wan, grpc } })
  datacenter.startServer()
  await datacenter.ready()
  await once(store.listen(0, LOOPBACK), 'listening')
})

after(async () => {
  application.close()
  store.close()
  await bed.stop()
})

/** A module served by this test's HTTP server. */
const remote = (path: string, SHA256: string) => ({
  Remote: { HttpURI: { URI: `http://${LOOPBACK}:${(store.address() as AddressInfo).port}${path}` }, SHA256 },
})

const IDENTITY = 'web'

/** Starts a service whose requests pass through a module, once one is configured. */
async function extendable(name: string, binary?: string) {
  const extend = (Code?: object, more: object = {}, plugin: object = {}) => {
    const PluginConfig = { Name: 'marking', VmConfig: { Code }, ...plugin }
    const wasm = { Name: 'builtin/wasm', Arguments: { ListenerType: 'inbound', PluginConfig }, ...more }
    const body = { Kind: 'service-defaults', Name: name, Protocol: 'http', EnvoyExtensions: Code ? [wasm] : [] }
    return datacenter.client.expect('PUT', '/v1/config', { body })
  }
  await extend()
  const { sidecar, envoy } = await startService(bed, datacenter, { name, program: application, binary })
  const identity = await identityOf(datacenter, IDENTITY)
  const ask = async () => {
    const asked = request({ host: LOOPBACK, port: sidecar, agent: false, ...identity }).end()
    const [answer] = await once(asked, 'response')
    return `${answer.statusCode} ${await text(answer)} ${answer.headers['x-module'] ?? ''}`.trim()
  }
  const answers = (expected: string) =>
    eventually(`${name} responds with ${expected}`, async () => assert.equal(await ask(), expected))
  await answers('200 from api')
  return { extend, ask, answers, envoy }
}

/** Returns the output of `hanse connect status`. */
const status = async () => {
  const address = `http://${LOOPBACK}:${datacenter.ports.http}`
  return (await bed.programs.hanse(['connect', 'status', '-http-addr', address])).output
}
const tells = (expected: RegExp) =>
  eventually(`the status reports ${expected}`, async () => assert.match(await status(), expected))

test('requests pass through a local module and a remote module, which has only its allowed capabilities', async () => {
  const { extend, answers, envoy } = await extendable('api')
  const Filename = join(bed.root, 'first.wasm')
  writeFileSync(Filename, modules.get('/first')!)
  await extend({ Local: { Filename } })
  await answers('200 from api first')
  await extend(remote('/second', hash('sha256', modules.get('/second')!)))
  await answers('200 from api second')
  const allow = (...calls: string[]) => {
    const names = ['on_context_create', 'on_vm_start', 'on_configure', 'on_response_headers', ...calls]
    const AllowedCapabilities = Object.fromEntries(names.map((name) => [`proxy_${name}`, {}]))
    return extend(
      { Local: { Filename } },
      { Required: true },
      { CapabilityRestrictionConfiguration: { AllowedCapabilities } },
    )
  }
  await allow()
  await answers('200 from api')
  await allow('add_header_map_value')
  await answers('200 from api first')
  assert.doesNotMatch(envoy.program.output, /deprecated/i)
})

test('a missing module is reported, and closes the service if it is required', async () => {
  const { extend, ask, answers } = await extendable('files')
  const missing = { Local: { Filename: join(bed.root, 'missing.wasm') } }
  await extend(missing)
  await tells(/missing\.wasm/)
  await answers('200 from api')
  await extend(missing, { Required: true })
  await eventually('the service is closed', () => assert.rejects(ask()))
})

test('a remote module with the wrong checksum does not run', async () => {
  const { extend, answers, envoy } = await extendable('remote')
  const wrong = remote('/first', hash('sha256', modules.get('/second')!))
  await extend(wrong)
  await eventually('Envoy logs the failure', () => assert.match(envoy.program.output, /Plugin marking failed to load/))
  await answers('200 from api')
  await extend(wrong, { Required: true })
  await answers('503')
})

test('an Envoy version that could crash gets no module', async () => {
  const { extend, answers } = await extendable('old', OLD_ENVOY)
  const Filename = join(bed.root, 'old.wasm')
  writeFileSync(Filename, modules.get('/first')!)
  await extend({ Local: { Filename } })
  await tells(/Envoy 1\.36\.4 may crash/)
  await answers('200 from api')
})
