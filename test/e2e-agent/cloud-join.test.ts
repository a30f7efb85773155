/**
 * Cloud auto-join against mocks of the providers' APIs. Every entry names a mock on loopback, and instance metadata is
 * switched off, so no test can reach a cloud.
 */
import assert from 'node:assert/strict'
import { generateKeyPairSync, verify } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type IncomingHttpHeaders, type RequestListener } from 'node:http'
import { createServer as createTlsServer, type ServerOptions } from 'node:https'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { after, type TestContext, test } from 'node:test'
import { lookUpAddresses, parseCloudEntry } from '#agent'
import { systemClock, systemRandom } from '#base'
import { createCertificate } from '#codec'
import { makeCa, makeCertificate } from '../support/etcd-datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { freePort, runProgram, ServerProcess, temporaryDirectory } from './server-process.ts'

const folder = temporaryDirectory()
after(() => rmSync(folder, { recursive: true }))
const ISOLATED = { HANSE_INSTANCE_METADATA: 'off', no_proxy: '*' }
const SECRET = 'hunter2hunter2'
const AWS = 'provider=aws region=eu-west-1 tag_key=role tag_value=server'
const AWS_KEYS = `access_key_id=AKID secret_access_key=${SECRET}`

type Handler = (request: { url: URL; headers: IncomingHttpHeaders; body: string; form: URLSearchParams }) => unknown

/** Starts a mock. If the handler throws, it responds with status 403 and the request's body. @returns its URL */
async function mock(t: TestContext, handle: Handler, tls?: ServerOptions): Promise<string> {
  const listener: RequestListener = async (request, response) => {
    const [body, { headers, url = '' }] = [await text(request), request]
    try {
      const result = handle({
        url: new URL(url, `http://${headers.host}`),
        headers,
        body,
        form: new URLSearchParams(body),
      })
      response.end(typeof result === 'string' ? result : JSON.stringify(result))
    } catch (error) {
      t.diagnostic(String(error))
      response.writeHead(403).end(JSON.stringify({ error: 'Denied', error_description: 'it has expired', body }))
    }
  }
  const server = (tls ? createTlsServer(tls, listener) : createServer(listener)).listen(0, '127.0.0.1')
  t.after(() => void server.close())
  await once(server, 'listening')
  return `${tls ? 'https' : 'http'}://127.0.0.1:${(server.address() as AddressInfo).port}`
}

function lookUp(line: string, variables = {}): Promise<string[]> {
  const entry = parseCloudEntry(line)
  assert.ok('provider' in entry)
  return lookUpAddresses(entry, new AbortController().signal, { ...ISOLATED, HOME: folder, ...variables })
}

function file(name: string, content: unknown): string {
  writeFileSync(join(folder, name), typeof content === 'string' ? content : JSON.stringify(content))
  return join(folder, name)
}

const ec2Page = (hosts: readonly number[], next = '') => `<?xml version="1.0" encoding="UTF-8"?>
<DescribeInstancesResponse xmlns="http://ec2.amazonaws.com/doc/2016-11-15/">
  <reservationSet><item><instancesSet>${hosts.map(ec2Instance).join('\n')}</instancesSet></item></reservationSet>${next}
</DescribeInstancesResponse>`
const ec2Instance = (
  host: number,
) => `<item><privateIpAddress>127.0.0.${host}</privateIpAddress><networkInterfaceSet><item>
  <privateIpAddress>127.9.9.9</privateIpAddress><ipv6AddressesSet><item><ipv6Address>2001:db8::${host}</ipv6Address></item></ipv6AddressesSet>
</item></networkInterfaceSet></item>`

const kubeconfig = (cluster: object, user = {}) =>
  file('kubeconfig', {
    'current-context': 'c',
    contexts: [{ name: 'c', context: { cluster: 'c', user: 'u' } }],
    clusters: [{ name: 'c', cluster }],
    users: [{ name: 'u', user }],
  })
const pod = (host: number, port?: string, ready = 'True') => ({
  metadata: { annotations: { 'consul.hashicorp.com/auto-join-port': port } },
  spec: { containers: [{ ports: [{ name: 'serf', containerPort: 8301, hostPort: 9301 }] }] },
  status: {
    phase: 'Running',
    podIP: `127.0.0.${host}`,
    hostIP: `127.0.1.${host}`,
    conditions: [{ type: 'Ready', status: ready }],
  },
})

test('aws reads all pages of EC2 instances, with keys from the entry or a file', async (t) => {
  const endpoint = await mock(t, ({ headers, form }) => {
    assert.match(headers.authorization ?? '', /Credential=AKID\/\d+\/eu-west-1\/ec2\//)
    assert.deepEqual([form.get('Filter.1.Name'), form.get('Filter.1.Value.1')], ['tag:role', 'server'])
    return form.has('NextToken') ? ec2Page([3]) : ec2Page([1, 2], '<nextToken>more</nextToken>')
  })
  assert.deepEqual(await lookUp(`${AWS} endpoint=${endpoint} ${AWS_KEYS}`), ['127.0.0.1', '127.0.0.2', '127.0.0.3'])
  const AWS_SHARED_CREDENTIALS_FILE = file('aws', '[default]\naws_access_key_id=AKID\naws_secret_access_key=x')
  const found = await lookUp(`${AWS} endpoint=${endpoint} addr_type=public_v6`, { AWS_SHARED_CREDENTIALS_FILE })
  assert.deepEqual(found, ['2001:db8::1', '2001:db8::2', '2001:db8::3'])
})

test("a lookup trusts the system's CAs", async (t) => {
  const { ca, cert, key } = makeCertificate(folder, makeCa(), 'ec2')
  const endpoint = await mock(t, () => ec2Page([1]), { cert: readFileSync(cert), key: readFileSync(key) })
  const line = `${AWS} endpoint=${endpoint} ${AWS_KEYS}`
  await assert.rejects(lookUp(line), /certificate/)
  assert.deepEqual(await lookUp(line, { SSL_CERT_FILE: ca }), ['127.0.0.1'])
})

test('aws finds tagged ECS tasks, through a proxy', async (t) => {
  const task = (value: string, ip: string) => ({
    tags: [{ key: 'role', value }],
    attachments: [{ details: [{ name: 'privateIPv4Address', value: ip }] }],
  })
  const http_proxy = await mock(t, ({ headers, body }) => {
    const action = String(headers['x-amz-target']).split('.')[1]
    if (action === 'ListClusters') return { clusterArns: ['empty', 'full'] }
    if (action === 'ListTasks') return { taskArns: JSON.parse(body).cluster === 'full' ? ['a', 'b'] : [] }
    assert.deepEqual(JSON.parse(body), { cluster: 'full', tasks: ['a', 'b'], include: ['TAGS'] })
    return { tasks: [task('server', '127.0.0.1'), task('web', '127.0.0.2')] }
  })
  // Loopback addresses bypass the proxy. 0.0.0.0 does not, and still reaches the mock.
  const endpoint = (await mock(t, () => ({}))).replace('127.0.0.1', '0.0.0.0')
  const except = (no_proxy: string) =>
    lookUp(`${AWS} service=ecs endpoint=${endpoint} ${AWS_KEYS}`, { http_proxy: new URL(http_proxy).host, no_proxy })
  assert.deepEqual(await except(''), ['127.0.0.1'])
  await assert.rejects(except('0.0.0.0/8'), /nothing matches/)
})

test('gce logs in as a service account, and selects by tag and zone', async (t) => {
  const { publicKey, privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 })
  const instance = (tag: string, host: number, status = 'RUNNING') => ({
    status,
    tags: { items: [tag] },
    networkInterfaces: [{ networkIP: `127.0.0.${host}` }],
  })
  const endpoint = await mock(t, ({ url, headers, form }) => {
    if (url.pathname === '/token') {
      const [header, claims, signature = ''] = String(form.get('assertion')).split('.')
      assert.ok(verify('sha256', Buffer.from(`${header}.${claims}`), publicKey, Buffer.from(signature, 'base64url')))
      return { access_token: 'issued' }
    }
    assert.deepEqual(
      [url.pathname, headers.authorization],
      ['/compute/v1/projects/p/aggregated/instances', 'Bearer issued'],
    )
    if (!url.searchParams.has('pageToken'))
      return { items: { 'zones/eu-a': { instances: [instance('s', 4)] } }, nextPageToken: 'more' }
    return {
      items: {
        'zones/us-a': { instances: [instance('s', 1), instance('web', 2), instance('s', 3, 'TERMINATED')] },
        'zones/us-b': {},
      },
    }
  })
  const private_key = privateKey.export({ type: 'pkcs8', format: 'pem' })
  const path = file('gce', {
    type: 'service_account',
    client_email: 'a@b',
    private_key,
    token_uri: `${endpoint}/token`,
  })
  const entry = `provider=gce project_name=p tag_value=s zone_pattern=us-.* endpoint=${endpoint} credentials_file=${path}`
  assert.deepEqual(await lookUp(entry), ['127.0.0.1'])
})

test('azure finds tagged interfaces and scale sets, and reports a denial without the secret', async (t) => {
  const nic = (role: string, host: number) => ({
    tags: { role },
    properties: { ipConfigurations: [{ properties: { privateIPAddress: `127.0.0.${host}` } }] },
  })
  const endpoint = await mock(t, ({ url, headers, form }) => {
    if (url.pathname === '/t/oauth2/v2.0/token') {
      assert.ok(form.get('client_secret') === SECRET, 'wrong secret')
      return { access_token: 'issued' }
    }
    assert.equal(headers.authorization, 'Bearer issued')
    if (url.pathname.includes('/resourceGroups/g/providers/Microsoft.Compute/virtualMachineScaleSets/v/'))
      return { value: [nic('', 3)] }
    return url.pathname === '/more'
      ? { value: [nic('server', 1)] }
      : { value: [nic('web', 2)], nextLink: `${url.origin}/more` }
  })
  const variables = { AZURE_AUTHORITY_HOST: endpoint, ARM_SUBSCRIPTION_ID: 's', ARM_CLIENT_SECRET: SECRET }
  const azure = (more: string) =>
    lookUp(`provider=azure endpoint=${endpoint} tenant_id=t client_id=c ${more}`, variables)
  assert.deepEqual(await azure('tag_name=role tag_value=server'), ['127.0.0.1'])
  assert.deepEqual(await azure('resource_group=g vm_scale_set=v'), ['127.0.0.3'])
  await assert.rejects(
    azure('tag_key=a tag_value=b secret_access_key=wrong'),
    /failed: \S+ responded with status 403 Denied: it has expired$/,
  )
})

test('k8s verifies the API server, uses a client certificate and a plugin, and finds ready pods', async (t) => {
  const { ca, cert, key } = makeCertificate(folder, makeCa(), 'api')
  const list: Handler = ({ url, headers }) => {
    assert.deepEqual(
      [url.pathname, url.searchParams.get('labelSelector'), headers.authorization],
      ['/api/v1/namespaces/default/pods', 'a=b', 'Bearer issued'],
    )
    return { items: [pod(1), pod(2, 'serf'), pod(3, '7'), pod(4, '', 'False')] }
  }
  const server = await mock(t, list, {
    ca: readFileSync(ca),
    cert: readFileSync(cert),
    key: readFileSync(key),
    requestCert: true,
  })
  const exec = { command: '/bin/echo', args: ['{"status":{"token":"issued"}}'] }
  const user = { 'client-certificate': cert, 'client-key-data': readFileSync(key, 'base64'), exec }
  const entry = `provider=k8s label_selector="a=b" kubeconfig=${kubeconfig({ server, 'certificate-authority': ca }, user)}`
  assert.deepEqual(await lookUp(`${entry} host_network=true`), ['127.0.1.1', '127.0.1.2:9301', '127.0.1.3:7'])
  kubeconfig({ server }, user)
  await assert.rejects(lookUp(entry), /certificate/)
})

test('agents join the LAN and the WAN once the cloud lists a server, and show no secret', async (t) => {
  const [serf_lan, serf_wan] = [await freePort(), await freePort()]
  const start = async (settings: object, ports: object) => {
    const all = { ...settings, ports: { http: 0, dns: 0, server: 0, serf_lan: 0, grpc_tls: -1, ...ports } }
    const agent = await ServerProcess.start(all, ISOLATED)
    t.after(() => agent.stop())
    return agent
  }
  let lookups = 0
  const ec2 = await mock(t, () => ec2Page(lookups++ === 0 ? [] : [1]))
  const server = await mock(t, () => ({ items: [pod(1, String(serf_wan))] }))
  const first = await start({}, { serf_lan, serf_wan })
  const retry_join = [`${AWS} endpoint=${ec2} ${AWS_KEYS}`]
  const client = await start({ server: false, node_name: 'web', bind_addr: '127.0.0.2', retry_join }, { serf_lan })
  await start(
    { datacenter: 'dc2', retry_join_wan: [`provider=k8s kubeconfig=${kubeconfig({ server })}`] },
    { serf_wan: 0 },
  )
  await eventually('both have joined', async () => {
    assert.match((await first.ask('GET', '/v1/agent/members')).text, /"web"/, client.output)
    assert.match((await first.ask('GET', '/v1/agent/members?wan=1')).text, /"s1\.dc2"/)
  })
  assert.match(client.output, /cloud auto-join with aws failed: nothing matches/)
  assert.doesNotMatch(client.output + (await client.ask('GET', '/v1/agent/self')).text, /hunter2|AKID/)
})

test('only a secondary dials the gateways that an entry in primary_gateways finds', async (t) => {
  let isDialed = false
  const gateway = createServer().listen(0, '127.0.0.1')
  gateway.on('connection', (socket) => {
    isDialed = true
    socket.destroy()
  })
  t.after(() => void gateway.close())
  const server = await mock(t, () => ({ items: [pod(1, String((gateway.address() as AddressInfo).port))] }))
  const authority = makeCa()
  const dnsNames = ['server.dc1.consul', 's1.server.dc1.consul']
  const pair = createCertificate(
    { ca: authority, commonName: 's1', dnsNames, ipAddresses: [], days: 30, serverAuth: true, clientAuth: true },
    { clock: systemClock, random: systemRandom },
  )
  const [ca, cert, key] = [file('ca', authority.certPem), file('cert', pair.certPem), file('key', pair.keyPem)]
  const settings = {
    primary_datacenter: 'dc0',
    primary_gateways: [`provider=k8s kubeconfig=${kubeconfig({ server })}`],
    connect: { enabled: true, enable_mesh_gateway_wan_federation: true },
    tls: {
      internal_rpc: {
        ca_file: ca,
        cert_file: cert,
        key_file: key,
        verify_incoming: true,
        verify_server_hostname: true,
      },
    },
    ports: { http: 0, dns: 0, server: 0, serf_lan: 0, serf_wan: 0, grpc_tls: -1 },
  }
  let needless = 0
  const primary_gateways = [`${AWS} endpoint=${await mock(t, () => needless++)} ${AWS_KEYS}`]
  for (const other of [{ primary_datacenter: 'dc1' }, { connect: { enabled: true } }]) {
    const agent = await ServerProcess.start({ ...settings, primary_gateways, ...other }, ISOLATED)
    t.after(() => agent.stop())
  }
  const secondary = await ServerProcess.start(settings, ISOLATED)
  t.after(() => secondary.stop())
  await eventually('the gateway is dialed', () => assert.ok(isDialed, secondary.output))
  assert.equal(needless, 0)
})

test('validate rejects an unsupported provider', async () => {
  const flags = [`-data-dir=${folder}/data`, '-node=web', '-bind=127.0.0.1', '-retry-join=provider=os']
  const { code, stderr } = await runProgram(['validate', ...flags])
  assert.match(stderr, /"os" is not one of .*cannot find its datacenter/s)
  assert.equal(code, 1)
})
