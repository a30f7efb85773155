/**
 * A hub and an outbound-only member that an earlier release has federated are connected after an upgrade. In a rolling upgrade
 * and a rollback, each release is at each end of the tunnel, and its gateway runs with the other's server.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { findFreePorts } from '#local'
import { type Datacenter, readEachOther } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { GLOBAL_MANAGEMENT, invite, joined, localManagementToken, makeInvited, memberOf } from '../support/invited.ts'
import { aclSettings } from '../support/peered-meshes.ts'
import { HANSE } from '../support/programs.ts'
import { commandEnv, connectEnvoy, portsWithXds } from '../support/tunnel-gateways.ts'
import { installationsOf } from './installations.ts'
import { releasedProgram, SINCE_0_4 } from './released.ts'

const PATIENT = { timeoutMs: 120_000, pollMs: 200 }
const GATEWAY = ['-gateway=mesh', '-register', '-expose-servers', '-drain-timeout=0s']

/** Starts the server from a `hanse` command, in place of the running one. */
async function runServer(datacenter: Datacenter, program: string): Promise<void> {
  await datacenter.server?.stop()
  datacenter.startServer(program)
  await datacenter.ready()
  await eventually('ACLs are ready', () => datacenter.client.expect('GET', '/v1/acl/token/self'))
}

/** Returns a function that starts the mesh gateway from a `hanse` command, in place of the running one. */
async function gatewayRunner(bed: TestBed, datacenter: Datacenter, token: string, role: string) {
  const flags = [...GATEWAY, role, '-address', await bed.address()]
  const env = commandEnv(datacenter, token)
  return async (program: string) => {
    await datacenter.gateway?.stop()
    datacenter.gateway = (await connectEnvoy(bed, `gateway of ${datacenter.name}`, env, flags, program)).program
  }
}

/** Starts the service `app` and its sidecar. @returns a function that calls `app` in the other datacenter */
async function serve(context: TestContext, datacenter: Datacenter, other: Datacenter) {
  const application = createServer((_, response) => response.end(datacenter.name)).listen(0, '127.0.0.1')
  context.after(() => application.close())
  await once(application, 'listening')
  const [Port, LocalBindPort] = await findFreePorts(2)
  const Upstreams = [{ DestinationName: 'app', Datacenter: other.name, LocalBindPort, MeshGateway: { Mode: 'local' } }]
  const SidecarService = { Port, Checks: [{ Name: 'alive', TTL: '1h', Status: 'passing' }], Proxy: { Upstreams } }
  const body = { Name: 'app', Port: (application.address() as AddressInfo).port, Connect: { SidecarService } }
  await datacenter.client.expect('PUT', '/v1/agent/service/register', { body })
  datacenter.startSidecar('app')
  return async () => {
    const options = { headers: { connection: 'close' }, signal: AbortSignal.timeout(15_000) }
    assert.equal(await (await fetch(`http://127.0.0.1:${LocalBindPort}`, options)).text(), other.name)
  }
}

/** Lets a member's local tokens discover the primary's services, as the chart does. */
async function allowDiscovery({ client }: Datacenter): Promise<void> {
  const policy = { Name: 'read', Rules: 'node_prefix "" { policy = "read" } service_prefix "" { policy = "read" }' }
  await client.expect('PUT', '/v1/acl/policy', { body: policy })
  const body = { Policies: [{ Name: policy.Name }] }
  await client.expect('PUT', '/v1/acl/token/00000000-0000-0000-0000-000000000002', { body })
}

async function makeMember(bed: TestBed, hub: Datacenter, proxyProgram: string): Promise<Datacenter> {
  const invitation = await invite(hub, 'dc2', { OutboundOnly: true })
  const federation = { invitation_file: join(bed.root, 'invitation'), outbound_only: true }
  writeFileSync(federation.invitation_file, invitation, { mode: 0o600 })
  const options = { name: 'dc2', ports: await portsWithXds(), proxyProgram, settings: { federation } }
  return (await makeInvited(bed, invitation, options)).datacenter
}

for (const installation of installationsOf(SINCE_0_4)) {
  const { release, name, isRolling } = installation
  test(`an outbound-only member of ${name} is reachable after an upgrade${isRolling ? ' and a rollback, and at each step' : ''}`, async (context) => {
    const [earlier, token] = [releasedProgram(release), GLOBAL_MANAGEMENT]
    const bed = new TestBed({ defaults: installation.defaults })
    context.after(() => bed.stop())
    const settings = { acl: aclSettings(token) }
    const hub = await bed.make({ name: 'dc1', token, ports: await portsWithXds(), proxyProgram: earlier, settings })
    const runHubGateway = await gatewayRunner(bed, hub, token, '-accept-tunnels')
    await runServer(hub, earlier)
    await allowDiscovery(hub)
    await runHubGateway(earlier)

    const member = await makeMember(bed, hub, earlier)
    const runMemberGateway = await gatewayRunner(bed, member, localManagementToken(member.name), '-outbound-only')
    await runServer(member, earlier)
    await joined(member, hub)
    await runMemberGateway(earlier)
    const [callMember, callHub] = [await serve(context, hub, member), await serve(context, member, hub)]
    const { ID } = await memberOf(hub, member.name)

    const intend = (Action: string, Description: string) => {
      const body = { Kind: 'service-intentions', Name: 'app', Sources: [{ Name: 'app', Action, Description }] }
      return hub.client.expect('PUT', '/v1/config', { body })
    }
    const works = async (when: string) => {
      await intend('allow', when)
      const isReplicated = async () =>
        (await member.client.expect('GET', '/v1/config/service-intentions/app?dc=dc2')).body.includes(when)
      await eventually(`the member replicates ${when}`, isReplicated, PATIENT)
      await eventually(`the hub calls the member ${when}`, callMember, PATIENT)
      await eventually(`the member calls the hub ${when}`, callHub, PATIENT)
      await readEachOther([hub, member], PATIENT)
      const hasTunnel = async () =>
        assert.partialDeepStrictEqual(await hub.statusOf(member.name), { State: 'ok', Tunnel: { Role: 'outbound' } })
      await eventually(`the status shows the tunnel ${when}`, hasTunnel, PATIENT)
      assert.equal((await memberOf(hub, member.name)).ID, ID)
    }
    await works('before the upgrade')

    if (isRolling) {
      await runServer(hub, HANSE)
      await works("after the upgrade of the hub's server")
      await runHubGateway(HANSE)
      await works("after the upgrade of the hub's gateway")
      await runServer(member, HANSE)
      await works("after the upgrade of the member's server")
      await runMemberGateway(HANSE)
      await works("after the upgrade of the member's gateway")
      await runServer(hub, earlier)
      await works("after the rollback of the hub's server")
      await runHubGateway(earlier)
      await works("after the rollback of the hub's gateway")
    } else {
      await member.server?.stop()
      for (const each of [hub, member]) await runServer(each, HANSE)
      await runHubGateway(HANSE)
      await runMemberGateway(HANSE)
      await works('after the upgrade')
    }

    await intend('deny', '')
    await eventually('the member enforces a new deny', () => assert.rejects(callMember), PATIENT)
  })
}
