/**
 * Tests `hanse troubleshoot call` for calls that leave the mesh, on a real server.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ResolvedHost } from '#codec'
import { DESTINATION_NAMESPACE_META_KEY } from '#mesh'
import { testServers } from '../../../test/support/servers.ts'
import { terminalOf } from './testing/mesh-fixture.ts'

test('the diagnosis names what a call to a Destination or an outside address lacks', async (context) => {
  const server = await (await testServers(context, { bootstrap_expect: 1 })).start('s1')
  const put = (path: string, body: object) => server.client.expect('PUT', `/v1/${path}`, { body })
  const register = (Service: object, more = {}) =>
    put('catalog/register', { Node: 'n1', Address: '10.0.0.1', Service, ...more })
  const declare = (address: string, more = {}) =>
    put('config', {
      Kind: 'service-defaults',
      Name: 'db',
      Protocol: 'tcp',
      Destination: { Addresses: [address], Port: 5432 },
      ...more,
    })
  const says = async (destination: string, wanted: RegExp) => {
    const { stdout, both } = await terminalOf(server)(`troubleshoot call web ${destination}`)
    assert.match(stdout, wanted, both)
    assert.doesNotMatch(stdout, /^web can call/)
  }
  await register({ Service: 'web', Port: 80 })
  await register({
    Kind: 'connect-proxy',
    Service: 'web-proxy',
    Port: 21_000,
    Proxy: { DestinationServiceName: 'web' },
  })
  await declare('db.example.com')
  await says('db', /✗ db is a Destination, which needs transparent proxy/)
  await put('config', { Kind: 'proxy-defaults', Name: 'global', Mode: 'transparent' })
  await says('db', /✓ .* routes port 5432 of db.example.com.*✗ no terminating gateway links db/s)
  await says('db -port 80', /✗ the Destination db has port 5432, not 80/)

  await put('config', { Kind: 'terminating-gateway', Name: 'out', Services: [{ Name: 'db' }] })
  const gateway = { Kind: 'terminating-gateway', Service: 'out', Port: 8443 }
  const withCheck = (Status: string) => ({ Check: { CheckID: 'up', Name: 'up', ServiceID: 'out', Status } })
  await register(gateway, withCheck('critical'))
  await says('db', /✗ the terminating gateway "out" has no healthy instance/)
  await register(gateway, withCheck('passing'))
  await says('db', /\? no server is known to configure the terminating gateway "out"/)
  const unresolved = ResolvedHost.of({ Host: 'db.example.com', Problem: 'ETIMEOUT' })
  await server.agent.core.state.write((tx) => tx.putResolvedHost(unresolved))
  await says('db.example.com:5432', /\? the servers cannot resolve "db.example.com" \(ETIMEOUT\)/)

  await declare('*.example.com')
  await says('a.b.example.com:5432', /whether web can call db.*\? .* needs TLS from the first byte/s)
  await says('example.com:5432', /\? no Destination that web may call has example.com:5432: the connection bypasses/)
  await put('config', { Kind: 'service-intentions', Name: 'db', Sources: [{ Name: 'web', Action: 'deny' }] })
  await says('a.example.com:5432', /^web cannot call db: the intention from "web" to "db" denies it/)
  await put('config', { Kind: 'mesh', TransparentProxy: { MeshDestinationsOnly: true } })
  await says('a.example.com:443', /^web cannot call .*MeshDestinationsOnly blocks connections that leave the mesh/)
  await says('10.0.0.9:443', /^cannot determine .* may belong to a service in the mesh/)

  await declare('*.example.com', { Meta: { [DESTINATION_NAMESPACE_META_KEY]: 'shop' } })
  await says('db', /✗ the Destination db applies only to the pods of namespace "shop"/)
})
