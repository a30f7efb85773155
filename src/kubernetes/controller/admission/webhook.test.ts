/**
 * Tests the admission webhook over HTTPS, with requests from the API server or from any other pod.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import type { ClientRequest, IncomingMessage } from 'node:http'
import { request } from 'node:https'
import { type AddressInfo, connect, createServer } from 'node:net'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { silentLogger } from '#base'
import { createCertificate, createCertificateAuthority } from '#codec'
import { MAX_IN_FLIGHT_ADMISSION_REVIEWS } from './in-flight-reviews.ts'
import { AdmissionWebhook } from './webhook.ts'

async function freePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  server.close()
  await once(server, 'close')
  return port
}

test('endless or collectively large reviews do not block other reviews', async (context) => {
  const ca = createCertificateAuthority({})
  const port = await freePort()
  const state = { isReady: false, stuck: [] as string[] }
  const probes = { isReady: () => state.isReady, stuck: () => state.stuck }
  const webhook = new AdmissionWebhook({ port, datacenter: 'dc1', log: silentLogger, probes })
  await webhook.useCertificate(createCertificate({ ca, commonName: 'webhook', dnsNames: ['webhook'] }))
  context.after(() => webhook.close())
  const ask = (method: string, path: string): ClientRequest => {
    const options = { host: '127.0.0.1', port, ca: ca.certPem, servername: 'webhook', agent: false, method, path }
    return request(options).on('error', () => {})
  }
  const review = async () => {
    const asked = ask('POST', '/validate')
    const object = { metadata: { name: 'api' }, spec: { protocol: 'http' } }
    asked.end(JSON.stringify({ request: { uid: '1', kind: { kind: 'ServiceDefaults' }, object } }))
    const [answer]: IncomingMessage[] = await once(asked, 'response')
    return answer?.statusCode
  }
  assert.equal(await review(), 200)
  const endless = Array.from({ length: MAX_IN_FLIGHT_ADMISSION_REVIEWS }, () => ask('POST', '/validate'))
  for (const asked of endless) {
    asked.setHeader('Expect', '100-continue')
    asked.flushHeaders()
  }
  await Promise.all(endless.map((asked) => once(asked, 'continue')))
  assert.equal(await review(), 200)
  const largest = Array.from({ length: 16 }, () => ask('POST', '/validate'))
  for (const asked of largest) asked.write(Buffer.alloc(3 * 1024 * 1024))
  await Promise.race(largest.map((asked) => new Promise((resolve) => asked.on('close', resolve))))
  assert.equal(await review(), 200)
  const probed = async (path = '/healthz') => {
    const probe = ask('GET', path)
    probe.end()
    const [alive]: IncomingMessage[] = await once(probe, 'response')
    return alive?.statusCode
  }
  assert.equal(await probed(), 503, 'the webhook is not ready yet')
  assert.equal(await probed('/livez'), 200)
  state.isReady = true
  assert.equal(await probed(), 200)
  state.stuck.push('a reconciler')
  assert.equal(await probed('/livez'), 503)
  for (const asked of [...endless, ...largest]) asked.destroy()
})

test('a deletion or a Gateway update is always allowed, with a warning if it drains connections', async (context) => {
  const ca = createCertificateAuthority({})
  const port = await freePort()
  const probes = { isReady: () => true, stuck: () => [] }
  const webhook = new AdmissionWebhook({ port, datacenter: 'dc1', gatewayClass: 'consul', log: silentLogger, probes })
  await webhook.useCertificate(createCertificate({ ca, commonName: 'webhook', dnsNames: ['webhook'] }))
  context.after(() => webhook.close())
  const warnings = async (kind: string, oldObject: object, object: object | null) => {
    const path = kind === 'Gateway' ? '/validate-gateway' : '/validate'
    const sent = request({ host: '127.0.0.1', port, ca: ca.certPem, servername: 'webhook', method: 'POST', path })
    sent.end(JSON.stringify({ request: { uid: '1', kind: { kind }, oldObject, object } }))
    const { response } = JSON.parse(await text((await once(sent, 'response'))[0]))
    assert.equal(response.allowed, true)
    return String(response.warnings ?? '')
  }
  const metadata = { name: 'api' }
  assert.match(await warnings('ServiceDefaults', { metadata, spec: { protocol: 'http' } }, null), /the protocol/)
  assert.equal(await warnings('ServiceDefaults', { metadata, spec: { protocol: [7] } }, null), '')
  assert.equal(await warnings('Unknown', { metadata }, null), '')

  const https = { name: 'web', port: 443, protocol: 'HTTPS', tls: { certificateRefs: [{ name: 'a' }] } }
  const gateway = (spec: object = {}) => ({
    metadata,
    spec: { gatewayClassName: 'consul', listeners: [https], ...spec },
  })
  const renewed = { ...https, name: 'renamed', tls: { certificateRefs: [{ name: 'b' }] } }
  const moved = { ...https, port: 8443 }
  assert.equal(await warnings('Gateway', gateway(), gateway({ listeners: [moved, renewed] })), '')
  const mutual = { tls: { frontend: { default: { validation: { caCertificateRefs: [{ name: 'ca' }] } } } } }
  for (const change of [{ listeners: [moved] }, mutual]) {
    assert.match(await warnings('Gateway', gateway(), gateway(change)), /gateway listener/)
    const other = { gatewayClassName: 'other' }
    assert.equal(await warnings('Gateway', gateway(other), gateway({ ...other, ...change })), '')
  }
  const inMode = (mode: string) => gateway({ listeners: [{ ...https, protocol: 'TLS', tls: { ...https.tls, mode } }] })
  assert.match(await warnings('Gateway', inMode('Terminate'), inMode('Passthrough')), /gateway listener/)
  const annotated = { ...gateway(), metadata: { ...metadata, annotations: { 'hanse/proxy-protocol': 'required' } } }
  assert.match(await warnings('Gateway', gateway(), annotated), /client address/)
})

test('a webhook whose port is in use fails until the port is free, and then serves', async (context) => {
  const certificate = createCertificate({ ca: createCertificateAuthority({}), commonName: 'x', dnsNames: ['x'] })
  const blocker = createServer().listen(0, '::')
  await once(blocker, 'listening')
  const { port } = blocker.address() as AddressInfo
  const probes = { isReady: () => true, stuck: () => [] }
  const webhook = new AdmissionWebhook({ port, datacenter: 'dc1', log: silentLogger, probes })
  context.after(() => webhook.close())
  for (const attempt of ['first', 'second']) {
    await assert.rejects(webhook.useCertificate(certificate), { code: 'LISTEN_IN_USE' }, attempt)
  }
  blocker.close()
  await once(blocker, 'close')
  await webhook.useCertificate(certificate)
  const client = connect(port, '127.0.0.1')
  await once(client, 'connect')
  client.destroy()
})
