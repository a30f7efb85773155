/**
 * Tests that a running server renews its certificate without a reload.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect } from 'node:tls'
import { DAY_MS, SECOND_MS, systemClock } from '#base'
import { createCertificate, createCertificateAuthority } from '#codec'
import { findFreePorts } from '#local'
import { eventually } from '../support/eventually.ts'
import { testServers } from '../support/servers.ts'

test('a running server renews its certificate when a third of its lifetime is left', async (t) => {
  // The server starts in the past, because TLS verifies with the real time. Its slow timers run faster.
  let behindMs = 300 * DAY_MS
  const { after } = systemClock
  const sooner: typeof after = (ms, task) => after(ms > 20 * SECOND_MS && ms <= 30 * SECOND_MS ? SECOND_MS : ms, task)
  t.mock.method(systemClock, 'wallMs', () => Date.now() - behindMs)
  t.mock.method(systemClock, 'after', sooner)

  const folder = mkdtempSync(join(tmpdir(), 'hanse-renewal-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const write = (name: string, text: string) => {
    writeFileSync(join(folder, name), text, { mode: 0o600 })
    return join(folder, name)
  }
  const ca = createCertificateAuthority()
  const servername = 'server.dc1.consul'
  const { certPem, keyPem } = createCertificate({ ca, commonName: servername, dnsNames: [servername] })
  write('ca-key.pem', ca.keyPem)
  const defaults = {
    ca_file: write('ca.pem', ca.certPem),
    cert_file: write('cert.pem', certPem),
    key_file: write('key.pem', keyPem),
  }
  const [https = 0, grpc_tls = 0] = await findFreePorts(2)
  const ports = { http: 0, dns: -1, server: 0, serf_lan: 0, serf_wan: -1, https, grpc_tls }
  const { agent } = await (await testServers(t)).start('a', { bootstrap_expect: 1, ports, tls: { defaults } })

  const endOf = async (port: number) => {
    const socket = connect({ host: '127.0.0.1', port, ca: ca.certPem, servername, ALPNProtocols: ['h2', 'http/1.1'] })
    await once(socket, 'secureConnect')
    const { valid_to } = socket.getPeerCertificate()
    socket.destroy()
    return Date.parse(valid_to)
  }
  const daysLeft = async () => {
    const rpc = agent.core.certificates.list().find(({ kind }) => kind === 'server')?.notAfterMs ?? 0
    return [rpc, await endOf(https), await endOf(grpc_tls)].map((endMs) => Math.round((endMs - Date.now()) / DAY_MS))
  }
  assert.deepEqual(await daysLeft(), [65, 65, 65])
  behindMs = 0
  await eventually('all ports have a new certificate', async () => assert.deepEqual(await daysLeft(), [365, 365, 365]))
  assert.equal(readFileSync(defaults.cert_file, 'utf8'), certPem)
})
