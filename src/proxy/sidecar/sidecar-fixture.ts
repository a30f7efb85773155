/**
 * Two sidecars of a test over real sockets, with certificates of one authority, and what they are told.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { after } from 'node:test'
import { type Clock, codeOf, Metrics, type Random, silentLogger, systemClock, systemRandom } from '#base'
import { createCertificate, createCertificateAuthority, type PemPair } from '#codec'
import { SidecarRuleset } from '#mesh'
import { HANDSHAKE_LIMITS, type HandshakeLimits } from './inbound.ts'
import { Sidecar } from './sidecar.ts'

export const LOOPBACK = '127.0.0.1'
/** So many ports taken in a row are no accident, but a fault of the sidecar. */
const MAX_LISTEN_ATTEMPTS = 3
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

/** Ports that are never chosen again: the sidecar that one was chosen for may not listen at it yet. */
const given = new Set<number>()

/** A port that is free now, below those that the system gives to outgoing connections, which might take it meanwhile. */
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
 * Tells a sidecar a ruleset that has it listen at a free port. Another process may take that port before the sidecar listens,
 * and then another one is chosen.
 *
 * @returns the port
 */
async function applyAtFreePort(proxy: Sidecar, rulesetAt: (port: number) => SidecarRuleset): Promise<number> {
  for (let attempt = 1; ; attempt++) {
    const port = await freePort()
    try {
      await proxy.apply(rulesetAt(port))
      return port
    } catch (error) {
      if (codeOf(error) !== 'LISTEN_IN_USE' || attempt === MAX_LISTEN_ATTEMPTS) throw error
      proxy.close()
    }
  }
}

/** Answers with all that it was sent, when the caller has said that it is all. */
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
  readonly issuer?: PemPair
}

export function rulesetOf({
  service,
  port,
  app = 9,
  upstream,
  rules = [],
  issuer = ca,
  protocol = 'tcp',
}: Wanted): SidecarRuleset {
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
      LocalApp: { Address: LOOPBACK, Port: app, ConnectTimeoutMs: 1_000 },
      Rules: rules,
    },
    Upstreams: upstream ? [{ ID: 'api', Listener: listener, Splits: [{ Weight: 100, Cluster: 'api' }] }] : [],
    Clusters: upstream ? [{ Name: 'api', Targets: [{ ...target, ConnectTimeoutMs: 1_000 }] }] : [],
  }
  return SidecarRuleset.fromJson(JSON.parse(JSON.stringify(plain)), '', { unknownKeys: 'refuse' })
}

interface Change {
  readonly identity?: string
  readonly issuer?: PemPair
  readonly rules?: Wanted['rules']
  readonly protocol?: string
  /** In the place of one that echoes. */
  readonly app?: Server
  /** Of api's sidecar. */
  readonly clock?: Clock
  readonly random?: Random
  readonly limits?: HandshakeLimits
}

/** web's sidecar before api's, over an application that echoes. */
export async function pair(change: Change = {}) {
  const { identity = spiffe('api'), issuer = ca, rules = [], protocol = 'tcp' } = change
  const app = await listening(change.app ?? echoAtEnd())
  const [api, web] = [sidecar(change), sidecar()]
  const apiPort = await applyAtFreePort(api.proxy, (port) =>
    rulesetOf({ service: 'api', port, app, rules, issuer, protocol }),
  )
  // Nobody calls web from the mesh, so the system may choose that port.
  const upstreamPort = await applyAtFreePort(web.proxy, (port) =>
    rulesetOf({ service: 'web', port: 0, upstream: { port, to: apiPort, identity } }),
  )
  return { api, web, app, apiPort, upstreamPort }
}

/** Sends all, says that it is all, and reads until the end. @param at - a port, or the path of a Unix socket */
export async function call(at: number | string, sent: Buffer): Promise<Buffer> {
  const where = typeof at === 'string' ? { path: at } : { host: LOOPBACK, port: at }
  const socket: Socket = connect({ ...where, allowHalfOpen: true })
  socket.end(sent)
  const parts: Buffer[] = []
  for await (const part of socket) parts.push(part)
  return Buffer.concat(parts)
}

/** What an intention says of one caller. */
export const rule = (source: string, Action: string) => ({ Source: source, Principal: `^${spiffe(source)}$`, Action })
