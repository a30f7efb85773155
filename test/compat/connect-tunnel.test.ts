/**
 * The lifecycle of a tunnel agent and its Envoy, with `connect tunnel` and with `connect envoy -accept-tunnels`.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { serviceHealthResource } from '#client'
import { findFreePorts } from '#local'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { HANSE } from '../support/programs.ts'
import { commandEnv, startEnvoyGateway, startPrimaryServer } from '../support/tunnel-gateways.ts'

const bed = new TestBed()
after(() => bed.stop())
const dc1 = await startPrimaryServer(bed)
const env = commandEnv(dc1)
const [address, admin, ready] = [await bed.address(), await bed.address(), await bed.address()]

const responds = (url: string, status: number) =>
  eventually(`${url} returns ${status}`, async () => assert.equal((await fetch(`http://${url}`)).status, status))
const passing = (count: number) =>
  eventually(`${count} gateways pass their checks`, async () => {
    const found = await dc1.client.get(serviceHealthResource('mesh-gateway'), { query: { passing: true } })
    assert.equal(found.length, count)
  })
const envoyIsGone = () =>
  eventually('Envoy has exited', () => assert.doesNotMatch(bed.programs.running().join(), /--config-path/))

async function startHub(...flags: string[]) {
  const gateway = await startEnvoyGateway(
    bed,
    env,
    '-accept-tunnels',
    '-address',
    address,
    '-admin-bind',
    admin,
    ...flags,
  )
  await responds(`${admin}/ready`, 200)
  await passing(1)
  return gateway
}

test('connect tunnel is ready once it has a config, and drains until Envoy has exited', async () => {
  const [port] = await findFreePorts(1)
  const flags = ['-address', address.replace(/.*(?=:)/, '[$&]'), `-port=${port}`, '-ready-bind', ready]
  const agent = bed.programs.start('agent', [HANSE, 'connect', 'tunnel', ...flags], { env })
  await responds(`${ready}/ready`, 503)
  const gateway = await startHub('-drain-timeout=0s')
  process.kill(agent.pid, 'SIGHUP')
  await responds(`${ready}/ready`, 200)
  process.kill(agent.pid, 'SIGTERM')
  await agent.says('stopping')
  await responds(`${ready}/metrics`, 200)
  assert.equal((await gateway.stop()).code, 0, gateway.output)
  assert.equal((await agent.ended).code, 0, agent.output)
  await envoyIsGone()
})

test('a stopping gateway is critical while Envoy still runs, and Envoy does not outlive a killed parent', async () => {
  const gateway = await startHub('-drain-timeout=1h', '-tunnel-ready-bind', ready)
  await responds(`${ready}/ready`, 200)
  process.kill(gateway.pid, 'SIGTERM')
  await passing(0)
  await responds(`${admin}/ready`, 200)
  await gateway.stop('SIGKILL')
  await envoyIsGone()
})

test('the gateway is healthy again after a restart, and ends with its Envoy', async () => {
  const gateway = await startHub()
  await fetch(`http://${admin}/quitquitquit`, { method: 'POST' }).catch(() => undefined)
  await gateway.ended
  assert.match(gateway.output, /Envoy has exited/)
  await envoyIsGone()
})
