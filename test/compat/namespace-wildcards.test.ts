/**
 * Namespace wildcards in intentions, enforced by the newest and the oldest Envoy, the built-in sidecar and a
 * terminating gateway.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { after, before, test } from 'node:test'
import { connect } from 'node:tls'
import { eventually } from '../support/eventually.ts'
import { LOOPBACK, ParityWorld, responds, send, serverName, tlsOptions } from './parity-world.ts'

const world = new ParityWorld()
before(() => world.start('deny'))
after(() => world.stop())

const allow = (Name: string) => ({ Name, Action: 'allow' })
const deny = (Name: string) => ({ Name, Action: 'deny' })
const intend = (Name: string, ...Sources: readonly object[]) =>
  world.write({ Kind: 'service-intentions', Name, Sources })
const store = () => ({ ...world.gateway, name: 'TCP at the gateway', servername: serverName('store') })

test('at L7, a service outranks its namespace, which outranks *, and the destination outranks the source', async () => {
  await intend('*', allow('test_job'), allow('other_*'))
  await intend('default_*', deny('test_*'), allow('test_web'), allow('default_*'), deny('job'))
  const Permissions = [{ Action: 'allow', HTTP: { PathExact: '/' } }]
  await world.intend([{ Name: 'prod_*', Permissions }, deny('prod_job')])
  const expected = {
    ...{ prod_web: 200, PROD_web: 200, prod_job: 403, prods_web: 403, test_web: 200, test_job: 403, other_web: 200 },
    ...{ test_: 403, other_: 200 },
    ...{ web: 200, job: 403, prod: 200, 'a.b_web': 200, [`${'a'.repeat(63)}_b`]: 403, [`${'a'.repeat(64)}_b`]: 200 },
  }
  for (const to of world.inbound) {
    for (const [name, status] of Object.entries(expected)) {
      const response = await send(to, { path: '/' }, world.leaf(name))
      // The built-in sidecar closes the connection of a service that may send no request.
      assert.equal(response.status || 403, status, `${name} at ${to.name}`)
    }
    assert.equal((await send(to, { path: '/admin' }, world.leaf('prod_web'))).status, 403, to.name)
  }
  const { client } = world.datacenter
  for (const name of ['*', 'default_*']) await client.expect('DELETE', `/v1/config/service-intentions/${name}`)
})

test('at L4, the same order applies, and a new deny for a namespace closes its open connections', async () => {
  await world.write({ Kind: 'service-intentions', Name: 'api', Sources: [allow('api')] })
  await world.write({ Kind: 'service-defaults', Name: 'api', Protocol: 'tcp' })
  // Many namespaces, so that Envoy must accept a long regex.
  const many = Array.from({ length: 100 }, (_, at) => deny(`team-${at}-of-the-company_*`))
  const Sources = [allow('*'), deny('default_*'), allow('web'), deny('prod_job'), deny('test_*'), allow('test_web')]
  // Enough denied services that the handshake needs several regexes.
  const denied = Array.from({ length: 600 }, (_, at) => `prod_${at}-denied-service-name`)
  many.push(...denied.map(deny))
  await intend('default_*', ...Sources, ...many)
  const listeners = [...world.sidecars, store()]
  const expected = {
    prod_web: 200,
    prod_job: 0,
    test_web: 200,
    test_job: 0,
    web: 200,
    job: 0,
    'a.b_web': 0,
    [denied[0]!]: 0,
    [denied[599]!]: 0,
    [`${denied[599]}0`]: 200,
  }
  for (const to of listeners) {
    await responds(to, { path: '/' }, world.leaf('prod_web'), 200)
    for (const [name, status] of Object.entries(expected)) await responds(to, { path: '/' }, world.leaf(name), status)
  }
  const sockets = await Promise.all(
    listeners.map(async (to) => {
      const socket = connect({ host: LOOPBACK, port: to.port, ...tlsOptions(to, world.leaf('prod_web')) })
      socket.on('error', () => {}).write('GET / HTTP/1.1\r\nHost: api\r\n\r\n')
      await once(socket, 'data')
      return socket
    }),
  )
  assert.ok(sockets.every(({ closed }) => !closed))
  await intend('default_*', ...Sources, ...many, deny('prod_*'))
  await eventually('the connections are closed', async () => assert.ok(sockets.every(({ closed }) => closed)))
  for (const to of listeners) {
    await responds(to, { path: '/' }, world.leaf('prod_web'), 0)
    await responds(to, { path: '/' }, world.leaf('other_web'), 200)
  }
})
