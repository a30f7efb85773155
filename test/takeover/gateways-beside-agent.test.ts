/**
 * Every kind of proxy beside a Hanse client agent, started with the commands that users run.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { test } from 'node:test'
import { connect } from 'node:tls'
import { AgentMesh } from '../support/agent-mesh.ts'
import { eventually } from '../support/eventually.ts'

const LOOPBACK = '127.0.0.1'
const READS = 'service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }'
const writes = (name: string) => `service "${name}" { policy = "write" }`

test('proxies and gateways beside a client agent', { timeout: 300_000 }, async (t) => {
  const mesh = await AgentMesh.start(t, 1)
  const agent = await mesh.startAgent('machine')
  const write = (entry: object) => agent.api('PUT', 'config', entry)
  const responds = (text: string) => mesh.application(createServer((_, response) => response.end(text)))
  const reaches = (address: string, text: string) =>
    eventually(`${address} leads to ${text}`, async () => {
      assert.equal(await (await fetch(`http://${address}/`, { headers: { connection: 'close' } })).text(), text)
    })
  const gateway = async (kind: string, rules = '', ...words: readonly string[]) => {
    const port = mesh.freePort()
    const address = `${agent.address}:${port}`
    const token = await mesh.token(`${READS} ${writes(`${kind}-gateway`)} ${rules}`)
    await mesh.connectEnvoy(agent, token, '-gateway', kind, '-register', '-address', address, ...words)
    return port
  }
  const Config = { protocol: 'http', envoy_stats_flush_interval: '0.5s' }
  await write({ Kind: 'proxy-defaults', Name: 'global', Config })
  for (const name of ['api', 'legacy']) await mesh.intention('*', name, 'allow')

  await t.test('a sidecar gets central defaults, and exposes its checks', async () => {
    const { port } = await responds('api')
    await write({ Kind: 'service-defaults', Name: 'api', Protocol: 'http', Expose: { Checks: true } })
    const Check = { CheckID: 'alive', HTTP: `http://${LOOPBACK}:${port}/health`, Interval: '1s' }
    const Config = { envoy_short_stats: false }
    const SidecarService = { Port: mesh.freePort(), Address: agent.address, Proxy: { Config } }
    await mesh.register(agent, { Name: 'api', Port: port, Check, Connect: { SidecarService } })
    const admin = await mesh.connectEnvoy(agent, await mesh.identity('api'), '-sidecar-for', 'api')
    await eventually('the check passes through Envoy', async () => {
      const { body } = await admin.request('GET', '/stats?filter=^listener.*_215[0-9][0-9].*downstream_rq_2xx')
      assert.match(String(body), /: [1-9]/)
    })
  })

  await t.test('an ingress gateway reaches it, and reports its traffic', async () => {
    const Port = mesh.freePort()
    const address = `${agent.address}:${Port}`
    const Listeners = [{ Port, Protocol: 'http', Services: [{ Name: 'api', Hosts: [address] }] }]
    await write({ Kind: 'ingress-gateway', Name: 'ingress-gateway', Listeners })
    await gateway('ingress')
    await eventually('the servers know the traffic', async () => {
      await reaches(address, 'api')
      assert.match((await agent.request('GET', 'internal/traffic')).text, /"Source":"ingress-gateway"/)
    })
  })

  await t.test('an API gateway reaches it', async () => {
    const Port = mesh.freePort()
    await write({ Kind: 'api-gateway', Name: 'api-gateway', Listeners: [{ Name: 'http', Port, Protocol: 'http' }] })
    const Parents = [{ Kind: 'api-gateway', Name: 'api-gateway' }]
    await write({ Kind: 'http-route', Name: 'all', Parents, Rules: [{ Services: [{ Name: 'api' }] }] })
    await gateway('api')
    await reaches(`${agent.address}:${Port}`, 'api')
  })

  await t.test('a built-in sidecar reaches an external service through a terminating gateway', async () => {
    const Service = { Service: 'legacy', Port: (await responds('legacy')).port }
    await agent.api('PUT', 'catalog/register', { Node: 'external', Address: LOOPBACK, Service })
    await write({ Kind: 'terminating-gateway', Name: 'terminating-gateway', Services: [{ Name: 'legacy' }] })
    await gateway('terminating', writes('legacy'))
    const LocalBindPort = mesh.freePort()
    const SidecarService = {
      Port: mesh.freePort(),
      Proxy: { Upstreams: [{ DestinationName: 'legacy', LocalBindPort }] },
    }
    await mesh.register(agent, { Name: 'web', Port: 1, Connect: { SidecarService } })
    const sidecar = mesh.connect(agent, await mesh.identity('web'), 'proxy', '-sidecar-for', 'web')
    await reaches(`${LOOPBACK}:${LocalBindPort}`, 'legacy')
    const { output } = await mesh.dc.programs.hanse(['troubleshoot', 'call', 'web', 'legacy'], agent.env)
    assert.match(output, /✓ the sidecar of web has its configuration/)
    await sidecar.stop()
    assert.match((await mesh.first.request('GET', 'health/node/machine')).text, /The sidecar is stopping/)
  })

  await t.test('mesh gateways of both data planes lead to services and to the servers', async () => {
    const envoy = await gateway('mesh', '', '-expose-servers')
    const builtIn = mesh.freePort()
    const flags = `-gateway mesh -register -proxy-id built-in -expose-servers -address ${agent.address}:${builtIn}`
    mesh.connect(agent, await mesh.token(`${READS} ${writes('mesh-gateway')}`), 'proxy', ...flags.split(' '))
    const { TrustDomain } = await agent.api<{ TrustDomain: string }>('GET', 'connect/ca/roots')
    const names = [
      [`api.default.dc1.internal.${TrustDomain}`, /svc\/api/],
      ['hanse-1.server.dc1.consul', /server\.dc1\.consul/],
    ] as const
    for (const port of [envoy, builtIn]) {
      for (const [servername, identity] of names) {
        await eventually(`port ${port} leads to ${servername}`, async () => {
          const socket = connect({ host: agent.address, port, servername, rejectUnauthorized: false })
          await once(socket, 'secureConnect')
          const { subjectaltname = '' } = socket.getPeerCertificate()
          socket.on('error', () => {}).destroy()
          assert.match(subjectaltname, identity)
        })
      }
    }
    await eventually('both pass their checks', async () => {
      assert.equal((await mesh.first.api<unknown[]>('GET', 'health/service/mesh-gateway?passing')).length, 2)
    })
  })
})
