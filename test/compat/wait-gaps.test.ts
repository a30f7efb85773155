/**
 * `-wait` confirms no deny while something serves without it, and confirms it once that has exited.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseHostPort } from '#base'
import { HttpClient } from '#client'
import { findFreePorts } from '#local'
import { runSidecar, terminalOf } from '../../src/cli/troubleshoot/testing/mesh-fixture.ts'
import { startEnvoy } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { testServers } from '../support/servers.ts'

const PORTS = { http: 0, dns: -1, serf_lan: 0, grpc: 0 }

test('-wait and the instances that a change does not reach', { concurrency: true }, async (context) => {
  const bed = new TestBed()
  context.after(() => bed.stop())
  const servers = await testServers(context, { bootstrap_expect: 1, ports: { ...PORTS, server: 0, serf_wan: -1 } })
  const server = await servers.start('s1')
  const run = terminalOf(await servers.start('s2'))
  const freePorts = [...(await findFreePorts(16))]

  function machineOf({ ports }: { readonly ports: Pick<typeof server.agent.ports, 'http' | 'grpc'> }) {
    const client = new HttpClient({ address: ports.http[0] ?? '' })
    context.after(() => client.close())
    const put = (path: string, body?: object) => client.expect('PUT', `/v1/agent/${path}`, { body })
    const register = (Name: string, ID: string) =>
      put('service/register', { Name, ID, Port: 80, Connect: { SidecarService: { Port: freePorts.pop() } } })
    const datacenter = { name: 'dc1', client, ports: { grpc: parseHostPort(ports.grpc[0] ?? '')?.port } }
    const envoy = async (name: string) => {
      await register(name, name)
      return (await startEnvoy(bed.programs, { folder: bed.root, datacenter, id: `${name}-sidecar-proxy` })).program
    }
    return { put, register, envoy }
  }
  const direct = machineOf(server.agent)
  const relayed = machineOf(await servers.startClientAgent('m1', { ports: PORTS }))

  const deny = (name: string) => `intention create -replace -deny -wait web ${name}`
  async function expect(status: number, line: string, pattern = /^$/) {
    const result = await run(line.replace('-wait', `-wait -timeout ${status === 0 ? 20 : 0}s`))
    assert.match(result.stderr, pattern)
    assert.equal(result.status, status)
  }
  const untilNamed = (name: string, pattern: RegExp) =>
    eventually(`${name} is named`, () => expect(2, deny(name), pattern))
  /** With a replica that acknowledges, the set of proxies is never empty. */
  async function addReplica(name: string) {
    await direct.register(name, `${name}-2`)
    runSidecar(context, server, `${name}-2-sidecar-proxy`)
    await expect(0, deny(name))
  }

  await Promise.all([
    context.test('a name without proxies confirms only an allow', async () => {
      await addReplica('shop_api')
      const hint = /No connected proxy serves "api" in dc1\. Did you mean "shop\/api"\?/
      await expect(0, 'intention create -wait web api', hint)
      await expect(2, 'intention delete -wait web api', hint)
      await expect(2, deny('api'), hint)
      await expect(0, 'intention delete -wait web api', hint)
      await expect(2, 'connect status -wait -service api', hint)
    }),
    context.test('an instance without a sidecar is named, unless its service is outside the mesh', async () => {
      await addReplica('bank_app')
      await direct.put('service/register', { Name: 'bank_db' })
      await untilNamed('bank_db', /Instance "bank_db" on node s1 has no sidecar/)
      await expect(0, deny('bank/*'))
      await direct.put('service/register', { Name: 'bank_app', ID: 'bare' })
      await untilNamed('bank/*', /Instance "bare"/)
      await expect(0, 'intention create -wait job bank/app', /^Note: dc1: Instance "bare"/)
    }),
    context.test('the instances of catalog sync or behind a terminating gateway need no sidecar', async () => {
      await addReplica('old_db')
      const register = (Service: object) =>
        server.client.expect('PUT', '/v1/catalog/register', {
          body: { Node: 'outside', Address: '127.0.0.1', Service },
        })
      await register({ Service: 'old_db', ID: 'synced', Meta: { 'external-source': 'kubernetes' } })
      await expect(0, deny('old/*'))
      await register({ Service: 'old_db', ID: 'legacy' })
      await untilNamed('old/*', /Instance "legacy"/)
      await register({ Service: 'egress', Kind: 'terminating-gateway', Port: 1 })
      const body = { Kind: 'terminating-gateway', Name: 'egress', Services: [{ Name: 'old_db' }] }
      await server.client.expect('PUT', '/v1/config', { body })
      await expect(2, deny('old/*'), /^(?!.*Instance).*Proxy "egress"/s)
    }),
    ...Object.entries({ direct, relayed }).map(([name, machine]) =>
      context.test(`a deregistered Envoy counts until it exits: ${name}`, async () => {
        const envoy = await machine.envoy(name)
        await addReplica(name)
        await machine.put(`service/deregister/${name}`)
        await untilNamed(name, /is deregistered, but may still serve/)
        await envoy.stop()
        await expect(0, deny(name))
      }),
    ),
    context.test('a deregistered built-in sidecar counts until it exits', async () => {
      await addReplica('queue')
      await direct.register('queue', 'queue')
      const path = '/v1/internal/proxy-snapshot/queue-sidecar-proxy'
      runSidecar(context, server, 'queue-sidecar-proxy')
      await eventually('both acknowledge', async () => assert.match((await run(deny('queue'))).stdout, /2 proxies/))
      await direct.put('service/deregister/queue')
      await untilNamed('queue', /is deregistered/)
      await server.client.expect('DELETE', path)
      await expect(0, deny('queue'))
    }),
    context.test(
      'in maintenance, an Envoy that outlives its agent counts, and one that has exited does not',
      async () => {
        const agent = await servers.startClientAgent('m2', { ports: PORTS })
        const machine = machineOf(agent)
        const [stopped] = await Promise.all([machine.envoy('stopped'), machine.envoy('orphan')])
        await Promise.all(['stopped', 'orphan'].map(addReplica))
        await machine.put('maintenance?enable=true')
        await stopped.stop()
        await expect(0, deny('stopped'))
        const witness = await direct.envoy('stopped')
        await agent.shutdown()
        // Once a later exit is confirmed, the end of the orphan's stream would have counted as an exit too.
        await witness.stop()
        await direct.put('service/deregister/stopped')
        await expect(0, deny('stopped'))
        await expect(2, deny('orphan'), /"orphan-sidecar-proxy" on node m2 .* was not seen to exit/)
      },
    ),
  ])
})
