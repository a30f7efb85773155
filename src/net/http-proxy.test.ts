/**
 * Dials through HTTP proxies on loopback, which also play the target.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type Server, type Socket } from 'node:net'
import { after, test } from 'node:test'
import { createServer as createTlsServer, getCACertificates, setDefaultCACertificates } from 'node:tls'
import { inspect } from 'node:util'
import { ManualClock } from '#base'
import { createCertificate, createCertificateAuthority } from '#codec'
import { dialTcp, dialTls } from './dial.ts'
import { proxyFor, warnOfUnusableProxy } from './http-proxy.ts'
import { listeningAddress } from './listen.ts'

const TARGET = { host: 'gateway.test', port: 8443 }
const OK = 'HTTP/1.1 200 Connection established\r\n\r\n'
const ca = createCertificateAuthority({})
const leaf = createCertificate({
  ca,
  commonName: 'a',
  dnsNames: ['server.dc1.consul'],
  ipAddresses: ['127.0.0.1'],
  days: 1,
})
const serverTls = { cert: leaf.certPem, key: leaf.keyPem }
const open: (Server | Socket)[] = []
after(() => {
  for (const each of open) 'destroy' in each ? each.destroy() : each.close()
})

async function startProxy(respond: (socket: Socket, request: string) => void, scheme = 'http'): Promise<URL> {
  const accept = (socket: Socket) =>
    open.push(socket.on('error', () => {}).once('data', (head) => respond(socket, String(head))))
  const options = { allowHalfOpen: true, ...serverTls }
  const server = scheme === 'http' ? createServer(options, accept) : createTlsServer(options, accept)
  open.push(server.listen(0, '127.0.0.1'))
  await once(server, 'listening')
  return new URL(`${scheme}://shop:hush%40@127.0.0.1:${listeningAddress(server)?.port}`)
}

test('an https proxy needs a trusted certificate', async () => {
  const proxy = await startProxy((socket) => socket.end(OK), 'https')
  await assert.rejects(dialTcp({ ...TARGET, proxy }), { code: 'DIAL_PROXY', message: /certificate/ })
})

const defaultCas = getCACertificates()
after(() => setDefaultCACertificates(defaultCas))

for (const scheme of ['http', 'https']) {
  test(`an ${scheme} proxy gets the credentials, and carries early bytes and a half-close`, async () => {
    setDefaultCACertificates([ca.certPem])
    const proxy = await startProxy((socket, request) => {
      socket.write(`HTTP/1.1 100 Continue\r\n\r\n${OK}early `)
      socket.on('end', () => socket.end(request))
    }, scheme)
    const socket = await dialTcp({ ...TARGET, proxy, allowHalfOpen: true })
    assert.equal(
      (await socket.end().toArray()).join(''),
      `early CONNECT gateway.test:8443 HTTP/1.1\r\nHost: gateway.test:8443\r\nProxy-Authorization: Basic ${btoa('shop:hush@')}\r\n\r\n`,
    )
  })

  test(`TLS passes an ${scheme} proxy`, async () => {
    setDefaultCACertificates([ca.certPem])
    const target = createTlsServer(serverTls, (socket) => socket.end('hello'))
    const proxy = await startProxy((socket) => {
      socket.write(OK)
      target.emit('connection', socket)
    }, scheme)
    const names = { servername: 'server.dc1.consul', verifyName: 'server.dc1.consul' }
    const socket = await dialTls({ ...TARGET, ...names, proxy, identity: { caPem: ca.certPem, ...leaf } })
    assert.equal((await socket.toArray()).join(''), 'hello')
  })
}

test('each failure names the target and the proxy, but not the password', async () => {
  for (const [response, reason] of [
    ['HTTP/1.1 407 hush is wrong\r\n\r\n', 'status 407'],
    ['SSH-2.0\n\n', 'the response is not HTTP'],
    ['x'.repeat(200_000), 'the response is too long'],
    ['', 'closed without a response'],
  ] as const) {
    const proxy = await startProxy((socket) => socket.end(response))
    await assert.rejects(dialTcp({ ...TARGET, proxy }), (error: Error) => {
      assert.equal(error.message, `cannot connect to "gateway.test:8443" through the proxy "${proxy.host}": ${reason}`)
      return !inspect(error, { depth: 9 }).includes('hush')
    })
  }
})

test('an address with a line break is not sent', async () => {
  const proxy = await startProxy((socket) => socket.end(OK))
  await assert.rejects(dialTcp({ ...TARGET, host: 'a.test\r\nb.test', proxy }), /invalid address/)
})

test('the timeout and the signal end the wait for a silent proxy', async () => {
  const [clock, stop] = [new ManualClock(), new AbortController()]
  const slow = await startProxy(() => clock.advance(50))
  await assert.rejects(dialTcp({ ...TARGET, proxy: slow, clock, timeoutMs: 50 }), /proxy .*: no response in 50 ms/)
  const proxy = await startProxy(() => stop.abort())
  await assert.rejects(dialTcp({ ...TARGET, proxy, signal: stop.signal }), { code: 'DIAL_ABORTED' })
})

test('an unusable URL is ignored, with a warning that does not repeat it', () => {
  for (const HTTPS_PROXY of ['socks5://hush.test', 'http://hush:123/a@proxy.test', 'http://a:hush#@proxy.test']) {
    const warnings: string[] = []
    warnOfUnusableProxy({ HTTPS_PROXY }, { warn: (text) => warnings.push(text) })
    assert.match(warnings.join(), /^ignoring HTTPS_PROXY(?!.*hush)/)
    assert.equal(proxyFor(TARGET, 'https', { HTTPS_PROXY }), undefined)
  }
})
