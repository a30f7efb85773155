/**
 * Test fixture: two sidecars on real sockets, with certificates from one CA, and their proxy configs.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { after } from 'node:test'
import { type Clock, errorCodeOf, Metrics, type Random, silentLogger, systemClock, systemRandom } from '#base'
import { createCertificate, createCertificateAuthority, type PemCertAndKey } from '#codec'
import { BuiltInSidecarConfig } from '#mesh'
import { HANDSHAKE_LIMITS, type HandshakeLimits } from '../inbound.ts'
import { Sidecar } from '../sidecar.ts'

export const LOOPBACK = '127.0.0.1'
/** This many ports in use in a row indicate a bug in the sidecar, not bad luck. */
const MAX_LISTEN_ATTEMPTS = 3
/** Long, because it includes a TLS handshake, during which a busy machine can pause the test for seconds. */
const CONNECT_TIMEOUT_MS = 30_000
const environment = { clock: systemClock, random: systemRandom }
const ca = createCertificateAuthority({ days: 1, domain: 'consul' }, environment)
export const otherCa = createCertificateAuthority({ days: 1, domain: 'consul' }, environment)
export const spiffe = (service: string) => `spiffe://trust.consul/ns/default/dc/dc1/svc/${service}`
const closers: (() => unknown)[] = []
after(async () => {
  for (const close of closers) await close()
})

export function sidecar({ clock = systemClock, random = systemRandom, limits = HANDSHAKE_LIMITS }: Change = {}): {
  proxy: Sidecar
  metrics: Metrics
} {
  const metrics = new Metrics()
  const proxy = new Sidecar({ clock, random, log: silentLogger, metrics }, limits)
  closers.push(() => proxy.close())
  return { proxy, metrics }
}

export async function listening(server: Server): Promise<number> {
  const sockets = new Set<Socket>()
  server.on('connection', (socket) => sockets.add(socket.once('close', () => sockets.delete(socket))))
  server.listen(0, LOOPBACK)
  await once(server, 'listening')
  // This hook runs before those of a test file, so it cannot wait for them to close their connections.
  closers.push(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  const address = server.address()
  assert.ok(typeof address === 'object' && address !== null)
  return address.port
}

/** Ports that were already handed out. They are never reused, because their sidecar may not be listening yet. */
const given = new Set<number>()

/** Returns a free port below the ephemeral range, so that no outgoing connection takes it in the meantime. */
export async function freePort(): Promise<number> {
  for (;;) {
    const port = 16_000 + systemRandom.int(16_000)
    if (given.has(port)) continue
    given.add(port)
    const server = createServer()
    const isFree = await new Promise<boolean>((resolve) => {
      server.once('error', () => resolve(false)).listen(port, LOOPBACK, () => resolve(true))
    })
    if (!isFree) continue
    server.close()
    await once(server, 'close')
    return port
  }
}

/**
 * Applies a config that makes a sidecar listen on a free port. Picks another port if a different process takes it
 * first.
 *
 * @returns the port
 */
async function applyAtFreePort(proxy: Sidecar, configAt: (port: number) => BuiltInSidecarConfig): Promise<number> {
  for (let attempt = 1; ; attempt++) {
    const port = await freePort()
    try {
      await proxy.apply(configAt(port))
      return port
    } catch (error) {
      if (errorCodeOf(error) !== 'LISTEN_IN_USE' || attempt === MAX_LISTEN_ATTEMPTS) throw error
      proxy.close()
    }
  }
}

/** A server that echoes everything that it received once the client half-closes. */
export function echoAtEnd(): Server {
  return createServer({ allowHalfOpen: true }, async (socket) => {
    const parts: Buffer[] = []
    for await (const part of socket.iterator({ destroyOnReturn: false })) parts.push(part)
    socket.end(Buffer.concat(parts))
  })
}

interface Rule {
  readonly Source: string
  readonly Principal: string
  readonly Action: string
  readonly Permissions?: readonly object[]
}

export interface Wanted {
  readonly service: string
  readonly port: number
  readonly app?: number
  readonly upstream?: { readonly port: number; readonly to: number; readonly identity: string }
  readonly rules?: readonly Rule[]
  readonly protocol?: string
  readonly issuer?: PemCertAndKey
}

export function sidecarConfigOf({
  service,
  port,
  app = 9,
  upstream,
  rules = [],
  issuer = ca,
  protocol = 'tcp',
}: Wanted): BuiltInSidecarConfig {
  const leaf = createCertificate(
    {
      ca: issuer,
      commonName: service,
      dnsNames: [],
      ipAddresses: [],
      uris: [spiffe(service)],
      days: 1,
      serverAuth: true,
      clientAuth: true,
    },
    environment,
  )
  const endpoint = { Address: LOOPBACK, Port: upstream?.to ?? 0, Healthy: true, Weight: 1 }
  const target = { Name: 'api', SNI: 'api', SpiffeIDs: [upstream?.identity], Gateway: 'none', Endpoints: [endpoint] }
  const listener = { Address: LOOPBACK, Port: upstream?.port, Name: 'api' }
  const plain = {
    Kind: 'connect-proxy',
    Service: service,
    TrustDomain: 'trust.consul',
    Leaf: { CertPEM: leaf.certPem, PrivateKeyPEM: leaf.keyPem },
    Roots: [ca.certPem],
    Public: {
      Name: service,
      Address: LOOPBACK,
      Port: port,
      Protocol: protocol,
      DefaultAllow: true,
      LocalApp: { Address: LOOPBACK, Port: app, ConnectTimeoutMs: CONNECT_TIMEOUT_MS },
      Rules: rules,
    },
    Upstreams: upstream ? [{ ID: 'api', Listener: listener, Splits: [{ Weight: 100, Cluster: 'api' }] }] : [],
    Clusters: upstream ? [{ Name: 'api', Targets: [{ ...target, ConnectTimeoutMs: CONNECT_TIMEOUT_MS }] }] : [],
  }
  return BuiltInSidecarConfig.fromJson(JSON.parse(JSON.stringify(plain)), '', { unknownKeys: 'refuse' })
}

interface Change {
  readonly identity?: string
  readonly issuer?: PemCertAndKey
  readonly rules?: Wanted['rules']
  readonly protocol?: string
  /** Replaces the echo server. */
  readonly app?: Server
  /** The clock of api's sidecar. */
  readonly clock?: Clock
  readonly random?: Random
  readonly limits?: HandshakeLimits
}

/** Starts web's sidecar, with api's sidecar as its upstream and an echo server as api's application. */
export async function pair(change: Change = {}) {
  const { identity = spiffe('api'), issuer = ca, rules = [], protocol = 'tcp' } = change
  const app = await listening(change.app ?? echoAtEnd())
  const [api, web] = [sidecar(change), sidecar()]
  const apiPort = await applyAtFreePort(api.proxy, (port) =>
    sidecarConfigOf({ service: 'api', port, app, rules, issuer, protocol }),
  )
  // Nothing calls web from the mesh, so its public listener can use an ephemeral port.
  const upstreamPort = await applyAtFreePort(web.proxy, (port) =>
    sidecarConfigOf({ service: 'web', port: 0, upstream: { port, to: apiPort, identity } }),
  )
  return { api, web, app, apiPort, upstreamPort }
}

/**
 * Sends the data, half-closes, and reads the whole response.
 *
 * @param at - a port, or the path of a Unix socket
 */
export async function call(at: number | string, sent: Buffer): Promise<Buffer> {
  const where = typeof at === 'string' ? { path: at } : { host: LOOPBACK, port: at }
  const socket: Socket = connect({ ...where, allowHalfOpen: true })
  socket.end(sent)
  const parts: Buffer[] = []
  for await (const part of socket) parts.push(part)
  return Buffer.concat(parts)
}

/** An intention rule for one caller. */
export const rule = (source: string, Action: string) => ({ Source: source, Principal: `^${spiffe(source)}$`, Action })
