/**
 * The servers that the rows of check-table.ts probe. All of them listen on loopback.
 */
import { execFileSync } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import http from 'node:http'
import http2 from 'node:http2'
import net from 'node:net'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import type { TestContext } from 'node:test'
import tls from 'node:tls'
import { createCertificate, GrpcHealthRequest, type PemCertAndKey } from '#codec'
import { findFreePorts } from '#local'
import { makeCa } from '../support/etcd-datacenter.ts'

/** A response's text, or a function that gets the request's text and returns the response or writes it. */
export type Behavior = string | ((request: string, socket: net.Socket) => unknown)
export type Targets = Awaited<ReturnType<typeof startTargets>>

export const OK = 'HTTP/1.1 200 OK\r\n'
export const respond = (code: number, headers = '') => `HTTP/1.1 ${code} X\r\n${headers}Content-Length: 0\r\n\r\n`
const DISTCC_PORT = 3632

/** The service "down" is not serving, and "missing" is unknown. */
function grpcServer(): http2.Http2Server {
  return http2.createServer().on('stream', (stream: http2.ServerHttp2Stream) => {
    stream.on('error', () => {})
    stream.once('data', (data: Buffer) => {
      if (stream.destroyed || stream.closed) return
      const { service } = GrpcHealthRequest.decode(data.subarray(5))
      stream.respond({ 'content-type': 'application/grpc' }, { waitForTrailers: true })
      stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': service === 'missing' ? '5' : '0' }))
      stream.end(Buffer.from([0, 0, 0, 0, 2, 8, service === 'down' ? 2 : 1]))
    })
  })
}

/** The container "app" knows only the command `exit N`. */
function dockerServer(): http.Server {
  return http.createServer(async (request, response) => {
    const [, id, action] = /([^/]+)\/(exec|start|json)$/.exec(request.url ?? '') ?? []
    if (action !== 'exec') return response.end(action === 'json' ? `{"ExitCode":${id}}` : '\x01\0\0\0\0\0\0\x02up')
    const { Cmd = [] } = Object(await json(request).catch(() => {}))
    return response.writeHead(id === 'app' ? 201 : 404).end(JSON.stringify({ Id: Cmd[0] === 'exit' ? Cmd[1] : '127' }))
  })
}

/** Makes the certificates that Hanse's own functions refuse to make. */
function opensslCertificate(root: string, ca: PemCertAndKey, key: string, extensions: string[]): PemCertAndKey {
  writeFileSync(join(root, 'issuer.pem'), ca.certPem + ca.keyPem)
  const words = `req -x509 -nodes -newkey ${key} -subj /CN=made -CA issuer.pem -keyout made.key`.split(' ')
  const args = [...words, ...extensions.flatMap((each) => ['-addext', each])]
  const certPem = execFileSync('openssl', args, { cwd: root, encoding: 'utf8', stdio: 'pipe' })
  return { certPem, keyPem: readFileSync(join(root, 'made.key'), 'utf8') }
}

function makeTrustStore(root: string) {
  const intermediate = opensslCertificate(root, makeCa(), 'ec -pkeyopt ec_paramgen_curve:P-256', [])
  const cas = { file: makeCa(), directory: makeCa(), intermediate }
  const env = { SSL_CERT_FILE: join(root, 'bundle.pem'), SSL_CERT_DIR: join(root, 'certs') }
  const damaged = '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n'
  writeFileSync(env.SSL_CERT_FILE, damaged + cas.file.certPem + intermediate.certPem)
  mkdirSync(env.SSL_CERT_DIR)
  writeFileSync(join(env.SSL_CERT_DIR, 'company.crt'), cas.directory.certPem)
  return { cas, env }
}

function leaf(ca: PemCertAndKey, ipAddresses = ['127.0.0.1', '::1', '0.0.0.0']): tls.TlsOptions {
  const made = createCertificate({ ca, commonName: 'web', dnsNames: ['localhost', 'web.test'], ipAddresses }, {})
  return { cert: made.certPem, key: made.keyPem }
}

export async function startTargets(t: TestContext, root: string) {
  const behaviors: Behavior[] = [respond(200)]
  const serve = (socket: net.Socket) => {
    let request = ''
    socket.on('error', () => {})
    socket.setEncoding('utf8').on('data', (data) => {
      request += data
      const length = Number(/^content-length: (\d+)/im.exec(request)?.[1] ?? 0)
      if (request.split('\r\n\r\n')[1]?.length !== length) return
      const behavior = behaviors[Number(/^\S+ \S*\/row(\d+)/.exec(request)?.[1] ?? 0)]
      const response = typeof behavior === 'function' ? behavior(request, socket) : behavior
      if (typeof response === 'string') socket.end(response)
    })
  }
  const listen = async (server: net.Server, host = '127.0.0.1', port = 0) => {
    server.on('connection', (socket: net.Socket) => socket.on('error', () => {}).unref())
    await once(server.listen(port, host).unref(), 'listening')
    t.after(() => void server.close())
    return (server.address() as net.AddressInfo).port
  }
  const forward = (port: number) => (socket: net.Socket) => {
    const upstream = net.connect(port, '127.0.0.1').unref()
    upstream.on('error', () => socket.destroy())
    socket
      .on('error', () => upstream.destroy())
      .pipe(upstream)
      .pipe(socket)
  }
  const { cas, env: trust } = makeTrustStore(root)
  const trusted = leaf(cas.file)
  const secure = (options: tls.TlsOptions, host?: string) => listen(tls.createServer(options, serve), host)
  const rsa = opensslCertificate(root, cas.file, 'rsa:1024', ['subjectAltName=IP:127.0.0.1'])
  const ciphers = 'DEFAULT:@SECLEVEL=0'
  const grpc = await listen(grpcServer())
  const udp = createSocket('udp4').on('message', (_, { port, address }) => udp.send('up', port, address))
  await once(udp.bind(0, '127.0.0.1'), 'listening')
  t.after(() => void udp.close())
  const namedHost = `127.255.${randomInt(255)}.${randomInt(1, 255)}`
  await listen(net.createServer(serve), namedHost, DISTCC_PORT)
  const [closed, proxiedGrpc, notProxied] = await findFreePorts(3)
  const ports = {
    closed,
    proxiedGrpc,
    notProxied,
    plain: await listen(net.createServer(serve)),
    other: await listen(net.createServer(serve)),
    plain6: await listen(net.createServer(serve), '::1'),
    tls: await secure(trusted),
    tls6: await secure(trusted, '::1'),
    directoryCa: await secure(leaf(cas.directory)),
    intermediateCa: await secure(leaf(cas.intermediate)),
    unknownCa: await secure(leaf(makeCa())),
    namesOnly: await secure(leaf(cas.file, [])),
    smallKey: await secure({ cert: rsa.certPem, key: rsa.keyPem, ciphers }),
    tls10: await secure({ ...trusted, minVersion: 'TLSv1', maxVersion: 'TLSv1', ciphers }),
    cbc: await secure({ ...trusted, maxVersion: 'TLSv1.2', ciphers: 'ECDHE-ECDSA-AES128-SHA' }),
    mutual: await secure({ ...trusted, requestCert: true }),
    grpc,
    grpc6: await listen(grpcServer(), '::1'),
    grpcTls: await listen(tls.createServer({ ...trusted, ALPNProtocols: ['h2'] }, forward(grpc))),
    grpcWithoutAlpn: await listen(tls.createServer(trusted, forward(grpc))),
    udp: udp.address().port,
  }
  // The proxy connects only to the servers above, whatever it is asked for.
  const isAuthorized = ({ headers }: http.IncomingMessage) => headers['proxy-authorization'] === `Basic ${btoa('u:p')}`
  const proxy = http.createServer((request, response) =>
    response.writeHead(isAuthorized(request) && request.url?.startsWith('http://') ? 200 : 407).end(),
  )
  proxy.on('connect', (request, socket: net.Socket) => {
    socket.write(isAuthorized(request) ? `${OK}\r\n` : respond(407))
    forward(request.url?.endsWith(`:${proxiedGrpc}`) ? grpc : ports.tls)(socket)
  })
  const proxyUrl = `http://u:p@127.0.0.1:${await listen(proxy)}`
  writeFileSync(join(root, 'systemctl'), '#!/bin/sh\necho "ActiveState=$4"\n', { mode: 0o755 })
  return {
    ports,
    namedHost,
    /** Returns a path at which every HTTP server behaves like this. */
    path: (behavior: Behavior) => `/row${behaviors.push(behavior) - 1}`,
    env: {
      ...trust,
      CHECKPOINT_DISABLE: '1',
      DOCKER_HOST: `tcp://127.0.0.1:${await listen(dockerServer())}`,
      PATH: `${root}:${process.env['PATH']}`,
      NO_PROXY: '*',
    },
    proxyEnv: { HTTP_PROXY: proxyUrl, HTTPS_PROXY: proxyUrl, NO_PROXY: `.test, .invalid:${notProxied}` },
  }
}
