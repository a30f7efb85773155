/**
 * Runs the commands of docs/guides/federate-machines.md with three real datacenters and ACLs: dc3 joins by invitation,
 * dc2 is converted, and the server CA is rotated while calls go on.
 */
import assert from 'node:assert/strict'
import { existsSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { HttpClient } from '#client'
import { parseFederationSecret, parseInvitation, renderInvitation } from '#federation'
import { findFreePorts } from '#local'
import { newCa } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { callContinuously, invite, memberOf } from '../support/invited.ts'
import { Page } from '../support/pages.ts'
import { HANSE } from '../support/programs.ts'
import { accepts, pingAs, serverCertificate } from '../support/server-probe.ts'

const MANAGEMENT = '11111111-1111-4111-8111-111111111111'
const ACL = { enabled: true, default_policy: 'deny' }
const REPLICATION_RULES = `acl = "write"
operator = "write"
service_prefix "" { policy = "read", intentions = "read" }`

test('datacenters join by invitation', async (t) => {
  const bed = new TestBed()
  t.after(() => bed.stop())
  const page = new Page('docs/guides/federate-machines.md')
  const configDir = join(bed.root, 'etc')
  const start = (command: string, httpPort: number, token = MANAGEMENT) => {
    const line = `cd ${bed.root} && ${command.replaceAll('/etc/hanse', configDir).replace(/^hanse /, 'exec hanse ')}`
    const PATH = `${dirname(HANSE)}:${process.env['PATH']}`
    const env = { PATH, CONSUL_HTTP_ADDR: `127.0.0.1:${httpPort}`, CONSUL_HTTP_TOKEN: token }
    return bed.programs.start(command, ['sh', '-c', line], { env })
  }
  const run = async (command: string, httpPort: number, status = 0) => {
    const program = start(command, httpPort)
    assert.equal((await program.ended).code, status, program.output)
    return program.output
  }
  const refusal = async (client: HttpClient, path: string, body: object) => {
    const { status, body: text } = await client.request('PUT', `/v1/federation/${path}`, { body })
    assert.notEqual(status, 200)
    return text.toString()
  }

  const settings = { acl: { ...ACL, tokens: { initial_management: MANAGEMENT } } }
  const dc1 = await bed.make({ name: 'dc1', token: MANAGEMENT, settings })
  dc1.startServer()
  await dc1.ready()
  const gateway = await bed.address()
  dc1.startGateway(gateway)
  await dc1.client.json('PUT', '/v1/acl/policy', { body: { Name: 'replication', Rules: REPLICATION_RULES } })
  const { SecretID: replication } = (await dc1.client.json('PUT', '/v1/acl/token', {
    body: { Policies: [{ Name: 'replication' }] },
  })) as { SecretID: string }
  const acl = { ...ACL, enable_token_replication: true, tokens: { replication } }
  const dc2 = await bed.make({ name: 'dc2', token: MANAGEMENT, primaryGateways: [gateway], settings: { acl } })
  dc2.startServer()
  await dc2.ready()
  await eventually('dc2 knows the token', () => dc2.client.json('GET', '/v1/acl/token/self'))
  dc2.startGateway(await bed.address())
  await eventually('dc1 reads dc2', () => dc1.reads('dc2'))

  const [http = 0, server = 0, serf_lan = 0, serf_wan = 0] = await findFreePorts(4)
  const dc3 = new HttpClient({ address: `127.0.0.1:${http}`, token: MANAGEMENT })
  t.after(() => dc3.close())
  let startDc3 = () => start('false', http)
  let dc3Server = dc1.server

  await t.test('a new datacenter needs two commands', async () => {
    const [invitation, joining] = [page.example('invite'), page.example('join')]
    invitation.assertPrinted(await run(invitation.command, dc1.ports.http))
    joining.assertPrinted((await run(joining.command, http)).replaceAll(configDir, '/etc/hanse'))
    const own = { data_dir: join(bed.root, 'dc3'), bind_addr: '127.0.0.1', node_name: 'server-dc3' }
    assert.deepEqual(Object.keys(JSON.parse(page.text('server.json'))), ['data_dir', 'bind_addr'])
    const ports = { http, server, serf_lan, serf_wan, dns: -1, grpc_tls: -1 }
    writeFileSync(join(configDir, 'server.json'), JSON.stringify({ ...own, ports }))
    const agent = page.command('agent')
    startDc3 = () => start(agent, http)
    dc3Server = startDc3()
    await dc3Server.says('joined the federation by invitation')
    await start(page.command('gateway-token'), http, '').ended
    start(page.command('gateway').replace(/[\d.]+:8443/g, await bed.address()), http, '')
    await eventually('all read dc3', () => Promise.all([dc1.reads('dc3'), dc2.reads('dc3')]))
    const catalog = page.example('catalog')
    catalog.assertPrinted(await run(catalog.command, dc1.ports.http))
    assert.equal((await memberOf(dc1, 'dc3')).JoinedBy, 'invitation')
    const written = readFileSync(join(configDir, 'federation.json'), 'utf8')
    assert.equal(JSON.parse(written).acl.default_policy, 'deny')
    for (const secret of [bed.gossipKey, replication, MANAGEMENT]) assert.ok(!written.includes(secret))
    for (const name of ['federation.json', 'invitation', 'management.token', 'consul-agent-ca-key.pem']) {
      assert.equal(statSync(join(configDir, name)).mode & 0o777, 0o600, name)
    }
    const { secret } = parseInvitation(readFileSync(join(configDir, 'invitation'), 'utf8'), 'file')
    assert.ok(!`${dc1.server?.output}${dc3Server.output}`.includes(secret))
    assert.doesNotMatch(`${dc1.server?.output}${dc3Server.output}`, /GOSSIP_KEY_DIFFERS|\[ERROR\].*pending-invitation/)
    const { Certificates } = (await dc3.json('GET', '/v1/internal/federation-status')) as Awaited<
      ReturnType<typeof dc1.status>
    >
    const days = (Certificates.find(({ Kind }) => Kind === 'wan')?.RemainingSeconds ?? 0) / 86_400
    assert.equal(Math.round(days), 30)
  })

  await t.test("only the primary's certificate speaks for an invited datacenter", async () => {
    const [certPem = '', keyPem = ''] = ['consul-agent-ca.pem', 'consul-agent-ca-key.pem'].map((name) =>
      readFileSync(join(configDir, name), 'utf8'),
    )
    const { ID } = await memberOf(dc1, 'dc3')
    for (const port of [dc1.ports.server, server]) {
      assert.equal(await accepts(port, serverCertificate(bed.ca, 'dc2')), true)
      assert.equal(await accepts(port, serverCertificate({ certPem, keyPem }, 'dc2')), false)
      assert.equal(await accepts(port, serverCertificate(bed.ca, 'dc3')), false)
      assert.equal(await accepts(port, serverCertificate(bed.ca, 'dc3', [`hanse://member/${ID}`])), false)
    }
  })

  await t.test('bad input gets a clear error and changes nothing', async () => {
    const replaced = await invite(dc1, 'dc2')
    const fresh = parseInvitation(await invite(dc1, 'dc2'), 'test')
    const before = await memberOf(dc1, 'dc2')
    const used = readFileSync(join(bed.root, 'dc3.invitation'), 'utf8')
    const joinDc2 = (Invitation: string) => refusal(dc2.client, 'join', { Invitation })
    assert.match(await joinDc2(used), /is for datacenter "dc3", not for "dc2"/)
    assert.match(await joinDc2(renderInvitation({ ...parseInvitation(used, ''), datacenter: 'dc2' })), /is for .*"dc3"/)
    assert.match(await refusal(dc3, 'join', { Invitation: used }), /has already been used/)
    assert.match(await joinDc2(replaced), /been replaced by a newer one/)
    assert.match(await joinDc2(renderInvitation(fresh).slice(0, -20)), /truncated or altered/)
    assert.match(await joinDc2(renderInvitation({ ...fresh, secret: 'guess' })), /it is unknown/)
    assert.match(await joinDc2(renderInvitation({ ...fresh, caId: '0'.repeat(64) })), /CA pinned in the invitation/)
    assert.match(await joinDc2(renderInvitation({ ...fresh, acls: false })), /has ACLs enabled/)
    const expired = await invite(dc1, 'dc2', { TTL: '1ms' })
    assert.match(await joinDc2(expired), /expired at/)
    assert.match(await joinDc2(renderInvitation({ ...parseInvitation(expired, ''), expiresAtMs: 4e12 })), /expired at/)
    assert.deepEqual(
      { ...(await memberOf(dc1, 'dc2')), Report: {}, Issuers: [] },
      { ...before, Report: {}, Issuers: [] },
    )

    assert.match(await refusal(dc1.client, 'invitation', { Datacenter: 'dc1' }), /it is the primary/)
    assert.match(await refusal(dc1.client, 'invitation', { Datacenter: 'a.b' }), /the name must be 1 to 64 characters/)
    assert.match(await refusal(dc1.client, 'invitation', { Datacenter: 'dc4', TTL: '48h' }), /at most 24h/)
    assert.match(await refusal(dc3, 'invitation', { Datacenter: 'dc2' }), /Run the command in the primary/)
    assert.match(
      await refusal(dc3, 'grant', { Datacenter: 'dc3', ConfigWritePrefixes: [''] }),
      /Run the command in the primary/,
    )
    assert.match(await refusal(dc1.client, 'grant', { Datacenter: 'dc2' }), /did not join by invitation/)
    writeFileSync(join(bed.root, 'expired'), expired)
    assert.match(await run('hanse federation join -invitation-file expired -config-dir never', http, 1), /expired at/)
    assert.equal(existsSync(join(bed.root, 'never')), false)
  })

  await t.test('grant replaces, adds and removes prefixes, and names those that it revokes', async () => {
    const grant = (flags: string, status = 0) => run(`hanse federation grant -dc dc3 ${flags}`, dc1.ports.http, status)
    await grant('-config-write shop- -config-write billing-')
    assert.deepEqual((await memberOf(dc1, 'dc3')).ConfigWritePrefixes, ['billing-', 'shop-'])
    await grant('-add pay- -remove shop-')
    assert.deepEqual((await memberOf(dc1, 'dc3')).ConfigWritePrefixes, ['billing-', 'pay-'])
    assert.match(await grant('-remove pay-api', 1), /Cannot remove the prefix "pay-api"/)
    assert.match(
      await grant('-config-write shop- -config-write billing-'),
      /Revoked the grant for services that begin with "pay-", which/,
    )
  })

  await t.test('a rotation of the CA and a conversion fail no call, and close the old connections', async () => {
    const stop = callContinuously([
      () => dc1.put('key', 'value', { dc: 'dc2' }),
      () => dc2.put('key', 'value', { dc: 'dc3' }),
      () => dc3.json('PUT', '/v1/kv/key', { body: 'value', query: { dc: 'dc1' } }),
    ])
    const held = await pingAs(server, serverCertificate(bed.ca, 'dc2'))
    assert.ok(held)
    await run('hanse federation rotate -auto-approve server-ca', dc1.ports.http)
    await eventually('the old connection is closed', () => held.destroyed)
    assert.equal(await accepts(dc2.ports.server, serverCertificate(bed.ca, 'dc1')), false)

    await run('hanse federation secret -out secret.yaml', dc1.ports.http)
    const { caCert, caKey } = parseFederationSecret(readFileSync(join(bed.root, 'secret.yaml'), 'utf8'), 'file')
    const bySecret = serverCertificate({ certPem: caCert, keyPem: caKey }, 'dc2')
    assert.equal(await accepts(server, bySecret), true)
    assert.equal(await accepts(server, serverCertificate(newCa(), 'dc2')), false)
    const asReplicator = dc1.as(replication)
    t.after(() => asReplicator.close())
    assert.equal((await asReplicator.request('GET', '/v1/federation/server-ca')).status, 403)

    writeFileSync(join(bed.root, 'dc2.invitation'), await invite(dc1, 'dc2'))
    await run(new Page('docs/reference/federation-secret.md').command('convert-join'), dc2.ports.http)
    await eventually('the replication token is revoked', async () => {
      assert.equal((await asReplicator.request('GET', '/v1/acl/token/self')).status, 403)
    })
    assert.equal((await memberOf(dc1, 'dc2')).JoinedBy, 'invitation')
    await eventually('the old certificate is refused', async () => !(await accepts(server, bySecret)))
    assert.deepEqual(await stop(), [])
  })

  await t.test('a restart needs no invitation, and a new invitation replaces the membership', async () => {
    rmSync(join(configDir, 'invitation'))
    await dc3Server?.stop('SIGKILL')
    const restarted = startDc3()
    await eventually('dc3 reads dc1', () => dc3.json('GET', '/v1/kv/key', { query: { dc: 'dc1' } }))
    assert.doesNotMatch(restarted.output, /invitation_file|"encrypt" is ignored|GOSSIP_KEY/)
    const { ID } = await memberOf(dc1, 'dc3')
    writeFileSync(join(configDir, 'invitation'), await invite(dc1, 'dc3'))
    await restarted.says('joined the federation by invitation')
    const member = await memberOf(dc1, 'dc3')
    assert.notEqual(member.ID, ID)
    assert.deepEqual(member.ConfigWritePrefixes, ['billing-', 'shop-'])
    await eventually('dc3 reads dc2', () => dc3.json('GET', '/v1/kv/key', { query: { dc: 'dc2' } }))
  })
})
