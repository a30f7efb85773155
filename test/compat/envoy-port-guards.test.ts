/**
 * A local entry under another name of a pod must not take a real Envoy's callers past the federation's intentions.
 */
import assert from 'node:assert/strict'
import { createServer } from 'node:http'
import { after, before, test } from 'node:test'
import { findFreePorts } from '#local'
import type { Datacenter } from '../support/datacenter.ts'
import { ENVOY, startEnvoy } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { application, closeApplications, LOOPBACK, newPod, POD_NODE, responder } from '../support/shared-sidecar.ts'

const bed = new TestBed()
let datacenter: Datacenter
let pod: Awaited<ReturnType<typeof newPod>>
let [port, metrics] = [0, 0]

const put = (path: string, body: object) => datacenter.client.expect('PUT', `/v1/${path}`, { body })
const writeLocal = (Name: string, fields: object) =>
  put('local-config', { Kind: 'service-defaults', Name, Protocol: 'http', ...fields })
const guard = (...Permissions: object[]) =>
  put('config', {
    Kind: 'service-intentions',
    Name: 'api',
    Sources: [{ Name: '*', Permissions: [...Permissions, { Action: 'allow', HTTP: { PathPrefix: '/' } }] }],
  })
const DENY = { Action: 'deny', HTTP: { PathPrefix: '/admin' } }
const plaintext = (to: number) =>
  fetch(`http://${LOOPBACK}:${to}/admin`, {
    headers: { connection: 'close' },
    signal: AbortSignal.timeout(1_000),
  }).then(
    (response) => response.text(),
    () => 'closed',
  )
const yields = (call: () => Promise<string>, expected: RegExp) =>
  eventually(`the call yields ${expected}`, async () => assert.match(await call(), expected))

/** The setting works until the federation denies a path of `api`. */
async function expectLimited(call: () => Promise<string>, open: RegExp, limited: RegExp): Promise<void> {
  await guard()
  await yields(call, open)
  await guard(DENY)
  await yields(call, limited)
}

before(async () => {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0] = await findFreePorts(6)
  datacenter = await bed.make({ name: 'dc1', ports: { http, dns, server, serf_lan, serf_wan, grpc } })
  datacenter.startServer()
  await datacenter.ready()
  ;[port, metrics] = [await responder('app'), await responder('metrics')]
  await put('config', { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } })
  pod = await newPod(datacenter, 'pod')
  await pod.register(
    { name: 'runner', port: metrics, proxy: { Config: { identity_scope: 'account' } } },
    { name: 'api', port },
    { name: 'canary', port },
  )
  await startEnvoy(bed.programs, { folder: bed.root, datacenter, id: pod.id, node: POD_NODE, binary: ENVOY })
})

after(async () => {
  closeApplications()
  await bed.stop()
})

test("the identity's exposed paths reach only the ports without a guard", async () => {
  const [exposed = 0, other = 0] = await findFreePorts(2)
  const Paths = [
    { Path: '/admin', LocalPathPort: port, ListenerPort: exposed },
    { Path: '/admin', LocalPathPort: metrics, ListenerPort: other },
  ]
  await writeLocal('runner', { Expose: { Paths } })
  await expectLimited(() => plaintext(exposed), /^app$/, /^closed$/)
  assert.equal(await plaintext(other), 'metrics')
})

test("a second Service's ext-authz filter runs after the intentions", async () => {
  const authorizer = await application(createServer((_, response) => response.writeHead(418).end()))
  const Arguments = {
    ProxyType: 'connect-proxy',
    InsertOptions: { Location: 'First' },
    Config: { HttpService: { Target: { URI: `${LOOPBACK}:${authorizer}` } } },
  }
  await writeLocal('canary', { EnvoyExtensions: [{ Name: 'builtin/ext-authz', Arguments }] })
  await expectLimited(() => pod.get('canary', '/admin'), /^418/, /^403/)
  assert.match(await pod.get('canary'), /^418/)
})

test("the identity's property-override does not patch the listener that the Services share", async () => {
  const [Value = 0] = await findFreePorts(1)
  const ResourceFilter = { ResourceType: 'listener', TrafficDirection: 'inbound' }
  const Patches = [{ ResourceFilter, Op: 'add', Path: '/address/socket_address/port_value', Value }]
  const Arguments = { ProxyType: 'connect-proxy', Patches }
  await writeLocal('runner', { EnvoyExtensions: [{ Name: 'builtin/property-override', Arguments }] })
  await expectLimited(() => pod.get('api'), /^closed$/, /^200 app$/)
})
