/**
 * Tests opening the agent's ports, with the real DNS server and an HTTP stub that binds real ports.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { createServer as createTlsServer } from 'node:tls'
import { DnsServer, type ListenAddress } from '#api'
import { HanseError, Metrics, seededRandom, silentLogger, systemClock } from '#base'
import { createCertificate, createCertificateAuthority } from '#codec'
import { isResumed } from '../../test/support/resumption.ts'
import { loadConfig } from './config/load.ts'
import type { RuntimeConfig } from './config/runtime.ts'
import { dnsSettings, httpsTlsOptions, openHttpAndDnsPorts } from './listeners.ts'
import { fixture } from './services/testing/fixture.ts'

function config(context: TestContext, text: string): RuntimeConfig {
  const folder = mkdtempSync(join(tmpdir(), 'hanse-ports-'))
  context.after(() => rmSync(folder, { recursive: true }))
  writeFileSync(
    join(folder, 'c.hcl'),
    `server = true\nbootstrap = true\ndata_dir = "/d"\nbind_addr = "127.0.0.1"\n${text}`,
  )
  const machine = { hostname: () => 'host-1', addresses: () => [] }
  return loadConfig({ args: ['-config-file', join(folder, 'c.hcl')], machine }).config
}

async function servers(context: TestContext) {
  const { endpoints } = await fixture(context)
  const dns = new DnsServer({
    endpoints,
    clock: systemClock,
    random: seededRandom(1),
    metrics: new Metrics(),
    log: silentLogger,
  })
  const opened: ListenAddress[] = []
  const listening: Server[] = []
  context.after(async () => {
    await dns.close()
    for (const server of listening) server.close()
  })
  const listen = async (address: ListenAddress) => {
    const server = createServer()
    await new Promise<void>((resolve, reject) => {
      const refuse = (cause: Error) => {
        reject(new HanseError('LISTEN_FAILED', { status: 500, message: () => cause.message }, {}))
      }
      server.once('error', refuse).listen(address.port, address.host, resolve)
    })
    listening.push(server)
    opened.push(address)
    const close = async () => void server.close()
    return { host: address.host, port: (server.address() as AddressInfo).port, close }
  }
  return { dns, opened, http: { listen } }
}

test('openHttpAndDnsPorts() opens the configured ports and returns their addresses; a negative port is disabled', async (context) => {
  const { dns, http } = await servers(context)
  const settings = config(context, 'ports { http = 0 dns = 0 https = -1 }')
  const ports = await openHttpAndDnsPorts(settings, { http, dns, httpsIdentity: undefined })
  assert.match(ports.http[0] ?? '', /^127\.0\.0\.1:\d+$/)
  assert.match(ports.dns[0] ?? '', /^127\.0\.0\.1:\d+$/)
  assert.deepEqual(ports.https, [])
  const off = await openHttpAndDnsPorts(config(context, 'ports { http = -1 dns = -1 }'), {
    http,
    dns,
    httpsIdentity: undefined,
  })
  assert.deepEqual(off, { http: [], https: [], dns: [] })
})

test('openHttpAndDnsPorts() opens HTTPS with the TLS identity and the configured verification', async (context) => {
  const { dns, http, opened } = await servers(context)
  const ca = createCertificateAuthority({ days: 2, domain: 'consul' })
  const pair = createCertificate({ ca, commonName: 'web.test', days: 1 })
  const identity = { ...pair, caPem: ca.certPem, minVersion: 'TLSv1.3' } as const
  const settings = config(
    context,
    'ports { http = -1 dns = -1 https = 0 }\ntls { https { verify_incoming = true ca_file = "/c" } }',
  )
  assert.equal((await openHttpAndDnsPorts(settings, { http, dns, httpsIdentity: identity })).https.length, 1)
  const { cert, key, ca: trusted, minVersion, requestCert, rejectUnauthorized } = opened[0]?.tls ?? {}
  assert.deepEqual([cert, key, trusted], [identity.certPem, identity.keyPem, ca.certPem])
  assert.deepEqual([minVersion, requestCert, rejectUnauthorized], ['TLSv1.3', true, true])
})

test('httpsTlsOptions() disables session resumption when client certificates are required', async (context) => {
  const ca = createCertificateAuthority({})
  const pair = createCertificate({ ca, commonName: 'web.test', dnsNames: ['web.test'] })
  const client = { ca: ca.certPem, cert: pair.certPem, key: pair.keyPem, servername: 'web.test' }
  for (const isAsked of [true, false]) {
    const settings = config(context, `tls { https { verify_incoming = ${isAsked} ca_file = "/c" } }`)
    const options = httpsTlsOptions(settings, { ...pair, caPem: ca.certPem })
    const server = createTlsServer(options)
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    const { port } = server.address() as AddressInfo
    assert.equal(await isResumed({ host: '127.0.0.1', port, ...client }), !isAsked)
    server.close()
  }
})

test('openHttpAndDnsPorts() opens HTTP on Unix sockets as well as ports, with the configured owner and mode', async (context) => {
  const { dns, opened } = await servers(context)
  const settings = config(
    context,
    'ports { http = 0 dns = -1 }\naddresses { http = "127.0.0.1 unix:///c.sock" }\nunix_sockets { mode = "0660" user = "root" group = "5" }',
  )
  const listen = async (address: ListenAddress) => {
    opened.push(address)
    return { host: address.host, port: 1, close: async () => {} }
  }
  const open = (given: RuntimeConfig) => openHttpAndDnsPorts(given, { http: { listen }, dns, httpsIdentity: undefined })
  assert.deepEqual((await open(settings)).http, ['127.0.0.1:1', 'unix:///c.sock'])
  assert.deepEqual(opened[1]?.socket, { path: '/c.sock', userId: 0, groupId: 5, mode: 0o660 })
  const nobody = { ...settings, unixSockets: { ...settings.unixSockets, user: 'no such user' } }
  await assert.rejects(open(nobody), { code: 'UNKNOWN_USER' })
})

test('openHttpAndDnsPorts() fails if a port is in use', async (context) => {
  const { dns, http } = await servers(context)
  const free = config(context, 'ports { http = 0 dns = 0 }')
  const ports = await openHttpAndDnsPorts(free, { http, dns, httpsIdentity: undefined })
  const taken = Number(ports.http[0]?.split(':')[1])
  const settings = config(context, `ports { http = ${taken} dns = 0 }`)
  await assert.rejects(openHttpAndDnsPorts(settings, { http, dns, httpsIdentity: undefined }), {
    code: 'LISTEN_FAILED',
  })
})

test('dnsSettings() converts milliseconds to seconds', (context) => {
  const text = 'dns_config { node_ttl = "90s" service_ttl { "*" = "5s" web = "1500ms" } only_passing = true }'
  const settings = dnsSettings(config(context, text))
  assert.equal(settings.nodeTtlSeconds, 90)
  assert.deepEqual(settings.serviceTtlSeconds, { '*': 5, web: 1 })
  assert.equal(settings.onlyPassing, true)
  assert.equal(settings.domain, 'consul')
})
