/**
 * Who reads config entries: the anonymous token none, and a token that may only read them no private key.
 */
import assert from 'node:assert/strict'
import { generateKeyPairSync } from 'node:crypto'
import { test } from 'node:test'
import { ConfigEntryListAllRequest, createCertificate, createCertificateAuthority } from '#codec'
import { configEntry } from '#endpoints'
import { eventually } from '../support/eventually.ts'
import { guardedClientAgent, MANAGEMENT, on, putTeam, SERVER, send, Tokens } from '../support/rights-world.ts'

const SECRET = 'a-secret'
const CATALOG = 'node_prefix "" { policy = "read" } service_prefix "" { policy = "read" intentions = "read" }'
const keySet = (key: object) => Buffer.from(JSON.stringify({ keys: [key] })).toString('base64')

test('config entries and their keys reach only the tokens that need them', { timeout: 60_000 }, async (context) => {
  const { server, client } = await guardedClientAgent(context)
  const { state } = server.agent.core
  await putTeam(state)
  const tokens = new Tokens(state)
  const [ofServer = '', ofClient = ''] = [server.agent.ports.http[0], client.ports.http[0]]
  const get = (path: string, token: string, address = ofServer) =>
    send(address, { method: 'GET', path: `/v1/${path}`, token })
  async function put(path: string, body: object, address = ofServer) {
    const response = await send(address, { method: 'PUT', path: `/v1/${path}`, token: MANAGEMENT, body })
    assert.equal(response.status, 200, response.body)
  }

  await context.test('the anonymous token reads the catalog, and nothing that an entry says', async () => {
    const rules = `${CATALOG} mesh = "read"`
    const reader = await tokens.with(rules)
    await put('acl/token/00000000-0000-0000-0000-000000000002', { Policies: [{ ID: reader }] })
    const Routes = [{ Destination: { RequestHeaders: { Set: { Authorization: SECRET } } } }]
    for (const entry of [
      { Kind: 'proxy-defaults', Name: 'global', Config: { note: SECRET } },
      { Kind: 'service-defaults', Name: 'bank', Protocol: 'http' },
      { Kind: 'service-router', Name: 'bank', Routes },
      { Kind: 'service-intentions', Name: 'bank', Sources: [{ Name: SECRET, Action: 'allow' }] },
      { Kind: 'terminating-gateway', Name: 'exit', Services: [{ Name: 'payroll', CAFile: '/ca', SNI: SECRET }] },
    ])
      await put('config', entry)
    await put('local-config', { Kind: 'service-defaults', Name: 'shop', Meta: { note: SECRET } })
    await put(`connect/intentions/blocks?source=${SECRET}&destination=bank`, {})
    const sidecar = {
      Kind: 'connect-proxy',
      Name: 'bank-proxy',
      Port: 20_000,
      Proxy: { DestinationServiceName: 'bank' },
    }
    for (const address of [ofServer, ofClient]) await put('agent/service/register', sidecar, address)

    const revealing = [
      'config/',
      'config/service-router',
      'config/service-router/bank',
      'config/proxy-defaults',
      'config/proxy-defaults/global',
      'config/service-intentions/bank',
      'effective-config/',
      'local-config/service-defaults',
      'discovery-chain/bank',
      'connect/intentions',
      'connect/intentions/blocks',
      'connect/intentions/match?by=destination&name=bank',
      'catalog/gateway-services/exit',
      'catalog/service/bank-proxy?merge-central-config',
      `catalog/node-services/${SERVER}?merge-central-config`,
      'health/connect/bank?merge-central-config',
      'agent/service/bank-proxy',
    ]
    const deciding = [
      `connect/intentions/check?source=${SECRET}&destination=bank`,
      `connect/intentions/exact?source=${SECRET}&destination=bank`,
      'internal/ui/service-topology/bank?kind=',
      'internal/port-protocols?service=bank',
      'internal/gateway-api',
      'internal/proxy-snapshot/mesh-gateway?kind=mesh-gateway',
    ]
    for (const address of [ofServer, ofClient]) {
      await eventually('the catalog is readable', async () =>
        assert.match((await get('health/connect/bank', '', address)).body, /bank-proxy/),
      )
      // A token with the same policy goes first, so that its response is cached.
      for (const path of revealing) {
        await eventually(`${path} shows the entry`, async () =>
          (await get(path, reader, address)).body.includes(SECRET),
        )
        for (const token of ['', 'anonymous']) assert.ok(!(await get(path, token, address)).body.includes(SECRET), path)
      }
      for (const path of deciding) {
        const statuses = [(await get(path, reader, address)).status, (await get(path, '', address)).status]
        assert.deepEqual(statuses, [200, 403], path)
      }
    }
    assert.match((await get('config/', '')).body, /^Permission denied: anonymous token may read the catalog, but/)
    assert.match((await get('catalog/gateway-services/exit', '')).body, /payroll/)
  })

  await context.test('a private key goes only to writers, to replication and to the proxies that use it', async () => {
    const { certPem, keyPem } = createCertificate({
      ca: createCertificateAuthority({}),
      commonName: 'shop.example.com',
      dnsNames: ['shop.example.com'],
    })
    const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
    const sets = {
      symmetric: keySet({ kty: 'oct', alg: 'HS256', k: 'YWFh'.repeat(11) }),
      private: keySet(privateKey.export({ format: 'jwk' })),
      public: keySet(publicKey.export({ format: 'jwk' })),
    }
    await put('config', { Kind: 'inline-certificate', Name: 'shop', Certificate: certPem, PrivateKey: keyPem })
    for (const [Name, JWKS] of Object.entries(sets))
      await put('config', { Kind: 'jwt-provider', Name, Issuer: Name, JSONWebKeySet: { Local: { JWKS } } })
    const TLS = { Certificates: [{ Kind: 'inline-certificate', Name: 'shop' }] }
    await put('config', {
      Kind: 'api-gateway',
      Name: 'edge',
      Listeners: [{ Name: 'a', Port: 443, Protocol: 'http', TLS }],
    })
    const JWT = { Providers: [{ Name: 'symmetric' }] }
    await put('config', { Kind: 'service-defaults', Name: 'api', Protocol: 'http' })
    await put('config', { Kind: 'service-intentions', Name: 'api', JWT, Sources: [{ Name: 'web', Action: 'allow' }] })

    const keys = { tls: keyPem.split('\n')[1] ?? '', ...sets }
    const single = ['config/inline-certificate/shop', ...Object.keys(sets).map((name) => `config/jwt-provider/${name}`)]
    async function keysSeen(rules: string, paths: readonly string[]) {
      const token = await tokens.with(rules)
      const responses = await Promise.all(paths.map((path) => get(path, token)))
      const text = responses.map(({ body }) => body).join()
      return Object.entries(keys).flatMap(([name, key]) => (text.includes(key) ? name : []))
    }
    const lists = ['config/inline-certificate', 'config/jwt-provider']
    for (const paths of [single, lists, ['config/'], ['effective-config/']]) {
      for (const rules of ['mesh = "write"', 'operator = "write"', 'operator = "read" acl = "write"'])
        assert.deepEqual(await keysSeen(rules, paths), Object.keys(keys), rules)
      for (const rules of ['operator = "read"', 'mesh = "write" key "mesh/private-keys" { policy = "deny" }'])
        assert.deepEqual(await keysSeen(rules, paths), ['public'], rules)
    }
    for (const paths of [single, lists]) {
      const ofProxy = (name: string) => keysSeen(`mesh = "read" ${on('service', name)('write')}`, paths)
      assert.deepEqual(await ofProxy('edge'), ['tls', 'public'])
      assert.deepEqual(await ofProxy('api'), ['symmetric', 'public'])
      assert.deepEqual(await ofProxy('web'), ['public'])
    }

    const reader = await tokens.with('operator = "read"')
    const replicateAsConsul = (Token: string, Kinds = ['inline-certificate']) =>
      server.agent.core.endpoints.call(configEntry.listAll, ConfigEntryListAllRequest.of({ Token, Kinds }))
    await assert.rejects(replicateAsConsul(reader), /may not replicate the private keys/)
    await assert.doesNotReject(replicateAsConsul(reader, ['api-gateway']))
    assert.equal((await replicateAsConsul(await tokens.with('operator = "write"'))).Entries?.length, 1)
    const filter = encodeURIComponent('PrivateKey contains "PRIVATE"')
    assert.doesNotMatch((await get(`config/inline-certificate?filter=${filter}`, reader)).body, /shop/)
    for (const path of single.slice(0, 2)) {
      const { body } = await get(path, reader)
      const written = await send(ofServer, { method: 'PUT', path: '/v1/config', token: MANAGEMENT, body })
      assert.match(written.body, /its key is "<hidden>"/)
    }
    assert.deepEqual(await keysSeen('mesh = "write"', single), Object.keys(keys))
  })
})
