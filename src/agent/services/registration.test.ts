/**
 * Tests re-registering, replacing and deregistering services: what changes and what must not.
 */
import assert from 'node:assert/strict'
import { readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { ManualClock } from '#base'
import { ACLPolicy, ACLToken, Node, NodeService } from '#codec'
import { authorizeRegistration, type RegistrationToAuthorize } from '#endpoints'
import { allowAll, checkOf, fixture, held, keep, pumped, replaceAll, serviceOf, until } from './testing/fixture.ts'

const ids = (records: readonly { readonly CheckID: string }[]) => records.map(({ CheckID }) => CheckID).sort()

const WEB = {
  Name: 'web',
  ID: 'web1',
  Tags: ['v1', 'Blue'],
  Port: 8080,
  Address: '127.0.0.9',
  Meta: { version: '1' },
  Connect: {
    SidecarService: { Proxy: { Config: { a: { b: [1, 2.5, 'c', null] } }, Upstreams: [{ DestinationName: 'db' }] } },
  },
  Checks: [{ CheckID: 'ttl', TTL: '60s', Status: 'passing' }],
}

test('an identical re-registration changes no index, state, file or object', async (context) => {
  const at = await fixture(context)
  const agent = await at.start()
  await agent.registerService(serviceOf(WEB), keep)
  await agent.updateTtl('ttl', 'warning', 'hm')
  await new Promise((resolve) => setTimeout(resolve, 300))
  const before = { index: at.state.index, calls: at.calls.length, services: agent.services(), ttl: agent.check('ttl') }
  for (const options of [keep, replaceAll]) await agent.registerService(serviceOf(WEB), options)
  assert.deepEqual([at.state.index, at.calls.length], [before.index, before.calls])
  for (const [position, service] of agent.services().entries()) assert.equal(service, before.services[position])
  assert.equal(agent.check('ttl'), before.ttl)
})

test('a re-registered check keeps its status and output, and takes the new definition', async (context) => {
  const at = await fixture(context)
  const agent = await at.start()
  await agent.registerService(serviceOf(WEB), keep)
  await agent.updateTtl('ttl', 'warning', 'hm')
  await agent.registerService(
    serviceOf({ ...WEB, Name: 'renamed', Checks: [{ CheckID: 'ttl', TTL: '1h', Status: 'critical', Notes: 'new' }] }),
    keep,
  )
  const record = held(at).checks.find(({ CheckID }) => CheckID === 'ttl')
  const { Status, Output, Notes, ServiceName } = record ?? {}
  assert.deepEqual([Status, Output, Notes, ServiceName], ['warning', 'hm', 'new', 'renamed'])
})

test('replace-existing-checks controls whether unlisted checks are removed; maintenance is always kept', async (context) => {
  const at = await fixture(context)
  const agent = await at.start()
  await agent.registerService(serviceOf({ Name: 'web', Check: { CheckID: 'a', TTL: '1h' } }), keep)
  await agent.registerCheck(checkOf({ Name: 'b', ServiceID: 'web', TTL: '1h' }), allowAll)
  await agent.serviceMaintenance('web', true, 'why')
  const without = serviceOf({ Name: 'web', Check: { CheckID: 'c', TTL: '1h' } })
  await agent.registerService(without, keep)
  const all = ['_service_maintenance:web', 'a', 'b', 'c']
  assert.deepEqual([ids(agent.checks()), ids(held(at).checks)], [all, all])
  await agent.stop()
  const second = await at.start()
  assert.deepEqual(ids(second.checks()), all, 'also after a restart')
  await second.registerService(without, replaceAll)
  const left = ['_service_maintenance:web', 'c']
  assert.deepEqual([ids(second.checks()), ids(held(at).checks)], [left, left])
  await second.stop()
  assert.deepEqual(ids((await at.start()).checks()), left)
})

test('deregistering a service removes its checks, sidecar and files; a sidecar can be permanently removed alone', async (context) => {
  const at = await fixture(context)
  const agent = await at.start()
  await agent.registerService(serviceOf(WEB), keep)
  await agent.registerCheck(checkOf({ Name: 'more', ServiceID: 'web1', TTL: '1h' }), allowAll)
  await agent.updateTtl('ttl', 'passing', '')
  await agent.deregisterService('web1-sidecar-proxy')
  await agent.stop()
  const second = await at.start()
  assert.deepEqual(
    second.services().map(({ ID }) => ID),
    ['web1'],
  )
  await second.deregisterService('web1')
  assert.deepEqual(held(at), { services: [], checks: [] })
  for (const kind of ['services', 'checks', 'check-state']) assert.deepEqual(readdirSync(join(at.dataDir, kind)), [])
})

test('a service re-registered without its sidecar keeps it, also across a restart, until either is deregistered', async (context) => {
  const at = await fixture(context)
  const agent = await at.start()
  const ids = () => held(at).services.map(({ ID }) => ID)
  await agent.registerService(serviceOf(WEB), keep)
  const before = agent.service('web1-sidecar-proxy')
  await agent.registerService(serviceOf({ ...WEB, Tags: ['v2'], Connect: null }), keep)
  assert.deepEqual(agent.service('web1')?.Tags, ['v2'])
  assert.equal(agent.service('web1-sidecar-proxy'), before)
  assert.equal(agent.check('service:web1-sidecar-proxy:2')?.Type, 'alias')
  await agent.stop()
  const second = await at.start()
  assert.equal(second.service('web1-sidecar-proxy')?.Port, before?.Port)
  await second.deregisterService('web1-sidecar-proxy')
  await second.registerService(serviceOf({ ...WEB, Connect: null }), keep)
  assert.deepEqual(ids(), ['web1'])
  await second.registerService(serviceOf(WEB), keep)
  await second.deregisterService('web1')
  assert.deepEqual(ids(), [])
})

test('a configured service loses its sidecar when the configuration no longer defines one', async (context) => {
  const at = await fixture(context)
  const agent = await at.start()
  const web = { Name: 'web', Port: 80 }
  for (const definition of [{ ...web, Connect: { SidecarService: {} } }, web]) {
    await agent.prepareDefinitions({ services: [definition], checks: [] })()
  }
  assert.deepEqual(
    agent.services().map(({ ID }) => ID),
    ['web'],
  )
})

test('a check moves to the service that registers its ID next', async (context) => {
  const at = await fixture(context)
  const agent = await at.start()
  const body = (Name: string) => serviceOf({ Name, Check: { CheckID: 'shared', TTL: '1h' } })
  for (const name of ['a', 'b']) await agent.registerService(body(name), keep)
  assert.equal(held(at).checks[0]?.ServiceName, 'b')
  await agent.deregisterService('a')
  assert.deepEqual(ids(held(at).checks), ['shared'])
})

test('a nested sidecar, or a sidecar for which no port is free, is rejected and changes nothing', async (context) => {
  const at = await fixture(context)
  const agent = await at.start()
  const nested = { Name: 'web', Port: 1, Connect: { SidecarService: { Connect: { SidecarService: {} } } } }
  await assert.rejects(agent.registerService(serviceOf(nested), keep), { code: 'NESTED_SIDECAR', status: 400 })
  const services = Array.from({ length: 256 }, (_, i) => ({ Name: `s${i}`, Port: 21_000 + i }))
  await agent.prepareDefinitions({ services, checks: [] })()
  const body = serviceOf({ Name: 'web', Port: 1, Connect: { SidecarService: {} } })
  await assert.rejects(agent.registerService(body, keep), { code: 'SIDECAR_PORTS_USED_UP' })
  assert.equal(agent.service('web'), undefined)
  const bad = { Name: 'y', Check: { Args: ['true'], Interval: '1s' } }
  assert.throws(() => agent.prepareDefinitions({ services: [{ Name: 'x' }, bad], checks: [] }), {
    code: 'PROGRAMS_NEED_RESTART',
  })
  assert.equal(agent.services().length, 256)
})

test('an unwritable data directory fails registrations atomically, but TTL updates still work', async (context) => {
  const at = await fixture(context)
  const agent = await at.start()
  await agent.registerCheck(checkOf({ Name: 'ttl', TTL: '1h' }), allowAll)
  // Root ignores file permissions, so replace the directory with a file instead.
  for (const kind of ['services', 'checks', 'check-state']) {
    rmSync(join(at.dataDir, kind), { recursive: true })
    writeFileSync(join(at.dataDir, kind), '')
  }
  const { index } = at.state
  await assert.rejects(agent.registerService(serviceOf(WEB), keep), { code: 'LOCAL_FILE_UNWRITABLE' })
  await assert.rejects(agent.registerCheck(checkOf({ Name: 'c', TTL: '1h' }), allowAll), {
    code: 'LOCAL_FILE_UNWRITABLE',
  })
  await assert.rejects(agent.nodeMaintenance(true, ''), { code: 'LOCAL_FILE_UNWRITABLE' })
  await assert.rejects(agent.deregisterCheck('ttl'), { code: 'LOCAL_FILE_UNWRITABLE' })
  assert.deepEqual([agent.services(), ids(agent.checks()), at.state.index], [[], ['ttl'], index])
  await agent.updateTtl('ttl', 'passing', 'alive')
  assert.equal(held(at).checks[0]?.Status, 'passing')
  await assert.rejects(at.start(), { code: 'LOCAL_FILE_UNWRITABLE' })
})

test('listeners are notified once after each change, and may make changes themselves', async (context) => {
  const agent = await (await fixture(context)).start()
  const seen: number[] = []
  let nested: Promise<void> | undefined
  const cancel = agent.onServiceChange(() => {
    seen.push(agent.services().length)
    if (seen.length === 1) nested = agent.registerService(serviceOf({ Name: 'second' }), keep)
  })
  await agent.registerService(serviceOf(WEB), keep)
  await nested
  assert.deepEqual(seen, [2, 3])
  cancel()
  await agent.deregisterService('second')
  assert.equal(seen.length, 2)
})

test('a service that stays critical for too long is deregistered, after at least a minute', async (context) => {
  const clock = new ManualClock()
  const at = await fixture(context, { clock })
  const agent = await at.start()
  const register = (more: object = {}) => {
    const check = { TTL: '24h', DeregisterCriticalServiceAfter: '10s' }
    return pumped(agent.registerService(serviceOf({ Name: 'web', Check: check, ...more }), keep), clock)
  }
  await register()
  clock.advance(59_000)
  await register({ Port: 1 })
  assert.equal(agent.services().length, 1)
  clock.advance(31_000)
  assert.deepEqual(agent.services(), [], 're-registering does not reset the timer')
  await register()
  await pumped(agent.updateTtl('service:web', 'passing', ''), clock)
  clock.advance(3_600_000)
  await pumped(agent.updateTtl('service:web', 'critical', ''), clock)
  clock.advance(59_000)
  assert.equal(agent.services().length, 1)
  clock.advance(60_000)
  assert.deepEqual(agent.services(), [])
  await until('the service is gone from the catalog', () => held(at).services.length === 0, clock)
})

test('output-only changes reach the catalog at most once per update interval', async (context) => {
  const clock = new ManualClock()
  const at = await fixture(context, { clock })
  const agent = await at.start({ checkUpdateIntervalMs: 300_000 })
  await pumped(agent.registerCheck(checkOf({ Name: 'ttl', TTL: '24h', Status: 'passing' }), allowAll), clock)
  const beat = async (output: string) => {
    await pumped(agent.updateTtl('ttl', 'passing', output), clock)
    await pumped(new Promise((resolve) => setTimeout(resolve, 5)), clock)
    return held(at).checks[0]?.Output
  }
  assert.deepEqual([await beat('1'), await beat('2')], ['', ''])
  clock.advance(299_000)
  assert.equal(await beat('3'), '')
  clock.advance(1_000)
  await until('the last output is in the catalog', () => held(at).checks[0]?.Output === '3', clock)
})

test('registering an alias check requires read permission on its target', async (context) => {
  const at = await fixture(context, {}, { enabled: true, defaultPolicy: 'deny' })
  const ID = 'eeeeeeee-0000-4000-8000-00000000000e'
  const Rules = 'service "web" { policy = "write" } service "web-sidecar-proxy" { policy = "write" }'
  await at.state.write((tx) => {
    tx.putAclPolicy(ACLPolicy.of({ ID, Name: ID, Rules }))
    tx.putAclToken(ACLToken.of({ AccessorID: ID, SecretID: ID, Policies: [{ ID, Name: ID }] }))
    tx.putNode(Node.of({ Node: 'other', Address: '10.0.0.2' }))
    tx.putService('other', NodeService.of({ ID: 'p1', Service: 'payroll' }))
  })
  const agent = await at.start({ services: [{ Name: 'payroll', ID: 'p' }] })
  const rights = await at.endpoints.permissionsOf(ID)
  const authorize = (registration: RegistrationToAuthorize) => authorizeRegistration(rights, registration)
  const register = (Check: object) =>
    agent.registerService(serviceOf({ Name: 'web', Port: 1, Check }), { ...keep, authorize })
  const denied = (resource: string) => ({ code: 'PERMISSION_DENIED', message: new RegExp(resource) })
  await assert.rejects(register({ AliasService: 'p' }), denied(`'service:read' on "payroll"`))
  await assert.rejects(register({ AliasService: 'p1', AliasNode: 'other' }), denied(`'service:read' on "payroll"`))
  await assert.rejects(register({ AliasNode: 'other' }), denied(`'node:read' on "other"`))
  assert.equal(agent.service('web'), undefined)
  const web = serviceOf({ Name: 'web', Port: 1, Connect: { SidecarService: {} } })
  await agent.registerService(web, { ...keep, authorize })
  assert.equal(agent.check('service:web-sidecar-proxy:2')?.Type, 'alias', 'a sidecar may alias its own service')
})

test("a sidecar defaults to its service's port or Unix socket", async (context) => {
  const agent = await (await fixture(context)).start()
  const appOf = async (definition: object) => {
    await agent.registerService(serviceOf({ Name: 'web', Connect: { SidecarService: {} }, ...definition }), keep)
    const { LocalServiceAddress, LocalServicePort, LocalServiceSocketPath } =
      agent.service('web-sidecar-proxy')?.Proxy ?? {}
    return [LocalServiceAddress, LocalServicePort, LocalServiceSocketPath]
  }
  assert.deepEqual(await appOf({ Port: 80 }), ['127.0.0.1', 80, ''])
  assert.deepEqual(await appOf({ SocketPath: '/run/web.sock' }), ['', 0, '/run/web.sock'])
  assert.deepEqual(await appOf({ Port: 80, SocketPath: '/run/web.sock' }), ['', 0, '/run/web.sock'])
  const sidecar = (proxy: object) => ({ Port: 80, Connect: { SidecarService: { Proxy: proxy } } })
  assert.deepEqual(await appOf(sidecar({ LocalServiceAddress: '10.0.0.1' })), ['10.0.0.1', 80, ''])
  assert.deepEqual(await appOf(sidecar({ LocalServicePort: 99 })), ['127.0.0.1', 99, ''])
  assert.deepEqual(await appOf(sidecar({ LocalServiceSocketPath: '/x' })), ['', 0, '/x'])
})

test('a sidecar with empty tags and metadata inherits them from its service', async (context) => {
  const agent = await (await fixture(context)).start()
  const SidecarService = { Tags: [], Meta: {} }
  const definition = { Name: 'web', Port: 80, Tags: ['x'], Meta: { m: '1' }, Connect: { SidecarService } }
  await agent.registerService(serviceOf(definition), keep)
  const { Tags, Meta } = agent.service('web-sidecar-proxy') ?? {}
  assert.deepEqual([Tags, Meta], [['x'], { m: '1' }])
})
