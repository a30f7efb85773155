/**
 * The world of the egress scenario: pods of the namespaces `shop` and `blog`, a terminating gateway, and servers outside
 * the mesh with their own DNS zone. It changes the process's network and mount namespaces.
 */
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer as createHttpsServer } from 'node:https'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { join } from 'node:path'
import { connect as connectTls, type TLSSocket, type TlsOptions } from 'node:tls'
import { createCertificate } from '#codec'
import { DESTINATION_NAMESPACE_META_KEY, POD_NAMESPACE_META_KEY } from '#mesh'
import { newCa } from '../support/datacenter.ts'
import { serveZone } from '../support/dns-zone.ts'
import { type Envoy, startEnvoy } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { bed, put, redirectClients, redirectIpv6, stopWorld, world, write } from './service-ports-world.ts'

export const NAME_SERVER = '10.53.0.1'
/** The address of each namespace's pod. Its connections are redirected to its sidecar. */
export const PODS = { shop: '10.9.1.1', blog: '10.9.2.1' }
export type Namespace = keyof typeof PODS
const OWN_CALL_PORT = 17_000
const SHOP_IPV6 = 'fd00:9::10:9:1'

export const zone: Record<string, string> = {}
export const outsideCa = newCa()
export const CA_FILE = join(bed.root, 'outside-ca.pem')
export const envoys = {} as Record<Namespace | 'gateway', Envoy>
const servers: { close(): void }[] = []
const sockets = new Set<Socket>()
let nameServer: { close(): void } | undefined

export async function startEgressWorld(): Promise<void> {
  redirectClients()
  redirectIpv6()
  // A sidecar's connection to its own pod has the pod's address too, so only the application's port is redirected.
  execFileSync('nft', [`insert rule ip nat output ip daddr ${PODS.shop} tcp sport != ${OWN_CALL_PORT} accept`])
  execFileSync('ip', ['route', 'add', 'local', '169.254.77.0/24', 'dev', 'lo'])
  const files = {
    '/etc/resolv.conf': `nameserver ${NAME_SERVER}\n`,
    '/etc/ssl/certs/ca-certificates.crt': outsideCa.certPem,
  }
  for (const [index, [path, content]] of Object.entries(files).entries()) {
    writeFileSync(join(bed.root, `mount-${index}`), content)
    execFileSync('mount', ['--bind', join(bed.root, `mount-${index}`), path])
  }
  writeFileSync(CA_FILE, outsideCa.certPem)
  nameServer = await serveZone(NAME_SERVER, 53, zone)
  const ports = { http: 8500, dns: 8600, server: 8300, serf_lan: 8301, serf_wan: 8302, grpc: 8502 }
  world.dc1 = await bed.make({ name: 'dc1', ports })
  world.dc1.startServer()
  await world.dc1.ready()
  await write('service-intentions', '*', { Sources: [{ Name: '*', Action: 'deny' }] })
  await put('/v1/internal/namespace-policies', { Namespace: 'kube-system', NameServers: [NAME_SERVER] })
  await put('/v1/agent/service/register', {
    Kind: 'terminating-gateway',
    Name: 'egress',
    Address: '10.8.0.1',
    Port: 8443,
  })
  const options = { folder: bed.root, datacenter: world.dc1, reports: 'often', flags: ['--drain-time-s', '5'] } as const
  const sidecars = Object.entries(PODS).map(async ([id, Address], index) => {
    const proxy = {
      ...{
        DestinationServiceName: `${id}_web`,
        LocalServicePort: 1,
        Mode: 'transparent',
        Config: { dual_stack: true },
      },
      TransparentProxy: { OutboundListenerPort: 15_001 + index },
    }
    const Meta = { 'pod-uid': id, [POD_NAMESPACE_META_KEY]: id }
    const Service = {
      Kind: 'connect-proxy',
      ID: id,
      Service: `${id}_web-proxy`,
      Address,
      Port: 20_000,
      Meta,
      Proxy: proxy,
    }
    await put('/v1/catalog/register', { Node: 'pods', Address: '127.0.0.1', Service })
    return startEnvoy(bed.programs, { ...options, id, node: 'pods' })
  })
  const [gateway, shop, blog] = await Promise.all([startEnvoy(bed.programs, { ...options, id: 'egress' }), ...sidecars])
  Object.assign(envoys, { gateway, shop, blog })
}

export async function stopEgressWorld(): Promise<void> {
  for (const each of sockets) each.destroy()
  for (const each of [...servers, nameServer]) each?.close()
  await stopWorld()
}

/** Stops the name server while `during` runs. */
export async function withoutDns(during: () => Promise<void>): Promise<void> {
  nameServer?.close()
  await during().finally(async () => (nameServer = await serveZone(NAME_SERVER, 53, zone)))
}

async function listen(server: Server, address: string, port: number): Promise<void> {
  servers.push(server.on('connection', (socket) => sockets.add(socket.on('error', () => socket.destroy()))))
  await once(server.listen(port, address), 'listening')
}

/** Starts a server that speaks first: it sends its name, and then echoes. */
export const serveGreeting = (name: string, address: string, port: number) =>
  listen(
    createServer((socket) => void (socket.write(name) && socket.pipe(socket))),
    address,
    port,
  )

/** Starts an HTTPS server that responds with its name and the client's SNI. */
export function serveHttps(name: string, address: string, port: number, dnsNames: string[], more: TlsOptions = {}) {
  const { certPem: cert, keyPem: key } = createCertificate({ ca: outsideCa, commonName: name, dnsNames })
  const server = createHttpsServer({ cert, key, ...more }, ({ socket }, response) =>
    response.end(`${name} ${(socket as TLSSocket).servername}`),
  )
  return listen(server, address, port)
}

export function dial(from: Namespace, host: string, port: number): Socket {
  const address = zone[host] ?? host
  const localAddress = address.includes(':') ? SHOP_IPV6 : PODS[from]
  const socket = connect({ host: address, port, localAddress, localPort: address === localAddress ? OWN_CALL_PORT : 0 })
  sockets.add(socket)
  return socket.on('error', () => socket.destroy())
}

/** Returns the first data that arrives, or `closed`. */
export const firstData = (socket: Socket): Promise<string> =>
  new Promise((resolve) => {
    socket.once('data', (data) => resolve(String(data))).on('close', () => resolve('closed'))
    socket.on('error', () => socket.destroy())
  })

async function exchange(socket: Socket, host?: string): Promise<string> {
  if (host) socket.write(`GET / HTTP/1.1\r\nHost: ${host}\r\n\r\n`)
  const response = await firstData(socket).finally(() => socket.destroy())
  const status = /^HTTP\/1\.1 (\d+)/.exec(response)?.[1]
  return status === '200' ? response.split('\r\n\r\n')[1]! : (status ?? response)
}

/**
 * Calls `tcp://`, `http://` or `https://host:port` from a pod, and returns the greeting, the body, a status or `closed`.
 * A fragment names the address to dial instead of the host's.
 */
export function call(from: Namespace, url: string): Promise<string> {
  const [, scheme, host = '', port, address] = /^(\w+):\/\/(.*):(\d+)(?:#(.*))?$/.exec(url) ?? []
  const socket = dial(from, address ?? host, Number(port))
  if (scheme === 'https') return exchange(connectTls({ socket, servername: host, ca: outsideCa.certPem }), host)
  return exchange(socket, scheme === 'http' ? `${host}:${port}` : undefined)
}

export async function callAll(from: Namespace, urls: readonly string[]): Promise<Record<string, string>> {
  return Object.fromEntries(await Promise.all(urls.map(async (url) => [url, await call(from, url)])))
}

export const setEgress = (Namespace: Namespace, Egress: string) =>
  put('/v1/internal/namespace-policies', { Namespace, Egress })

const links = new Map<string, object>()

/** Writes a Destination as the controller would for the namespace `shop`, which also lets every service call it. */
export async function declare(name: string, Destination: object, { Protocol = 'tcp', link = {} } = {}): Promise<void> {
  const Name = `shop_${name}`
  await write('service-defaults', Name, { Protocol, Destination, Meta: { [DESTINATION_NAMESPACE_META_KEY]: 'shop' } })
  await write('service-intentions', Name, { Sources: [{ Name: '*', Action: 'allow' }] })
  await write('terminating-gateway', 'egress', { Services: [...links.set(Name, { Name, ...link }).values()] })
}

/** Returns the sum of an Envoy's counters and gauges that match a regex. */
export async function statOf({ admin }: Envoy, filter: string): Promise<number> {
  const text = String((await admin.expect('GET', `/stats?filter=${encodeURIComponent(filter)}`)).body)
  return [...text.matchAll(/: (\d+)$/gm)].reduce((sum, [, value]) => sum + Number(value), 0)
}

/** Waits until a sidecar's active configuration matches. */
export const configured = (envoy: Envoy, pattern: RegExp) =>
  eventually(`the configuration has ${pattern}`, async () => {
    const dump = String((await envoy.admin.expect('GET', '/config_dump')).body)
    return pattern.test(dump) && !dump.includes('warming_state')
  })
