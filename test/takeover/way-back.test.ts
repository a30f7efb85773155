/**
 * Takes over the primary of a federation without disturbing a sidecar, and follows the manual back to Consul.
 */
import assert from 'node:assert/strict'
import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { ConsulDatacenter, type DatacenterNode, type Product } from '../support/consul.ts'
import { eventually } from '../support/eventually.ts'
import { Page } from '../support/pages.ts'
import { runCommand, takeOver } from './commands.ts'
import { addIntention } from './workload.ts'

const SLOW = { timeoutMs: 180_000 }

/** Starts an agent whose configuration has a sidecar. Its check connects to a port that is always open. */
async function startAgent(datacenter: ConsulDatacenter): Promise<DatacenterNode> {
  const { token } = datacenter
  const agent = datacenter.addAgent(`agent-${datacenter.name}`, { enable_central_service_config: true })
  const sidecar_service = { token, check: { tcp: agent.httpAddress, interval: '2s' } }
  agent.settings = { ...agent.settings, service: { name: 'api', port: 1, token, connect: { sidecar_service } } }
  await agent.start('consul').serves()
  return agent
}

async function sidecarCheck(agent: DatacenterNode) {
  const [check] = await agent.api<{ Status: string; ModifyIndex: number }[]>('GET', 'health/checks/api-sidecar-proxy')
  assert.equal(check?.Status, 'passing')
  return check.ModifyIndex
}

/** Consul saves a proxy's defaults whenever it registers the proxy again. Unlike 1.17, 1.7 keeps its checks then. */
function registeredMs({ dataDir }: DatacenterNode): readonly number[] {
  const folder = join(dataDir, 'services', 'configs')
  return readdirSync(folder).map((name) => statSync(join(folder, name)).mtimeMs)
}

async function play(t: TestContext, product: Product): Promise<void> {
  const dc1 = await ConsulDatacenter.make(t)
  const [consul] = await dc1.startServers()
  const setTimeoutMs = (server: DatacenterNode, local_connect_timeout_ms: number) =>
    server.api('PUT', 'config', { Kind: 'proxy-defaults', Name: 'global', Config: { local_connect_timeout_ms } })
  await setTimeoutMs(consul, 2_000)
  await consul.api('PUT', 'config', { Kind: 'service-defaults', Name: 'api', Protocol: 'http' })
  const dc2 = await ConsulDatacenter.make(t, { name: 'dc2', primary: dc1 })
  let [secondary] = await dc2.startServers()
  const replicaIndexes = () =>
    Promise.all(
      ['proxy-defaults/global', 'service-defaults/api'].map(
        async (path) => (await secondary.api<{ ModifyIndex: number }>('GET', `config/${path}`)).ModifyIndex,
      ),
    )
  await eventually('dc2 has the defaults', replicaIndexes)
  const agents = await Promise.all([startAgent(dc1), startAgent(dc2)])
  const haveTimeout = (ms: number) =>
    eventually(
      'the sidecars have the defaults',
      async () => {
        for (const agent of agents)
          assert.match((await agent.request('GET', 'agent/service/api-sidecar-proxy')).text, new RegExp(`_ms": ?${ms}`))
      },
      SLOW,
    )
  await haveTimeout(2_000)
  const indexes = async () => ({
    checks: await Promise.all(agents.map(sidecarCheck)),
    registered: agents.map(registeredMs),
    replicas: await replicaIndexes(),
  })
  await eventually('the sidecars are healthy', indexes)
  const before = await indexes()

  if (product === 'hanse') secondary = (await takeOver(dc2, consul)).hanse
  const { hanse, output } = await takeOver(dc1, secondary)
  assert.doesNotMatch(output, /may be critical/)
  await hanse.api('PUT', 'config', { Kind: 'service-resolver', Name: 'marker' })
  await eventually('dc2 replicates again', () => secondary.api('GET', 'config/service-resolver/marker'), SLOW)
  assert.deepEqual(await indexes(), before)
  await setTimeoutMs(hanse, 3_000)
  await haveTimeout(3_000)
  await addIntention(hanse, 'lost', 'api', 'allow')
  const allowsLost = async () =>
    (await secondary.api<{ Allowed: boolean }>('GET', 'connect/intentions/check?source=lost&destination=api')).Allowed
  await eventually('dc2 has the intention', allowsLost, SLOW)

  await hanse.stop()
  await consul.start('consul').serves()
  await secondary.stop()
  secondary.start(product)
  const page = new Page('docs/reference/takeover.md')
  const [members = '', create = '', check = '', remove = ''] = page.commands('check-federation')
  await eventually(
    'the servers have found each other',
    async () => {
      assert.match(await runCommand(dc1, consul, members), new RegExp(`${secondary.name}\\.dc2 +\\S+ +alive`))
    },
    SLOW,
  )
  await runCommand(dc1, consul, create)
  await eventually('dc2 has the new intention', () => runCommand(dc1, consul, check), SLOW).catch((error) => {
    throw new Error(`${error.message}\n${secondary.program.output.slice(-3_000)}`)
  })
  await runCommand(dc1, consul, remove)
  assert.equal(await allowsLost(), false)
  const { SecretID } = await consul.api<{ SecretID: string }>('PUT', 'acl/token', {})
  await eventually('a new token works in dc2', () => secondary.api('GET', 'acl/token/self', undefined, SecretID), SLOW)
  if (product === 'consul') return

  await secondary.stop()
  for (const server of dc2.servers) server.start('consul')
  await runCommand(dc1, consul, create)
  await eventually('dc2 replicates after its own way back', () => runCommand(dc1, consul, check), SLOW)
}

test('a primary is taken over and goes back', { concurrency: true }, async (t) => {
  await Promise.all(
    (['consul', 'hanse'] as const).map((each) => t.test(`beside a ${each} secondary`, (t) => play(t, each))),
  )
})
