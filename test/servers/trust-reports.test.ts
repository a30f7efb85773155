/**
 * Tests that the leader's trust report covers every server of its datacenter, also after a change of leader.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { systemClock, systemRandom } from '#base'
import { createCertificate } from '#codec'
import { newCa } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { type TestServer, testServers } from '../support/servers.ts'

test('a change on a follower reaches the report at once, and a new leader reports too', async (context) => {
  const directory = mkdtempSync(join(tmpdir(), 'hanse-reports-'))
  context.after(() => rmSync(directory, { recursive: true, force: true }))
  const file = (name: string, text: string) => {
    writeFileSync(join(directory, name), text, { mode: 0o600 })
    return join(directory, name)
  }
  const ca = newCa()
  const name = 'server.dc1.consul'
  const names = { commonName: name, dnsNames: [name, `*.${name}`], ipAddresses: ['127.0.0.1'], uris: [] }
  const { certPem, keyPem } = createCertificate(
    { ca, ...names, days: 30, serverAuth: true, clientAuth: true },
    { clock: systemClock, random: systemRandom },
  )
  const files = { ca_file: file('ca', ca.certPem), cert_file: file('cert', certPem), key_file: file('key', keyPem) }
  const servers = await testServers(context, {
    primary_datacenter: 'dc1',
    connect: { enabled: true, enable_mesh_gateway_wan_federation: true },
    tls: { internal_rpc: { ...files, verify_incoming: true, verify_outgoing: true, verify_server_hostname: true } },
  })
  const first = await servers.start('s1')
  const second = await servers.start('s2')
  const trustOf = ({ agent }: TestServer) => agent.core.federation.trust
  const waits = () =>
    trustOf(first)
      .waitingFor(({ Name, TrustedServerCAs }) =>
        Name === 's2' && !TrustedServerCAs?.includes('new') ? 'lags' : undefined,
      )
      .map(({ Reason }) => Reason)
  // Less than the 30 seconds after which the leader gathers the reports anyway.
  const soon = { timeoutMs: 20_000 }
  await eventually('the follower is in the report', async () => assert.deepEqual(waits(), ['server "s2" lags']), soon)
  let TrustedServerCAs = ['new']
  trustOf(second).contribute(() => ({ TrustedServerCAs }))
  await eventually('the change is in the report', async () => assert.deepEqual(waits(), []), soon)

  await first.agent.core.leadership.stepDown(60_000)
  await eventually('s2 leads', async () => assert.ok(second.agent.core.leadership.leading), soon)
  TrustedServerCAs = []
  trustOf(second).reportChanged()
  await eventually('the new leader reports', async () => assert.deepEqual(waits(), ['server "s2" lags']), soon)
})
