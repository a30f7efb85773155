/**
 * `hanse k8s dns-proxy` in front of a server with TLS and ACLs, whose DNS port is closed.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { Resolver } from 'node:dns/promises'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { systemClock, systemRandom } from '#base'
import { createCertificate, createCertificateAuthority } from '#codec'
import { findFreePorts } from '#local'
import { eventually } from '../../../test/support/eventually.ts'
import { ACCOUNT_RULE, POD_METHOD, tokenReviewer } from '../../../test/support/pod-logins.ts'
import { testServers } from '../../../test/support/servers.ts'
import { runCommand } from '../testing/run-command.ts'

const SERVER_NAME = 'server.dc1.consul'

test('the DNS proxy answers bursts, logs in again, and reports an outage with SERVFAIL', async (context) => {
  const folder = mkdtempSync(join(tmpdir(), 'hanse-dns-proxy-'))
  const stop = new AbortController()
  context.after(() => {
    stop.abort()
    rmSync(folder, { recursive: true })
  })
  const file = (name: string, text: string) => {
    writeFileSync(join(folder, name), text)
    return join(folder, name)
  }
  const environment = { clock: systemClock, random: systemRandom }
  const ca = createCertificateAuthority({ days: 1, domain: 'consul' }, environment)
  const names = { commonName: SERVER_NAME, dnsNames: [SERVER_NAME], ipAddresses: [], uris: [] }
  const pair = createCertificate({ ca, ...names, days: 1, serverAuth: true, clientAuth: true }, environment)
  const files = { cert_file: file('cert', pair.certPem), key_file: file('key', pair.keyPem) }
  const [https, grpc_tls, port] = await findFreePorts(3)
  const token = randomUUID()
  const servers = await testServers(context, {
    bootstrap_expect: 1,
    tls: { https: files, grpc: files },
    acl: { enabled: true, default_policy: 'deny', tokens: { initial_management: token } },
  })
  const start = () =>
    servers.start('s1', { ports: { http: 0, dns: -1, server: 0, serf_lan: 0, serf_wan: -1, https, grpc_tls } })
  const { client, agent } = await start()
  const reviewer = await tokenReviewer(context)
  const put = (path: string, body: object) => client.expect('PUT', path, { body, token })
  const allowLogins = async () => {
    await put('/v1/acl/auth-method', reviewer.method)
    await put('/v1/acl/binding-rule', ACCOUNT_RULE)
  }
  await eventually('ACLs are ready', allowLogins)
  await put('/v1/catalog/register', { Node: 'n', Address: '10.0.0.1', Service: { Service: 'db' } })

  const env = {
    CONSUL_HTTP_ADDR: `https://127.0.0.1:${https}`,
    CONSUL_CACERT: file('ca', ca.certPem),
    CONSUL_TLS_SERVER_NAME: SERVER_NAME,
    CONSUL_LOGIN_AUTH_METHOD: POD_METHOD,
    CONSUL_LOGIN_BEARER_TOKEN_FILE: file(
      'jwt',
      reviewer.issue({ namespace: 'a', name: 'b', uid: 'c', account: 'dns' }),
    ),
  }
  const words = ['k8s', 'dns-proxy', '-address=127.0.0.1', `-port=${port}`, `-grpc-port=${grpc_tls}`]
  const running = runCommand(words, { env, signal: stop.signal })
  const resolver = new Resolver()
  resolver.setServers([`127.0.0.1:${port}`])
  const resolves = async () => assert.deepEqual(await resolver.resolve4('db.service.consul'), ['10.0.0.1'])
  await eventually('the proxy answers', resolves)
  await assert.rejects(resolver.resolve4('none.service.consul'), { code: 'ENOTFOUND' })
  // More at once than one connection carries, and more in all than HTTP/2 lets a client reset.
  for (let round = 0; round < 10; round++) await Promise.all(Array.from({ length: 150 }, resolves))

  await client.expect('DELETE', `/v1/acl/auth-method/${POD_METHOD}`, { token })
  await assert.rejects(resolves(), { code: 'ESERVFAIL' })
  await allowLogins()
  await eventually('the proxy has a new token', resolves)

  await agent.shutdown()
  await assert.rejects(resolves(), { code: 'ESERVFAIL' })
  await start()
  await eventually('the proxy has reconnected', resolves)

  stop.abort()
  const { status, stdout } = await running
  assert.equal(status, 0)
  assert.match(stdout, /the DNS proxy cannot reach a server/)
})
