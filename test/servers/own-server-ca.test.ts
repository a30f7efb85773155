/**
 * The operator's own CA for server certificates (docs/reference/own-pki.md), with an invited datacenter of several servers
 * that gets its invitation late, and renews its certificate.
 */
import assert from 'node:assert/strict'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { findActiveFederationMember } from '#ca'
import { createCertificateAuthority, parseHcl } from '#codec'
import type { FederationStatus } from '#federation'
import { intermediateOf, mountPair } from '../support/company-pki.ts'
import { newCa, newGossipKey } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { callContinuously, invite } from '../support/invited.ts'
import { Page } from '../support/pages.ts'
import { HANSE } from '../support/programs.ts'
import { accepts, serverCertificate } from '../support/server-probe.ts'
import { type TestServer, testServers } from '../support/servers.ts'

test("an invited datacenter follows the company's intermediate", async (t) => {
  const bed = new TestBed()
  t.after(() => bed.stop())
  const root = bed.ca
  const first = intermediateOf(root, 'first')
  const mounted = join(bed.root, 'server-ca')
  mountPair(mounted, first)
  const documented = new Page('docs/reference/own-pki.md').text('server-ca.hcl')
  const settings = parseHcl(documented.replaceAll('/etc/hanse', bed.root), { file: 'own-pki.md' })
  const dc1 = await bed.make({ name: 'dc1', settings: { ...settings } })
  dc1.startServer()
  await dc1.ready()
  dc1.startGateway(await bed.address())

  const directory = join(bed.root, 'dc2')
  const [ca_file, cert_file, key_file, invitation_file] = ['ca', 'cert', 'key', 'invitation'].map((name) =>
    join(directory, name),
  ) as [string, string, string, string]
  const localCa = newCa()
  const local = serverCertificate(localCa, 'dc2')
  mkdirSync(directory)
  writeFileSync(ca_file, localCa.certPem)
  writeFileSync(cert_file, local.certPem)
  writeFileSync(key_file, local.keyPem)
  const dc2 = await testServers(t, {
    datacenter: 'dc2',
    encrypt: newGossipKey(),
    connect: { enabled: true, enable_mesh_gateway_wan_federation: true },
    federation: { invitation_file },
    gossip_wan: {},
    gossip_lan: {},
    tls: { internal_rpc: { ca_file, cert_file, key_file, verify_incoming: true, verify_server_hostname: true } },
  })
  const [leader, follower] = [await dc2.start('a'), await dc2.start('b')]
  const portOf = ({ agent }: TestServer) => agent.core.serverPort.address.port
  const problemsOf = async ({ client }: TestServer) =>
    ((await client.json('GET', '/v1/internal/federation-status')) as FederationStatus).Problems
  const write = ({ client }: TestServer) => client.json('PUT', '/v1/kv/key', { body: 'value', query: { dc: 'dc1' } })
  const record = () => leader.agent.core.state.read((tx) => tx.federationTrust()).value
  const trusted = () => record()?.ServerCAs?.map(({ CertPEM }) => CertPEM)

  await t.test('a bad invitation file is a problem on every server, and a later file is picked up', async () => {
    const invitation = await invite(dc1, 'dc2')
    writeFileSync(invitation_file, invitation.slice(0, 200))
    await eventually('the follower reports the file', async () =>
      (await problemsOf(follower)).some(({ Message }) => /truncated or altered/.test(Message)),
    )
    assert.match(leader.log.join('\n'), /WARN.*truncated or altered/)
    assert.doesNotMatch(leader.log.join('\n'), /ERROR.*pending-invitation/)
    assert.equal(await accepts(portOf(leader), serverCertificate(localCa, 'dc1')), false)
    writeFileSync(invitation_file, invitation)
    await eventually('both servers reach the primary', () => Promise.all([write(leader), write(follower)]))
    await eventually(
      'the problem is gone',
      async () => !(await problemsOf(follower)).some(({ Code }) => /INVIT/.test(Code)),
    )
    const at = await bed.address()
    const flags = ['-address', at, '-wan-address', at, '-http-addr', leader.agent.ports.http[0] ?? '']
    bed.programs.start('gateway', [
      HANSE,
      'connect',
      'proxy',
      '-gateway=mesh',
      '-register',
      '-expose-servers',
      ...flags,
    ])
    await eventually('dc1 reads dc2', () => dc1.reads('dc2'))
  })

  await t.test("the intermediate is trusted, and the company's root is not", async () => {
    await eventually('only the intermediate is left', () => assert.deepEqual(trusted(), [first.certPem]))
    for (const port of [dc1.ports.server, portOf(follower)]) {
      assert.equal(await accepts(port, serverCertificate(first, 'dc9')), true)
      assert.equal(await accepts(port, serverCertificate(root, 'dc9')), false)
      assert.equal(await accepts(port, serverCertificate(intermediateOf(root, 'sibling'), 'dc9')), false)
    }
  })

  await t.test('unusable files change nothing, and new files replace the CA without a failed call', async () => {
    const stop = callContinuously([() => write(follower), () => dc1.put('key', 'value', { dc: 'dc2' })])
    const second = intermediateOf(root, 'second')
    mountPair(mounted, { ...second, keyPem: first.keyPem })
    await eventually('the primary reports the files', async () =>
      (await dc1.problems()).some(({ Code }) => Code === 'SERVER_CA_UNUSABLE'),
    )
    assert.deepEqual(trusted(), [first.certPem])
    const hashes = () => findActiveFederationMember(record(), 'dc2')?.CredentialHashes ?? []
    const before = hashes()
    mountPair(mounted, second)
    await eventually('only the new CA is left', () => assert.deepEqual(trusted(), [second.certPem]))
    assert.deepEqual(hashes(), before)
    assert.equal(await accepts(portOf(follower), serverCertificate(first, 'dc9')), false)
    assert.deepEqual(await stop(), [])
  })

  await t.test('a new server needs no invitation, even after the gossip key has changed', async () => {
    rmSync(invitation_file)
    const { wan } = leader.agent.core.gossip
    const Key = newGossipKey()
    await dc1.client.expect('POST', '/v1/operator/keyring', { body: { Key } })
    await eventually('the key is installed', async () => (await wan?.localKeys())?.includes(Key))
    const added = await dc2.start('c')
    await eventually('the new server reaches the primary', () => write(added))
    assert.deepEqual(await added.agent.core.gossip.wan?.localKeys(), [bed.gossipKey, Key])
  })

  await t.test("a CA must permit every member's names, and a datacenter that it forbids is not invited", async () => {
    const permitting = (...additionalNameConstraints: string[]) =>
      createCertificateAuthority({ nameConstraint: true, domain: 'dc1.consul', additionalNameConstraints })
    const before = trusted()
    mountPair(mounted, permitting())
    await eventually('the primary names the constraint', async () =>
      (await dc1.problems()).some(({ Message }) => Message.includes('do not permit "server.dc2.consul"')),
    )
    assert.deepEqual(trusted(), before)
    const both = permitting('dc2.consul')
    mountPair(mounted, both)
    await eventually('only the new CA is left', () => assert.deepEqual(trusted(), [both.certPem]))
    await assert.rejects(invite(dc1, 'dc3'), /do not permit .{1,2}server.dc3.consul/)
  })
})
