/**
 * The gRPC services for dataplane clients, called with the official gRPC client and recorded requests.
 */
import assert from 'node:assert/strict'
import { createSign, generateKeyPairSync } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import { fromBinary, toJson } from '@bufbuild/protobuf'
import { StructSchema } from '@bufbuild/protobuf/wkt'
import { Client, credentials, Metadata, type ServiceError } from '@grpc/grpc-js'
import {
  createCertificateRequest,
  EnvoyBootstrapRequest,
  EnvoyBootstrapResponse,
  GrpcDnsResponse,
  GrpcLoginRequest,
  GrpcLoginResponse,
  GrpcLogoutRequest,
  GrpcSignRequest,
  GrpcSignResponse,
  IndexedCARoots,
  WatchRootsResponse,
  WatchServersResponse,
} from '#codec'
import { type TestServer, testServers } from '../support/servers.ts'

interface Recorded {
  readonly path: string
  readonly request_hex: string
  readonly token: 'present' | 'absent'
  readonly messages: readonly { readonly hex: string }[]
  readonly grpc?: { readonly status: string; readonly message: string }
}

const { vectors: RECORDED }: { readonly vectors: readonly Recorded[] } = JSON.parse(
  readFileSync('test/vectors/grpc-dataplane.json', 'utf8'),
)
const MANAGEMENT = '11111111-2222-4333-8444-555555555555'
const SERVICE = {
  discovery: '/hashicorp.consul.serverdiscovery.ServerDiscoveryService',
  dataplane: '/hashicorp.consul.dataplane.DataplaneService',
  acl: '/hashicorp.consul.acl.ACLService',
  ca: '/hashicorp.consul.connectca.ConnectCAService',
  dns: '/hashicorp.consul.dns.DNSService',
} as const

/** Offset of the answer count in a DNS message. */
const ANSWERS_AT = 6

const same = (bytes: Buffer) => bytes

/** Makes one call. Resolves to its first message, or rejects with its error. */
function call(client: Client, path: string, message: Uint8Array, token = ''): Promise<Buffer> {
  const metadata = new Metadata()
  if (token !== '') metadata.set('x-consul-token', token)
  const stream = client.makeServerStreamRequest(path, same, same, Buffer.from(message), metadata)
  return new Promise((resolve, reject) => {
    stream.once('data', (answer: Buffer) => {
      resolve(answer)
      stream.cancel()
    })
    stream.on('error', reject)
    stream.once('end', () => reject(new Error(`${path} closed without a response`)))
  })
}

/** Starts a server with the same name and ID as the recorded one. */
async function recordedServer(context: TestContext): Promise<{ server: TestServer; client: Client }> {
  const ports = { http: 0, dns: -1, server: 0, serf_lan: 0, serf_wan: -1, grpc: 0, grpc_tls: 0 }
  const server = await (await testServers(context)).start('s2', {
    ...{ datacenter: 'dc2', node_id: '8e258de6-5b96-8aff-b758-047b533ca321', bootstrap_expect: 1, ports },
    acl: { enabled: true, default_policy: 'deny', tokens: { initial_management: MANAGEMENT } },
  })
  const client = new Client(server.agent.ports.grpc[0] ?? '', credentials.createInsecure())
  context.after(() => client.close())
  return { server, client }
}

const put = async ({ client }: TestServer, path: string, body: unknown) => {
  const answer = await client.request('PUT', path, { body, query: { token: MANAGEMENT } })
  assert.equal(answer.status, 200, String(answer.body))
}

/** Messages without a fixed field order are compared as JSON. */
function comparable(path: string, bytes: Buffer): unknown {
  if (!path.endsWith('/GetEnvoyBootstrapParams')) return bytes.toString('hex')
  const { Config, ...rest } = EnvoyBootstrapResponse.decode(bytes)
  return { ...rest, Config: toJson(StructSchema, fromBinary(StructSchema, Config ?? new Uint8Array())) }
}

test('recorded requests get the recorded responses', async (context) => {
  const { server, client } = await recordedServer(context)
  const Config = { protocol: 'http', local_connect_timeout_ms: 1000, nested: { a: [1, 'two', 3.5, true] } }
  await put(server, '/v1/agent/service/register', { Name: 'front', Port: 80 })
  await put(server, '/v1/agent/service/register', {
    Name: 'front-sidecar-proxy',
    Kind: 'connect-proxy',
    Port: 1,
    Proxy: { DestinationServiceName: 'front', Config },
  })
  await put(server, '/v1/catalog/register', { Node: 'n', Address: '127.0.0.1', Service: { Service: 'db' } })
  // Truncated requests, and responses that contain generated keys, are tested below.
  const fixed = RECORDED.filter(({ path, request_hex }) => !request_hex.includes('…') && !path.endsWith('/WatchRoots'))
  const differ: unknown[] = []
  for (const { path, request_hex, token, messages, grpc } of fixed) {
    if (path.startsWith('/envoy.')) continue
    const answer = call(client, path, Buffer.from(request_hex, 'hex'), token === 'present' ? MANAGEMENT : '')
    const found = await answer.then(
      (bytes) => comparable(path, bytes),
      ({ code, details }: ServiceError) => `${code} ${details}`,
    )
    const [first] = messages
    const expected = first ? comparable(path, Buffer.from(first.hex, 'hex')) : `${grpc?.status} ${grpc?.message}`
    try {
      assert.deepEqual(found, expected)
    } catch (error) {
      differ.push([path, error])
    }
  }
  assert.deepEqual(differ, [])
  // Without a token, DNS returns only records that the anonymous token may read.
  const { request_hex = '' } = RECORDED.find(({ path }) => path.startsWith(SERVICE.dns)) ?? {}
  const answer = GrpcDnsResponse.decode(await call(client, `${SERVICE.dns}/Query`, Buffer.from(request_hex, 'hex')))
  assert.equal(answer.Message?.readUInt16BE(ANSWERS_AT), 0)
})

test('a gRPC login returns a token that can sign only for its own service, until logout', async (context) => {
  const { server, client } = await recordedServer(context)
  const keys = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const JWTValidationPubKeys = [keys.publicKey.export({ type: 'spki', format: 'pem' }).toString()]
  const method = {
    JWTValidationPubKeys,
    BoundIssuer: 'here',
    BoundAudiences: ['hanse'],
    ClaimMappings: { sub: 'name' },
  }
  await put(server, '/v1/acl/auth-method', { Name: 'jwt', Type: 'jwt', Config: method })
  await put(server, '/v1/acl/binding-rule', { AuthMethod: 'jwt', BindType: 'service', BindName: `\${value.name}` })
  const part = (value: object) => Buffer.from(JSON.stringify(value)).toString('base64url')
  const exp = Math.floor(Date.now() / 1000) + 600
  const signed = `${part({ alg: 'ES256' })}.${part({ iss: 'here', aud: 'hanse', sub: 'web', exp })}`
  const signature = createSign('sha256').update(signed).sign({ key: keys.privateKey, dsaEncoding: 'ieee-p1363' })
  const who = { Meta: null, Namespace: '', Partition: '', Datacenter: '' }
  const login = (AuthMethod: string) => {
    const BearerToken = `${signed}.${signature.toString('base64url')}`
    return call(client, `${SERVICE.acl}/Login`, GrpcLoginRequest.encode({ AuthMethod, BearerToken, ...who }))
  }
  await assert.rejects(login('nope'), { code: 3, details: 'auth method "nope" not found' })
  const { SecretID } = GrpcLoginResponse.decode(await login('jwt')).Token

  const roots = WatchRootsResponse.decode(await call(client, `${SERVICE.ca}/WatchRoots`, new Uint8Array(), SecretID))
  assert.deepEqual([roots.Roots?.length, roots.Roots?.[0]?.Active], [1, true])
  const sign = async (service: string) => {
    const uris = [`spiffe://${roots.TrustDomain}/ns/default/dc/dc2/svc/${service}`]
    const CSR = createCertificateRequest({ key: keys.privateKey, uris })
    return GrpcSignResponse.decode(await call(client, `${SERVICE.ca}/Sign`, GrpcSignRequest.encode({ CSR }), SecretID))
  }
  assert.match((await sign('web')).CertPEM, /BEGIN CERTIFICATE/)
  await assert.rejects(sign('api'), { code: 7 })

  await assert.rejects(call(client, `${SERVICE.acl}/Logout`, GrpcLogoutRequest.encode({ Token: '', Datacenter: '' })), {
    code: 16,
  })
  await call(client, `${SERVICE.acl}/Logout`, GrpcLogoutRequest.encode({ Token: SecretID, Datacenter: '' }))
  await assert.rejects(sign('web'), { code: 16 })
})

test('WatchServers streams each change over TLS, until the token is deleted', async (context) => {
  const { server } = await recordedServer(context)
  const { body } = await server.client.request('PUT', '/v1/acl/token', { body: {}, query: { token: MANAGEMENT } })
  const { AccessorID, SecretID } = JSON.parse(String(body)) as { AccessorID: string; SecretID: string }
  const { Roots } = await server.client.get({ path: '/v1/connect/ca/roots', kind: IndexedCARoots })
  const trusted = credentials.createSsl(Buffer.from(Roots?.[0]?.RootCert ?? ''))
  const name = { 'grpc.ssl_target_name_override': 'server.dc2.consul' }
  const client = new Client(server.agent.ports.grpcTls[0] ?? '', trusted, name)
  context.after(() => client.close())
  const metadata = new Metadata()
  metadata.set('x-consul-token', SecretID)
  const path = `${SERVICE.discovery}/WatchServers`
  const watching = client.makeServerStreamRequest(path, same, same, Buffer.alloc(0), metadata)
  const told = watching[Symbol.asyncIterator]()
  const addresses = async () => {
    const { value } = await told.next()
    return WatchServersResponse.decode(value).Servers?.map(({ Address }) => Address)
  }
  assert.deepEqual(await addresses(), ['127.0.0.1'])
  const appears = (Node: string, Address: string) =>
    put(server, '/v1/catalog/register', { Node, Address, Service: { Service: 'consul', Port: 8300 } })
  await appears('s3', '127.0.0.3')
  assert.deepEqual(await addresses(), ['127.0.0.1', '127.0.0.3'])
  await server.client.request('DELETE', `/v1/acl/token/${AccessorID}`, { query: { token: MANAGEMENT } })
  await Promise.all([assert.rejects(told.next(), { code: 16 }), appears('s4', '127.0.0.4')])
})

test("bootstrap parameters of a proxy are denied to another service's token and to unauthenticated clients", async (context) => {
  const { server, client } = await recordedServer(context)
  await put(server, '/v1/agent/service/register', { Name: 'web', Port: 80, Connect: { SidecarService: {} } })
  const { body } = await server.client.request('PUT', '/v1/acl/token', {
    ...{ body: { ServiceIdentities: [{ ServiceName: 'api' }] }, query: { token: MANAGEMENT } },
  })
  const { SecretID } = JSON.parse(String(body)) as { SecretID: string }
  const named = { NodeID: '', ServiceID: '', Partition: '', Namespace: '' }
  const question = EnvoyBootstrapRequest.encode({ ...named, NodeName: 's2', ProxyID: 'web-sidecar-proxy' })
  const ask = (token: string) => call(client, `${SERVICE.dataplane}/GetEnvoyBootstrapParams`, question, token)
  assert.equal(EnvoyBootstrapResponse.decode(await ask(MANAGEMENT)).Service, 'web')
  // Denied even though a service identity may read all other services.
  await assert.rejects(ask(SecretID), { code: 7 })
  await assert.rejects(ask(''), { code: 16 })
  await assert.rejects(ask('no-such-token'), { code: 16 })
})
