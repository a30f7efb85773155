/**
 * An Envoy with this build's bootstrap moves between this build's server and that of the previous release.
 * Each server keeps the other's lanes open, can close them, and enforces the other's L7 intentions.
 */

import assert from 'node:assert/strict'
import { createServer, get } from 'node:http'
import { after, test } from 'node:test'
import { connect } from 'node:tls'
import { findFreePorts } from '#local'
import { startEnvoy } from '../support/envoy.ts'
import { identityOf } from '../support/envoy-service.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { assertEchoes, hasEnded, STREAM_APPLICATIONS, startStream } from '../support/held-stream.ts'
import { invite } from '../support/invited.ts'
import { CHECK_STATS, checksAreHeld } from '../support/lane-checks.ts'
import { POD_NODE, registerPod } from './mesh-data.ts'
import { defaultsOf, PREVIOUS_RELEASE, releasedProgram } from './released.ts'

const LOOPBACK = '127.0.0.1'

const bed = new TestBed({ defaults: defaultsOf(PREVIOUS_RELEASE) })
after(() => bed.stop())

test('lanes stay open and revocable through a rollback and the next upgrade', async (context) => {
  const [http = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0, port = 0, sidecarPort = 0] = await findFreePorts(7)
  const application = STREAM_APPLICATIONS.tcp().listen(port, LOOPBACK)
  context.after(() => application.close())
  const startServer = async (serverProgram?: string) => {
    const ports = { http, dns: -1, server, serf_lan, serf_wan, grpc }
    const made = await bed.make({ name: 'dc1', ports, serverProgram })
    made.startServer()
    await made.ready()
    return made
  }
  let datacenter = await startServer()
  const allow = (...names: readonly string[]) => {
    const Sources = [...names.map((Name) => ({ Name, Action: 'allow' })), { Name: '*', Action: 'deny' }]
    return datacenter.client.expect('PUT', '/v1/config', { body: { Kind: 'service-intentions', Name: 'db', Sources } })
  }
  const hold = async (caller: string) => {
    const socket = connect({ host: LOOPBACK, port: sidecarPort, ...(await identityOf(datacenter, caller)) })
    context.after(() => socket.destroy())
    const stream = await startStream('tcp', socket)
    await assertEchoes(stream)
    return stream
  }
  await allow('web', 'batch', 'cart')
  // An invitation turns the issuer checks on.
  datacenter.startGateway(await bed.address())
  await invite(datacenter, 'dc2')
  const id = await registerPod(datacenter.client, { service: 'db', address: LOOPBACK, port, sidecarPort })
  const envoy = await startEnvoy(bed.programs, {
    folder: bed.root,
    datacenter,
    id,
    node: POD_NODE,
    extraStats: [CHECK_STATS],
  })
  /** Envoy gives a drained chain ten minutes, so only the listener shows whether it has retained a chain. */
  const hasIssuerRules = (...forms: readonly string[]) =>
    eventually(`the public listener has the issuer rule with ${forms}`, async () => {
      const query = { resource: 'dynamic_listeners', mask: 'active_state', name_regex: 'public_listener.*' }
      const { body } = await envoy.admin.expect('GET', '/config_dump', { query })
      for (const form of forms) assert.ok(String(body).includes(form), form)
    })
  const [inline, discovered] = ['re.extract', 'hanse_access_claims']
  await hasIssuerRules(discovered)
  const [web, batch, cart] = await Promise.all([hold('web'), hold('batch'), hold('cart')])
  await checksAreHeld(envoy, 5)

  await datacenter.server?.stop()
  datacenter = await startServer(releasedProgram(PREVIOUS_RELEASE))
  await allow('web', 'cart')
  await eventually("the previous release closes this build's lane", () => hasEnded(batch))
  await hasIssuerRules(inline, discovered)
  const [laterWeb, laterCart] = await Promise.all([hold('web'), hold('cart')])
  await Promise.all([web, cart].map(assertEchoes))

  await datacenter.server?.stop()
  datacenter = await startServer()
  await allow('web')
  await eventually('this build closes the lanes of both', () => [cart, laterCart].every(hasEnded))
  await hasIssuerRules(inline, discovered)
  await Promise.all([web, laterWeb, await hold('web')].map(assertEchoes))
})

test('L7 intentions that rely on an inherited protocol are enforced after a rollback', async (context) => {
  const own = new TestBed({ defaults: defaultsOf(PREVIOUS_RELEASE) })
  context.after(() => own.stop())
  const [port = 0, sidecarPort = 0] = await findFreePorts(2)
  const application = createServer((_, response) => response.end()).listen(port, LOOPBACK)
  context.after(() => application.close())
  const [http = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0] = await findFreePorts(5)
  const ports = { http, dns: -1, server, serf_lan, serf_wan, grpc }
  let datacenter = await own.make({ name: 'dc1', ports })
  datacenter.startServer()
  await datacenter.ready()
  const put = (body: object) => datacenter.client.expect('PUT', '/v1/config', { body })
  const allow = (PathPrefix: string) => {
    const Permissions = [
      { Action: 'allow', HTTP: { PathPrefix } },
      { Action: 'deny', HTTP: { PathPrefix: '/' } },
    ]
    return put({ Kind: 'service-intentions', Name: 'api', Sources: [{ Name: 'web', Permissions }] })
  }
  await put({ Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } })
  await put({ Kind: 'service-defaults', Name: 'api' })
  await allow('/a')
  const id = await registerPod(datacenter.client, { service: 'api', address: LOOPBACK, port, sidecarPort })
  await startEnvoy(own.programs, { folder: own.root, datacenter, id, node: POD_NODE })
  const identity = await identityOf(datacenter, 'web')
  const createConnection = () => connect({ host: LOOPBACK, port: sidecarPort, ...identity })
  const statusOf = (path: string) =>
    new Promise((resolve, reject) => {
      get({ path, createConnection }, (response) => resolve(response.resume().statusCode)).on('error', reject)
    })
  const statusesAre = (expected: readonly number[]) =>
    eventually(`/a and /b get ${expected}`, async () =>
      assert.deepEqual(await Promise.all(['/a', '/b'].map(statusOf)), expected),
    )
  await statusesAre([200, 403])

  await datacenter.server?.stop()
  datacenter = await own.make({ name: 'dc1', ports, serverProgram: releasedProgram(PREVIOUS_RELEASE) })
  datacenter.startServer()
  await datacenter.ready()
  await allow('/b')
  await statusesAre([403, 200])
})
