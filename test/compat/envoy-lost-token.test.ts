/**
 * A real Envoy with the bootstrap that `k8s pod-init` writes keeps following the server after its ACL token is lost,
 * and exits cleanly.
 */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, type TestContext, test } from 'node:test'
import { HttpClient, nonNullList } from '#client'
import { ACLTokenListStub } from '#codec'
import { findFreePorts } from '#local'
import { ENVOY, OLD_ENVOY } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { ACCOUNT_RULE, POD_METHOD, POD_RULE, sidecarOf, type TestPod, tokenReviewer } from '../support/pod-logins.ts'
import { testServers } from '../support/servers.ts'

const MANAGEMENT = '11111111-2222-4333-8444-555555555555'
const TOKENS = { path: `/v1/acl/tokens?authmethod=${POD_METHOD}`, kind: nonNullList(ACLTokenListStub) }
const POD: TestPod = { namespace: 'shop', name: 'cart-1', uid: 'uid-1', account: 'cart' }

const CLEAN_EXIT = { code: 0, signal: null }

async function runningPod(context: TestContext, binary: string, isNamespaced: boolean, { tokenEnd = '' } = {}) {
  const bed = new TestBed()
  context.after(() => bed.stop())
  const [http = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0, adminPort = 0, Port = 0] = await findFreePorts(7)
  const servers = await testServers(context, {
    acl: { enabled: true, default_policy: 'deny', tokens: { initial_management: MANAGEMENT } },
    ports: { http, server, serf_lan, serf_wan, grpc, dns: -1, grpc_tls: -1 },
    log_level: 'debug',
  })
  const { log, agent } = await servers.start('s1')
  const reports = context.mock.method(agent.core.traffic!, 'report').mock
  const client = new HttpClient({ address: `127.0.0.1:${http}`, token: MANAGEMENT })
  const admin = new HttpClient({ address: `127.0.0.1:${adminPort}` })
  context.after(() => [client, admin].map((each) => each.close()))
  const kubernetes = await tokenReviewer(context)
  const createMethod = async () => {
    await client.expect('PUT', '/v1/acl/auth-method', { body: kubernetes.method })
    await client.expect('PUT', '/v1/acl/binding-rule', { body: isNamespaced ? POD_RULE : ACCOUNT_RULE })
  }
  await createMethod()
  const registration = sidecarOf(POD, isNamespaced ? 'shop_cart' : 'cart', {
    Port,
    Config: {
      bind_address: '127.0.0.1',
      envoy_stats_flush_interval: '0.25s',
      envoy_extra_stats: ['sds.hanse_login.*'],
    },
  })
  await client.expect('PUT', '/v1/catalog/register', { body: registration })

  const folder = join(bed.root, 'pod')
  mkdirSync(folder)
  // As in a projected volume, the token is a link that never changes, and a rotation replaces the link `..data`.
  const volume = join(bed.root, 'login')
  mkdirSync(volume)
  const file = join(volume, 'token')
  symlinkSync('..data/token', file)
  let bearer = ''
  const rotate = () => {
    kubernetes.revoke(bearer)
    bearer = kubernetes.issue(POD)
    const data = mkdtempSync(join(volume, '..version'))
    writeFileSync(join(data, 'token'), bearer + tokenEnd)
    symlinkSync(data, join(volume, '..data_tmp'))
    renameSync(join(volume, '..data_tmp'), join(volume, '..data'))
  }
  rotate()
  const init = await bed.programs.hanse([
    ...['k8s', 'pod-init', '-pod=shop/cart-1', '-pod-uid=uid-1', '-node=n1', `-folder=${folder}`],
    ...[`-http-addr=127.0.0.1:${http}`, `-grpc-addr=127.0.0.1:${grpc}`, `-method=${POD_METHOD}`],
    ...[`-bearer-token-file=${file}`, `-namespaced=${isNamespaced}`],
  ])
  assert.equal(init.code, 0, init.output)
  // A pod has its own network namespace; here the fixed admin and readiness ports must be replaced.
  const config = join(folder, 'envoy.json')
  const bootstrap = JSON.parse(readFileSync(join(folder, 'envoy-bootstrap.json'), 'utf8'))
  bootstrap.admin.address.socket_address.port_value = adminPort
  bootstrap.static_resources.listeners = []
  writeFileSync(
    config,
    JSON.stringify(bootstrap)
      .replace('"port_value":19000', `"port_value":${adminPort}`)
      .replace('"refresh_delay":"10s"', '"refresh_delay":"0.1s"'),
  )
  const logFile = join(folder, 'envoy.log')
  const logging = ['--log-level', 'debug', '--log-path', logFile, '--file-flush-interval-msec', '10']
  const start = () =>
    bed.programs.start('Envoy', [binary, '-c', config, '--concurrency', '1', '--disable-hot-restart', ...logging])
  const dump = async () => (await admin.expect('GET', '/config_dump')).body.toString()
  let changes = 0
  return {
    ...{ client, kubernetes, log, start, dump, createMethod, rotate },
    /** Replaces the token, and waits until Envoy has read the file again. */
    async rotateWhileRunning() {
      rotate()
      const reads = async () =>
        Number(String((await admin.expect('GET', '/stats?filter=sds.hanse_login.update_success')).body).split(': ')[1])
      const before = await reads()
      await eventually('Envoy has the token', async () => (await reads()) > before)
    },
    unmountToken: () => rmSync(volume, { recursive: true }),
    quit: () => admin.expect('POST', '/quitquitquit'),
    envoyLog: () => readFileSync(logFile, 'utf8'),
    deletePod: () => kubernetes.revoke(bearer),
    /** Changes the registration, and waits until Envoy has the change. */
    async follows(DestinationServiceName = registration.Service.Proxy.DestinationServiceName) {
      const LocalServicePort = 41_000 + ++changes
      const Service = {
        ...registration.Service,
        Proxy: { ...registration.Service.Proxy, DestinationServiceName, LocalServicePort },
      }
      await client.expect('PUT', '/v1/catalog/register', { body: { ...registration, Service } })
      await eventually('Envoy has the change', async () => assert.ok((await dump()).includes(`: ${LocalServicePort}`)))
    },
    async reportsTraffic() {
      const before = reports.callCount()
      await eventually('the server accepts a report', () => assert.ok(reports.callCount() > before))
    },
    async deleteTokens() {
      for (const { AccessorID } of await client.get(TOKENS))
        await client.expect('DELETE', `/v1/acl/token/${AccessorID}`)
    },
  }
}

describe('a pod whose ACL token is lost', { concurrency: true }, () => {
  test('is logged in again with its current ServiceAccount token, until the pod is deleted', async (context) => {
    const pod = await runningPod(context, ENVOY, true)
    const first = pod.start()
    await pod.follows()
    await pod.reportsTraffic()
    assert.deepEqual(await first.stop(), CLEAN_EXIT)
    pod.start()
    await pod.follows('shop_renamed')
    assert.equal(pod.kubernetes.reviewed.length, 1, 'a known token needs no login')
    const [loggedIn] = await pod.client.get(TOKENS)
    assert.ok(loggedIn?.SecretID && !(await pod.dump()).includes(loggedIn.SecretID))
    await pod.rotateWhileRunning()
    await pod.deleteTokens()
    await pod.follows()
    await pod.reportsTraffic()
    assert.equal((await pod.client.get(TOKENS)).length, 1)
    for (const text of [await pod.dump(), pod.envoyLog(), pod.log.join('\n')]) {
      for (const bearer of pod.kubernetes.reviewed) assert.ok(!text.includes(bearer))
    }

    pod.deletePod()
    await pod.deleteTokens()
    await eventually('the login is refused', async () =>
      assert.match(pod.log.join('\n'), /failed to repeat a pod's ACL login/),
    )
    assert.deepEqual(await pod.client.get(TOKENS), [])
    assert.equal(pod.kubernetes.reviewed.length, 3, 'Envoy reconnects more often than the server logs in')
  })

  test('recovers with flat names and the oldest Envoy once the auth method is back, and keeps one token', async (context) => {
    const pod = await runningPod(context, OLD_ENVOY, false)
    const first = pod.start()
    await pod.follows()
    await pod.rotateWhileRunning()
    await pod.client.expect('DELETE', `/v1/acl/auth-method/${POD_METHOD}`)
    await pod.createMethod()
    await pod.follows()
    await pod.reportsTraffic()
    const tokens = await pod.client.get(TOKENS)
    assert.deepEqual(
      tokens.map(({ Description }) => Description),
      ['token created via login: {"hanse-renewal":"true","pod":"shop/cart-1","uid":"uid-1"}'],
    )
    assert.deepEqual(await first.stop(), CLEAN_EXIT)
    pod.rotate()
    const second = pod.start()
    await pod.follows()
    assert.deepEqual(await pod.client.get(TOKENS), tokens)
    for (const bearer of pod.kubernetes.reviewed) assert.ok(!pod.envoyLog().includes(bearer))
    await pod.quit()
    assert.deepEqual(await second.ended, CLEAN_EXIT)
  })

  // An earlier webhook mounts the token only in the init container.
  for (const [name, binary] of [
    ['Envoy', ENVOY],
    ['the oldest Envoy', OLD_ENVOY],
  ] as const) {
    test(`${name} starts without the token's volume`, async (context) => {
      const pod = await runningPod(context, binary, true)
      pod.unmountToken()
      const envoy = pod.start()
      await pod.follows()
      await pod.reportsTraffic()
      assert.deepEqual(await envoy.stop(), CLEAN_EXIT)
    })
  }

  test('recovers if the token ends with a newline, and watches no file', async (context) => {
    const pod = await runningPod(context, OLD_ENVOY, true, { tokenEnd: '\n' })
    const envoy = pod.start()
    await pod.follows()
    await pod.rotateWhileRunning()
    await pod.deleteTokens()
    await pod.follows()
    assert.doesNotMatch(pod.envoyLog(), /added watch for/)
    assert.deepEqual(await envoy.stop(), CLEAN_EXIT)
  })
})
