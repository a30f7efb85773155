/**
 * `hanse connect status` and `-wait` with real Envoys, in a federation with ACLs and an invited datacenter.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { after, before, test } from 'node:test'
import { connect } from 'node:tls'
import { CONNECTED_PROXIES_RESOURCE } from '#client'
import { findFreePorts } from '#local'
import type { Datacenter } from '../support/datacenter.ts'
import { type Envoy, startEnvoy } from '../support/envoy.ts'
import { identityOf } from '../support/envoy-service.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { echoApplication, HeldConnection, worksOnce } from '../support/held-connection.ts'
import { localManagementToken, startInvited } from '../support/invited.ts'

const LOOPBACK = '127.0.0.1'
const ROOT = randomUUID()
const bed = new TestBed()
const application = echoApplication()
let dc1: Datacenter
let dc2: Datacenter
let api: Awaited<ReturnType<typeof startService>>
let db: typeof api

async function somePorts() {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0] = await findFreePorts(6)
  return { http, dns, server, serf_lan, serf_wan, grpc }
}

const hanse = (
  datacenter: Datacenter,
  command: string,
  token = datacenter === dc1 ? ROOT : localManagementToken('dc2'),
) =>
  bed.programs.hanse(command.split(' '), {
    CONSUL_HTTP_ADDR: `${LOOPBACK}:${datacenter.ports.http}`,
    CONSUL_HTTP_TOKEN: token,
  })

async function register(datacenter: Datacenter, Name: string): Promise<number> {
  const [port = 0] = await findFreePorts(1)
  const { port: Port } = application.address() as AddressInfo
  const Checks = [{ TCP: `${LOOPBACK}:${port}`, Interval: '1s' }]
  const body = { Name, Address: LOOPBACK, Port, Connect: { SidecarService: { Port: port, Checks } } }
  await datacenter.client.expect('PUT', '/v1/agent/service/register', { body })
  return port
}

async function startService(datacenter: Datacenter, ServiceName: string) {
  const port = await register(datacenter, ServiceName)
  const body = { Local: true, ServiceIdentities: [{ ServiceName }] }
  const token = (await datacenter.client.json('PUT', '/v1/acl/token', { body })) as Record<string, string>
  const options = { folder: bed.root, datacenter, id: `${ServiceName}-sidecar-proxy`, token: token['SecretID'] }
  return { port, token, envoy: await startEnvoy(bed.programs, options) }
}

async function stateOf(datacenter: Datacenter, id: string) {
  const { Proxies, Disconnected } = await datacenter.client.get(CONNECTED_PROXIES_RESOURCE)
  return [...(Proxies ?? []), ...(Disconnected ?? [])].find(({ ID }) => ID === id) ?? assert.fail(`${id} is not listed`)
}

const becomes = (datacenter: Datacenter, id: string, state: string) =>
  eventually(`${id} is ${state}`, async () => assert.equal((await stateOf(datacenter, id)).State, state))

const webCallsApi = async () =>
  worksOnce(new HeldConnection(connect({ host: LOOPBACK, port: api.port, ...(await identityOf(dc2, 'web')) }), 'tcp'))

async function whileFrozen({ program }: Envoy, work: () => Promise<void>): Promise<void> {
  process.kill(program.pid, 'SIGSTOP')
  await work().finally(() => process.kill(program.pid, 'SIGCONT'))
}

before(async () => {
  await once(application.listen(0, LOOPBACK), 'listening')
  const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: ROOT, agent: ROOT } }
  dc1 = await bed.make({ name: 'dc1', token: ROOT, ports: await somePorts(), settings: { acl } })
  dc1.startServer()
  await dc1.ready()
  dc1.startGateway(await bed.address())
  dc2 = await startInvited(bed, dc1, { name: 'dc2', ports: await somePorts() })
  await eventually('dc2 has a CA', () => identityOf(dc2, 'web'))
  ;[api, db] = await Promise.all([startService(dc2, 'api'), startService(dc1, 'db')])
})

after(async () => {
  application.close()
  await bed.stop()
})

test('connect status lists Envoys, built-in proxies, and a proxy that has never connected', async () => {
  await register(dc1, 'cache')
  await register(dc1, 'queue')
  dc1.startSidecar('queue')
  for (const id of ['db-sidecar-proxy', 'queue-sidecar-proxy', 'mesh-gateway']) await becomes(dc1, id, 'current')
  const { code, output } = await hanse(dc1, 'connect status')
  assert.match(
    output,
    /\ndb +db-sidecar-proxy +server-dc1 +envoy 1\.\d+\.\d+ +server-dc1 +\S+ +taken +current +20\S+ +20\S+\n/,
  )
  assert.match(output, /\nmesh-gateway +mesh-gateway +server-dc1 +built-in +server-dc1 +\S+ +taken +current /)
  assert.match(output, /\ncache +cache-sidecar-proxy +server-dc1 +- +- +- +- +disconnected \(starting\) /)
  assert.equal(code, 0, output)
})

test('when -wait returns, the change is in effect in the other datacenter', async () => {
  for (const action of ['allow', 'deny', 'allow']) {
    const { code, output } = await hanse(dc1, `intention create -${action} -replace -wait web api`)
    assert.match(output, /\nAcknowledged by all affected proxies: 0 proxies in dc1, 1 proxy in dc2\.\n$/)
    assert.deepEqual([code, await webCallsApi()], [0, action === 'allow'])
  }
  const builtIn = await hanse(dc1, 'intention create -deny -wait web queue')
  assert.match(builtIn.output, /: 1 proxy in dc1, 0 proxies in dc2\.\n$/)
})

test('-wait names a frozen Envoy, and only for a change that affects it', async () => {
  await whileFrozen(api.envoy, async () => {
    const { code, output } = await hanse(dc1, 'intention delete -wait -timeout 1s web api')
    assert.match(
      output,
      /\n {2}dc2: Proxy "api-sidecar-proxy" on node server-dc2 is behind since \S+: Envoy has not ack/,
    )
    assert.equal(code, 2)
    assert.equal((await hanse(dc1, 'intention create -deny -wait web db')).code, 0)
  })
  const { code, output } = await hanse(dc2, 'connect status -wait')
  assert.match(output, /: 3 proxies in dc1, 2 proxies in dc2\.\n$/)
  assert.deepEqual([code, await webCallsApi()], [0, false])
})

test('a token that cannot read a proxy does not get a confirmation without it', async () => {
  const policy = { Name: 'db-intentions', Rules: 'service "db" { policy = "read", intentions = "write" }' }
  await dc1.client.expect('PUT', '/v1/acl/policy', { body: policy })
  const body = { Policies: [{ Name: policy.Name }] }
  const { SecretID } = (await dc1.client.json('PUT', '/v1/acl/token', { body })) as { SecretID: string }
  await whileFrozen(db.envoy, async () => {
    const { code, output } = await hanse(dc1, 'intention create -wait -timeout 1s shop db', SecretID)
    assert.match(output, /dc1: 1 proxy not listed here, or hidden from this token, did not acknowledge/)
    assert.doesNotMatch(output, /db-sidecar-proxy/)
    assert.equal(code, 2)
  })
})

test('a proxy whose token is deleted is disconnected, with the reason', async () => {
  await dc1.client.expect('DELETE', `/v1/acl/token/${db.token['AccessorID']}`)
  await becomes(dc1, 'db-sidecar-proxy', 'disconnected')
  const { code, output } = await hanse(dc1, 'intention delete -wait -timeout 0s shop db')
  assert.match(output, /dc1: Proxy "db-sidecar-proxy" on node server-dc1 is (disconnected .*ACL not found|behind)/)
  assert.equal(code, 2)
})

test('-wait names a datacenter that does not respond', async () => {
  await dc2.server?.stop('SIGKILL')
  const { code, output } = await hanse(dc1, 'intention create -deny -wait -timeout 0s web api')
  assert.match(output, /\n {2}dc2: .*(unknown|did not respond).*\nAcknowledged by 0 proxies in dc1\.\n$/s)
  assert.equal(code, 2)
})
