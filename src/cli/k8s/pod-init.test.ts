/**
 * Tests `k8s pod-init` against a server with ACLs: each Envoy gets a token that is authorized for its service, and the
 * ports that its container's probes use.
 */
import assert from 'node:assert/strict'
import { createSign, generateKeyPairSync } from 'node:crypto'
import { once } from 'node:events'
import { chmodSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PassThrough, Readable } from 'node:stream'
import { type TestContext, test } from 'node:test'
import { getCACertificates, setDefaultCACertificates } from 'node:tls'
import { ACL_TOKEN_SELF_RESOURCE } from '#client'
import { eventually } from '../../../test/support/eventually.ts'
import { externalServers } from '../../../test/support/external-servers.ts'
import {
  ACCOUNT_RULE,
  POD_METHOD,
  POD_NODE,
  POD_RULE,
  sidecarOf,
  type TestPod,
  tokenReviewer,
} from '../../../test/support/pod-logins.ts'
import { testServers } from '../../../test/support/servers.ts'
import { runCommandLine } from '../program.ts'

const MANAGEMENT = '11111111-2222-4333-8444-555555555555'

/** Issues signed service account tokens that contain the account name, as Kubernetes does. */
function accounts() {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const part = (value: object) => Buffer.from(JSON.stringify(value)).toString('base64url')
  const tokenOf = (sub: string): string => {
    const exp = Math.floor(Date.now() / 1000) + 600
    const signed = `${part({ alg: 'ES256' })}.${part({ iss: 'cluster', aud: 'hanse', sub, exp })}`
    const signature = createSign('sha256').update(signed).sign({ key: privateKey, dsaEncoding: 'ieee-p1363' })
    return `${signed}.${signature.toString('base64url')}`
  }
  const Config = {
    JWTValidationPubKeys: [publicKey.export({ type: 'spki', format: 'pem' }).toString()],
    ...{ BoundIssuer: 'cluster', BoundAudiences: ['hanse'], ClaimMappings: { sub: 'name' } },
  }
  return { Config, tokenOf }
}

test("each service of a pod logs in with its own service account's token, and pod-init waits for a missing token", async (context) => {
  const server = await (await testServers(context)).start('s1', {
    acl: { enabled: true, default_policy: 'deny', tokens: { initial_management: MANAGEMENT } },
  })
  const put = (path: string, body: object) => server.client.expect('PUT', path, { body, query: { token: MANAGEMENT } })
  const { Config, tokenOf } = accounts()
  await put('/v1/acl/auth-method', { Name: 'pods', Type: 'jwt', Config })
  await put('/v1/acl/binding-rule', { AuthMethod: 'pods', BindType: 'service', BindName: `\${value.name}` })
  for (const [index, service] of ['shop', 'shop-back'].entries()) {
    const Meta = { 'pod-name': 'shop-1', 'k8s-namespace': 'default' }
    const proxy = { DestinationServiceName: service, DestinationServiceID: `shop-1-${service}` }
    const ID = `shop-1-${service}-sidecar-proxy`
    const Service = {
      Kind: 'connect-proxy',
      ID,
      Service: `${service}-sidecar-proxy`,
      Port: 20_000 + index,
      Meta,
      Proxy: proxy,
    }
    await put('/v1/catalog/register', { Node: 'n1-virtual', Address: '127.0.0.1', Service })
  }

  const folder = mkdtempSync(join(tmpdir(), 'pod-init-'))
  context.after(() => rmSync(folder, { recursive: true }))
  const file = (name: string) => join(folder, name)
  writeFileSync(file('token'), tokenOf('shop'))
  const [stdout, stderr] = [new PassThrough().resume(), new PassThrough()]
  const words = [
    ...['k8s', 'pod-init', '-pod=default/shop-1', '-node=n1', '-services=2', `-folder=${folder}`, '-method=pods'],
    ...[`-http-addr=${server.agent.ports.http[0]}`, '-grpc-addr=127.0.0.1:8502'],
    ...[`-bearer-token-file=${file('token')}`, `-service-token-file=shop-back=${file('service-1')}`],
  ]
  const ended = runCommandLine(words, { env: {}, stdin: Readable.from([]), stdout, stderr, signal: context.signal })
  const [said] = await once(stderr, 'data')
  assert.match(
    String(said),
    /no ACL token that is authorized for its service "shop-back": .*create a Secret "shop-back"/,
  )
  stderr.resume()
  writeFileSync(file('service-1'), tokenOf('shop-back'))
  assert.equal(await ended, 0)

  for (const [index, service] of ['shop', 'shop-back'].entries()) {
    const text = readFileSync(file(`envoy-bootstrap-${service}.json`), 'utf8')
    // Kubernetes starts the second Envoy once the first reports ready on its own port.
    assert.match(text, new RegExp(`"port_value": ${20_600 + index}\\b`))
    const token = JSON.parse(text).static_resources.secrets[0].generic_secret.secret.inline_string
    const { ServiceIdentities } = await server.client.get(ACL_TOKEN_SELF_RESOURCE, { token })
    assert.deepEqual(
      ServiceIdentities?.map((identity) => identity?.ServiceName),
      [service],
    )
  }
})

/** Creates a registered pod with its directory, and a fake nft script that records the rules. */
async function transparentPod(context: TestContext) {
  const server = await (await testServers(context)).start('s1', {})
  const Service = {
    ...{ Kind: 'connect-proxy', ID: 'shop-1-sidecar-proxy', Service: 'shop-sidecar-proxy', Port: 20_000 },
    Meta: { 'pod-name': 'shop-1', 'k8s-namespace': 'default' },
    Address: '127.0.0.2',
    Proxy: {
      DestinationServiceName: 'shop',
      Mode: 'transparent',
      Config: { envoy_prometheus_bind_addr: '127.0.0.2:20200' },
    },
  }
  const body = { Node: 'n1-virtual', Address: '127.0.0.1', Service }
  await server.client.expect('PUT', '/v1/catalog/register', { body })
  const folder = mkdtempSync(join(tmpdir(), 'pod-init-'))
  context.after(() => rmSync(folder, { recursive: true }))
  writeFileSync(join(folder, 'nft'), '#!/bin/sh\n/bin/cat >> "$0.rules"\n')
  chmodSync(join(folder, 'nft'), 0o755)
  const prepare = (address = server.agent.ports.http[0], more: readonly string[] = []) => {
    const words = ['k8s', 'pod-init', '-pod=default/shop-1', '-node=n1', `-folder=${folder}`, '-proxy-uid=5995']
    const [stdout, stderr] = [new PassThrough().resume(), new PassThrough().resume()]
    const streams = { stdin: Readable.from([]), stdout, stderr, signal: AbortSignal.timeout(20_000) }
    return runCommandLine([...words, ...more, `-http-addr=${address}`, '-grpc-addr=127.0.0.1:8502'], {
      env: { PATH: folder },
      ...streams,
    })
  }
  const timesRedirected = () => readFileSync(join(folder, 'nft.rules'), 'utf8').match(/^delete table ip /gm)?.length
  return { folder, prepare, timesRedirected }
}

test("Envoy also looks for the application's metrics on the pod's IP", async (context) => {
  const { folder, prepare } = await transparentPod(context)
  assert.equal(await prepare(undefined, ['-prometheus-service-metrics-url=http://127.0.0.1:9102/metrics']), 0)
  const { clusters } = JSON.parse(readFileSync(join(folder, 'envoy-bootstrap.json'), 'utf8')).static_resources
  const at = (address: string) => ({ address: { socket_address: { address, port_value: 9102 } } })
  const endpoint = { ...at('127.0.0.1'), additional_addresses: [at('127.0.0.2')] }
  assert.partialDeepStrictEqual(clusters, [{ load_assignment: { endpoints: [{ lb_endpoints: [{ endpoint }] }] } }])
})

test('when the pod gets a new network namespace, its files are replaced and the rules are applied again', async (context) => {
  const { folder, prepare, timesRedirected } = await transparentPod(context)
  const bootstrap = join(folder, 'envoy-bootstrap.json')
  assert.equal(await prepare(), 0)
  const first = statSync(bootstrap)
  writeFileSync(`${bootstrap}.new`, 'of a run that was killed', { mode: 0o440 })
  assert.equal(await prepare(), 0)
  // Checks the inode, because this test may run as root, who can overwrite the old file; a pod's user cannot.
  assert.notEqual(statSync(bootstrap).ino, first.ino)
  assert.equal(statSync(bootstrap).mode & 0o777, 0o440)
  assert.deepEqual(readdirSync(folder).sort(), ['envoy-bootstrap.json', 'nft', 'nft.rules'])
  assert.equal(timesRedirected(), 2)
})

test('pod-init succeeds without changes if the rules of an earlier run make the servers unreachable', async (context) => {
  const { prepare, timesRedirected } = await transparentPod(context)
  assert.equal(await prepare(), 0)
  // Simulate installed redirection rules by using the proxy's outbound port as the server address.
  assert.equal(await prepare('127.0.0.1:15001'), 0)
  assert.equal(timesRedirected(), 1)
})

/** Starts a server with a Kubernetes auth method, and pod-init for one pod. */
async function waitingPod(context: TestContext, pod: TestPod, rule: object, flags: readonly string[] = []) {
  const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: MANAGEMENT } }
  const { client, agent } = await (await testServers(context)).start('s1', { acl })
  const put = (path: string, body: object) => client.expect('PUT', path, { body, token: MANAGEMENT })
  const kubernetes = await tokenReviewer(context)
  const createMethod = async () => {
    await put('/v1/acl/auth-method', kubernetes.method)
    await put('/v1/acl/binding-rule', rule)
  }
  await createMethod()
  const folder = mkdtempSync(join(tmpdir(), 'pod-init-'))
  context.after(() => rmSync(folder, { recursive: true }))
  writeFileSync(join(folder, 'token'), kubernetes.issue(pod))
  let log = ''
  const [stdout, stderr] = [new PassThrough().resume(), new PassThrough().on('data', (data) => (log += data))]
  const words = [
    ...['k8s', 'pod-init', `-pod=${pod.namespace}/${pod.name}`, `-pod-uid=${pod.uid}`, '-node=n1', `-folder=${folder}`],
    ...[`-http-addr=${agent.ports.http[0]}`, '-grpc-addr=127.0.0.1:8502', `-method=${POD_METHOD}`],
    ...[`-bearer-token-file=${join(folder, 'token')}`, ...flags],
  ]
  const ended = runCommandLine(words, { env: {}, stdin: Readable.from([]), stdout, stderr, signal: context.signal })
  return {
    put,
    says: (pattern: RegExp) => eventually(`pod-init logs ${pattern}`, async () => assert.match(log, pattern)),
    async loseTokens() {
      await client.expect('DELETE', `/v1/acl/auth-method/${POD_METHOD}`, { token: MANAGEMENT })
      await createMethod()
    },
    /** Waits for pod-init to succeed, and returns the `node` of the only bootstrap file. */
    async envoyNode() {
      assert.equal(await ended, 0)
      assert.deepEqual(readdirSync(folder).sort(), ['envoy-bootstrap.json', 'token'])
      const { id, cluster } = JSON.parse(readFileSync(join(folder, 'envoy-bootstrap.json'), 'utf8')).node
      return { id, cluster }
    },
  }
}

const CART: TestPod = { namespace: 'shop', name: 'cart-1', uid: 'uid-1', account: 'cart' }

test('a waiting pod follows a change of its service name, and logs in again if its token is lost', async (context) => {
  const { put, says, loseTokens, envoyNode } = await waitingPod(context, CART, ACCOUNT_RULE)
  await put('/v1/catalog/register', sidecarOf(CART, 'cart-v1'))
  await says(/authorized for its service "cart-v1"/)
  await loseTokens()
  await put('/v1/catalog/deregister', { Node: POD_NODE, ServiceID: 'cart-1-cart-v1' })
  await put('/v1/catalog/register', sidecarOf(CART, 'cart'))
  assert.deepEqual(await envoyNode(), { id: 'cart-1-cart', cluster: 'cart' })
})

test('a pod that no binding rule matches says what to change', async (context) => {
  const pod = { ...CART, account: 'default' }
  const { put, says, envoyNode } = await waitingPod(context, pod, ACCOUNT_RULE)
  await says(/No binding rule .* matches the pod's ServiceAccount: set serviceAccountName/)
  await put('/v1/catalog/register', sidecarOf(pod, 'cart'))
  await put('/v1/acl/binding-rule', { ...ACCOUNT_RULE, Selector: '', BindName: 'cart' })
  assert.equal((await envoyNode()).cluster, 'cart')
})

test('a namespaced pod on the default ServiceAccount gets one Envoy, for its primary registration', async (context) => {
  const pod = { ...CART, account: 'default' }
  const { put, envoyNode } = await waitingPod(context, pod, POD_RULE, ['-namespaced'])
  const Config = { additional_proxy_ids: ['a', 'z'] }
  await put('/v1/catalog/register', sidecarOf(pod, 'shop_cart', { ID: 'm', Config }))
  for (const ID of ['a', 'z']) await put('/v1/catalog/register', sidecarOf(pod, `shop_${ID}`, { ID }))
  assert.deepEqual(await envoyNode(), { id: 'm', cluster: 'shop_cart' })
})

test('a pod verifies external servers by name, with its CA or with the system’s roots', async (context) => {
  const { start, ports, caPem, folder } = await externalServers(context)
  const { client } = await start('127.0.0.1')
  const sidecar = sidecarOf({ namespace: 'default', name: 'shop-1', uid: '1', account: 'shop' }, 'shop')
  await client.expect('PUT', '/v1/catalog/register', { body: { ...sidecar, Node: 'n1_east-virtual' } })
  const words = [
    'k8s',
    'pod-init',
    '-pod=default/shop-1',
    '-node=n1',
    '-cluster=east',
    `-folder=${folder}`,
    '-tls-server-name=server.dc1.consul',
    `-http-addr=https://127.0.0.1:${ports.https}`,
    `-grpc-addr=https://127.0.0.1:${ports.grpc_tls}`,
  ]
  const initialize = async (env: Record<string, string>) => {
    const stdout = new PassThrough().resume()
    assert.equal(
      await runCommandLine(words, { env, stdin: Readable.from([]), stdout, stderr: stdout, signal: context.signal }),
      0,
    )
    const bootstrap = readFileSync(join(folder, 'envoy-bootstrap.json'), 'utf8')
    assert.match(bootstrap, /"node_name": "n1_east-virtual"/)
    assert.ok(bootstrap.replaceAll('\\n', '').includes(caPem.replaceAll('\n', '')))
  }
  await initialize({ HANSE_CA_PEM: caPem })
  setDefaultCACertificates([...getCACertificates('default'), caPem])
  await initialize({})
})
