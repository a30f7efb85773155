/**
 * Tests how the status, `troubleshoot call`, `traffic` and `intention suggest` show cluster peers, on a real server.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { test } from 'node:test'
import { CheckServiceNode, HealthCheck, ImportedService, Node, NodeService, Peering, PeeringStream } from '#codec'
import { eventually } from '../../../test/support/eventually.ts'
import { testServers } from '../../../test/support/servers.ts'
import { terminalOf } from './testing/mesh-fixture.ts'

const TOKEN = '6f1c2f0e-8a54-4f4b-9d55-0c1d2e3f4a5b'
const instances = (Status: string) => [CheckServiceNode.of({ Checks: [HealthCheck.of({ Status })] })]

test("peers appear in the diagnostics, and a peer's service is never taken for a local one", async (context) => {
  const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: TOKEN, agent: TOKEN } }
  const server = await (await testServers(context, { bootstrap_expect: 1, acl })).start('s1')
  const { state } = server.agent.core
  const run = terminalOf(server, TOKEN)
  const says = async (line: string, expected: RegExp) => {
    const { stdout, stderr } = await run(line)
    assert.match(stdout + stderr, expected)
  }
  const put = (path: string, body: object) => server.client.expect('PUT', `/v1/${path}`, { body, token: TOKEN })
  const Upstreams = ['db', 'down', 'hidden'].map((DestinationName, at) => ({
    DestinationName,
    DestinationPeer: 'east',
    LocalBindPort: 9_000 + at,
  }))
  const sidecar = { Checks: [{ TTL: '1h', Status: 'passing' }], Proxy: { Mode: 'transparent', Upstreams } }
  await eventually('the token works', () =>
    put('agent/service/register', { Name: 'web', Port: 80, Connect: { SidecarService: sidecar } }),
  )
  await put('agent/service/register', { Name: 'api', Port: 81, Connect: { Native: true } })
  assert.doesNotMatch((await run('federation status -format json')).stdout, /Peering/)
  await says('troubleshoot call web peer:east/db', /✗ dc1 has no peering "east"/)

  const heard = (agoMs: number) =>
    PeeringStream.of({ PeeringID: 'p', IsOpen: true, LastReceive: new Date(Date.now() - agoMs).toISOString() })
  const peering = Peering.of({ ID: 'p', Name: 'east', PeerTrustDomain: 'east.consul' })
  await state.write((tx) => {
    tx.putPeering(peering)
    tx.putPeeringStream(heard(0))
    for (const [Name, health] of Object.entries({ db: 'passing', down: 'critical' }))
      tx.putImportedService(
        ImportedService.of({ PeeringID: 'p', Name, Instances: instances(health), Gateways: instances('passing') }),
      )
  })
  await says('federation status', /\neast +active +2 +0 /)
  for (const name of ['db', 'peer:east/db', 'db.virtual.east.consul', 'db.virtual.default.east.consul'])
    await says(`troubleshoot call web ${name}`, /127.0.0.1:9000[\s\S]*\? the intentions of peer "east" cannot be seen/)
  await says('troubleshoot call web down', /✗ peer "east" announces 0 healthy of 1 instance/)
  await says('troubleshoot call web hidden', /✗ peer "east" does not export hidden/)
  const Failover = { '*': { Targets: [{ Peer: 'east', Service: 'db' }] } }
  await put('config', { Kind: 'service-resolver', Name: 'store', Failover })
  await says('troubleshoot call web store', /calls fail over to db in peer "east"/)
  await put('config', { Kind: 'service-resolver', Name: 'far', Redirect: { Peer: 'east', Service: 'db' } })
  await says('troubleshoot call web far', /✗ intentions do not allow web to call far, .* the redirect to the peer/)
  await run('intention create web far')
  await says('troubleshoot call web far', /^[^✗]*the intentions of peer "east" cannot be seen[^✗]*$/)

  const gateway = createServer().listen(0, '127.0.0.1')
  context.after(() => gateway.close())
  await once(gateway, 'listening')
  const { port } = gateway.address() as AddressInfo
  const Gateways = [
    CheckServiceNode.of({ Node: Node.of(), Service: NodeService.of({ Address: '127.0.0.1', Port: port }) }),
  ]
  await state.write((tx) => tx.putImportedService(ImportedService.of({ PeeringID: 'p', Name: 'cache', Gateways })))
  await eventually("the gateway of the peer's service has been probed", () =>
    says('federation status', new RegExp(`\neast +127.0.0.1:${port} +healthy +gateway`)),
  )
  await state.write((tx) => tx.deleteImportedService('p', 'cache'))

  const SpiffeIDs = ['spiffe://east.consul/ns/default/dc/dc1/svc/other']
  await state.write((tx) =>
    tx.putImportedService(
      ImportedService.of({ PeeringID: 'p', Name: 'db', SpiffeIDs, Gateways: instances('passing') }),
    ),
  )
  await says('troubleshoot call web store', /calls fail over to db in peer "east"/)
  const warningsOf = async (entry: object) => JSON.stringify((await put('config', entry)).headers)
  const ignored = /mode \\?"local\\?".* does not apply to peer \\?"east[\s\S]*hanse\/relay=true/
  assert.match(await warningsOf({ Kind: 'proxy-defaults', Name: 'global', MeshGateway: { Mode: 'local' } }), ignored)
  for (const line of ['federation status', 'troubleshoot call web far', 'peering generate-token -name east'])
    await says(line, ignored)
  await says('troubleshoot call web far', /^[^✗]*peer "east" redirects db[^✗]*$/)
  await state.write((tx) => tx.putPeering({ ...peering, Meta: { 'hanse/relay': 'true' } }))
  await says('troubleshoot call web far', /✗ dc1 has no healthy mesh gateway/)
  assert.doesNotMatch((await run('federation status')).stdout, ignored)

  const exporting = (...names: string[]) =>
    warningsOf({
      Kind: 'exported-services',
      Name: 'default',
      Services: names.map((Name) => ({ Name, Consumers: [{ Peer: 'east' }] })),
    })
  await put('agent/service/register', { Kind: 'terminating-gateway', Name: 'exit', Port: 82 })
  await put('config', { Kind: 'terminating-gateway', Name: 'exit', Services: [{ Name: 'billing' }] })
  assert.match(await exporting('billing', 'consul'), /billing.*behind a terminating gateway.*consul.*never exported/)
  await says('federation status', /cannot call "billing": it is behind a terminating .*PEERING_EXPORT_UNCALLABLE/)
  await says('troubleshoot call peer:east/web billing', /✗ no peer can call billing: it is behind a terminating/)
  assert.match(await exporting('*'), /Peers cannot call .*api.*no instance has one/)
  await says('federation status', /Warnings:\n {2}Peer "east" cannot call "api": only a sidecar/)
  assert.doesNotMatch(await exporting('web'), /cannot call/)

  await says('troubleshoot call peer:east/web api', /api is not exported to peer "east"/)
  await put('config', {
    Kind: 'exported-services',
    Name: 'default',
    Services: [{ Name: 'api', Consumers: [{ Peer: 'east' }] }],
  })
  await says('federation status', /PEERING_GATEWAY_MISSING/)
  const allow = (...Sources: object[]) => put('config', { Kind: 'service-intentions', Name: 'api', Sources })
  await allow({ Name: '*', Action: 'allow' })
  await says('troubleshoot call peer:east/web api', /no healthy mesh gateway[\s\S]*✗ no intention with peer "east"/)
  await allow({ Name: 'web', Peer: 'east', Action: 'allow' })
  await says('troubleshoot call peer:east/web api', /✓ the intention from "web" of peer "east" to "api" allows it/)
  await run('intention block * api')
  await says('troubleshoot call peer:east/web api', /✗ a block denies/)

  await put('config', { Kind: 'service-intentions', Name: '*', Sources: [{ Name: '*', Action: 'allow' }] })
  const Samples = [
    { Peer: 'db', PeerDatacenter: 'peer:east', Requests: 5 },
    { Peer: 'web', PeerDatacenter: 'peer:east', Requests: 7 },
    { Peer: 'shop', PeerDatacenter: 'peer:east', Requests: 3, IsInbound: true },
  ]
  await put('internal/proxy-traffic/web-sidecar-proxy', { Samples })
  await eventually('the calls are shown', () =>
    says('traffic -edges', /shop +peer:east +web +dc1 .*100%[\s\S]*web +dc1 +db +peer:east/),
  )
  assert.doesNotMatch((await run('traffic -service web')).stdout, /peer:east/)
  await says('troubleshoot call peer:east/shop web', /3 calls arrived from shop of peer "east"/)
  const suggested = JSON.parse((await run('intention suggest -format json')).stdout)
  assert.deepEqual([suggested.Changes, suggested.Denied], [[], []])

  await state.write((tx) => tx.putPeeringStream({ ...heard(600_000), LastError: 'no\n\u001b[2Jproblems' }))
  await says('federation status', /is down: no \[2Jproblems/)
  await says('federation status', /east +failing +2 +1 +10[\s\S]*PEERING_FAILING/)
  await says('troubleshoot call web db', /! the stream of the peering "east" is down.* 6\d\d s ago/)
  await eventually('the gauge is 0', async () => {
    const { body } = await server.client.expect('GET', '/v1/agent/metrics', { token: TOKEN })
    assert.match(String(body), /peering.healthy","Value":0/)
  })
  await state.write((tx) => tx.putPeering({ ...peering, IsTerminated: true }))
  await says('federation status', /PEERING_TERMINATED/)

  const Check = { TTL: '1h', Status: 'passing' }
  await put('agent/service/register', { Kind: 'mesh-gateway', Name: 'gw', Address: '127.0.0.1', Port: 83, Check })
  const alone = /^Datacenter dc1 without a federation.*encrypted\n[\s\S]*standalone .* 1\/1 [\s\S]*:83 +healthy/
  await says('federation status', alone)
  // A CA in Vault does this too, also in a datacenter that runs alone.
  server.agent.core.federation.activate()
  await says('federation status', /Protections:/)
  await says('federation status', alone)

  await put('acl/policy', { Name: 'agent', Rules: 'agent_prefix "" { policy = "read" }' })
  const SecretID = TOKEN.replace('6', '7')
  await put('acl/token', { SecretID, Policies: [{ Name: 'agent' }] })
  const { stdout } = await terminalOf(server, SecretID)('federation status')
  assert.match(stdout, /the token lacks peering:read/)
  assert.doesNotMatch(stdout, /\beast/)
})
