/**
 * An outbound-only member, dc3, joins by invitation, and follows a promotion after the loss of its only hub and a planned one.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import type { Datacenter } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { GLOBAL_MANAGEMENT, invite, joined, localManagementToken, makeInvited } from '../support/invited.ts'
import { commandEnv, portsWithXds, startEnvoyGateway, startPrimaryServer } from '../support/tunnel-gateways.ts'

const PATIENT = { timeoutMs: 120_000, pollMs: 500 }
const QUICK_GOSSIP = { probe_interval: '1s', probe_timeout: '500ms', suspicion_mult: 2 }
const OUTBOUND = { OutboundOnly: true }

const reports = (datacenter: Datacenter, problem: RegExp) =>
  eventually(
    `${datacenter.name} reports ${problem}`,
    async () => assert.match(JSON.stringify(await datacenter.problems()), problem),
    PATIENT,
  )
const follows = (datacenter: Datacenter, primary: string) =>
  eventually(
    `${datacenter.name} follows ${primary}`,
    async () => assert.equal((await datacenter.status()).PrimaryDatacenter, primary),
    PATIENT,
  )

async function reachEachOther(...all: Datacenter[]): Promise<void> {
  for (const { name, client } of all) {
    for (const { name: dc } of all)
      await eventually(
        `${name} reaches ${dc}`,
        () => client.expect('GET', '/v1/status/leader', { query: { dc } }),
        PATIENT,
      )
  }
}

async function promote(at: Datacenter, body: object, expected: RegExp): Promise<void> {
  const client = at.as(GLOBAL_MANAGEMENT)
  const attempt = async () => {
    const response = await client.request('PUT', '/v1/federation/promote', { body, timeoutMs: PATIENT.timeoutMs })
    assert.match(String(response.body), expected)
  }
  await eventually(`the promotion returns ${expected}`, attempt, PATIENT).finally(() => client.close())
}

test('an outbound-only member and promotions', async (t) => {
  const bed = new TestBed()
  t.after(() => bed.stop())
  const dc1 = await startPrimaryServer(bed)
  const addresses = new Map<Datacenter, string>()
  const startGateway = async (at: Datacenter, ...flags: string[]) => {
    const address = addresses.get(at) ?? (await bed.address())
    addresses.set(at, address)
    const env = commandEnv(at, at === dc1 ? GLOBAL_MANAGEMENT : localManagementToken(at.name))
    at.gateway = await startEnvoyGateway(bed, env, '-address', address, ...flags)
  }
  const fileOf = (name: string) => join(bed.root, `${name}.invitation`)
  const startWithWrongInvitation = async (name: string, outbound_only: boolean) => {
    const invitation = await invite(dc1, name, { OutboundOnly: !outbound_only })
    writeFileSync(fileOf(name), invitation)
    const settings = { federation: { invitation_file: fileOf(name), outbound_only }, gossip_wan: QUICK_GOSSIP }
    const { datacenter } = await makeInvited(bed, invitation, { name, settings, ports: await portsWithXds() })
    datacenter.startServer()
    return datacenter
  }

  const early = dc1.client.expect('PUT', '/v1/federation/invitation', { body: { Datacenter: 'dc3', ...OUTBOUND } })
  await assert.rejects(early, /no healthy mesh gateway that accepts tunnels/)
  await startGateway(dc1, '-accept-tunnels')
  const [dc2, dc3] = [await startWithWrongInvitation('dc2', false), await startWithWrongInvitation('dc3', true)]

  await t.test('the invitation and the setting must agree', async () => {
    await reports(dc2, /was invited with -outbound-only, but has not set/)
    await reports(dc3, /but was invited without -outbound-only/)
    writeFileSync(fileOf('dc2'), await invite(dc1, 'dc2'))
    writeFileSync(fileOf('dc3'), await invite(dc1, 'dc3', OUTBOUND))
    for (const each of [dc2, dc3]) await joined(each, dc1)
  })

  await t.test('the member signs certificates before anybody can reach it, and needs an Envoy gateway', async () => {
    await eventually('dc3 signs', () => dc3.client.expect('GET', '/v1/agent/connect/ca/leaf/mesh-gateway'), PATIENT)
    const builtIn = dc3.startGateway(await bed.address())
    await builtIn.says('the built-in gateway has no tunnels')
    assert.equal((await builtIn.ended).code, 1)
    for (const each of [dc2, dc3]) await startGateway(each)
    await reachEachOther(dc1, dc2, dc3)
  })

  await t.test('neither the member nor a datacenter that accepts no tunnels can take over', async () => {
    await promote(dc1, { Candidate: 'dc3' }, /it is outbound-only/)
    await promote(dc3, { Candidate: 'dc3', PrimaryLost: true, Force: true }, /it is outbound-only/)
    await promote(dc1, { Candidate: 'dc2' }, /Cannot promote.*"dc3" need a primary/)
  })

  await t.test(
    'the member finds the successor of its lost hub, and is reachable once that accepts tunnels',
    async () => {
      await Promise.all([dc1.server?.stop('SIGKILL'), dc1.gateway?.stop('SIGKILL')])
      await eventually(
        'gossip has failed',
        async () => assert.equal((await dc3.wanMembers()).get('server-dc2.dc2'), 4),
        PATIENT,
      )
      await promote(dc2, { PrimaryLost: true, Force: true }, /"Warning":"outbound-only members/)
      await follows(dc3, 'dc2')
      await dc2.gateway?.stop()
      await startGateway(dc2, '-accept-tunnels')
      await reachEachOther(dc2, dc3)
      for (const each of [dc2, dc3]) {
        const hubs = async () => assert.match(JSON.stringify(await each.statusOf('dc3')), /"Hubs":\["dc2"\]/)
        await eventually('the lost primary is no hub', hubs, PATIENT)
      }
    },
  )

  await t.test('the member follows a planned promotion of another hub', async () => {
    dc1.startServer()
    await dc1.ready()
    await startGateway(dc1, '-accept-tunnels')
    await follows(dc1, 'dc2')
    await promote(dc2, { Candidate: 'dc1' }, /"Primary":"dc1"/)
    await follows(dc3, 'dc1')
    await dc2.gateway?.stop('SIGKILL')
    await reachEachOther(dc1, dc3)
  })
})
