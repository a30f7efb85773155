/**
 * The services of a peered mesh: an application for each protocol behind one Envoy sidecar, and a caller "web" with an
 * upstream for each of the peer's applications in each gateway mode.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect } from 'node:net'
import { type Duplex, Readable } from 'node:stream'
import { ACLToken } from '#codec'
import { findFreePorts } from '#local'
import { runCommand } from '../../src/cli/testing/run-command.ts'
import { startEnvoy } from './envoy.ts'
import { eventually } from './eventually.ts'
import type { TestBed } from './federation.ts'
import { assertEchoes, STREAM_APPLICATIONS, STREAM_PROTOCOLS, type StreamProtocol, startStream } from './held-stream.ts'
import type { Mesh } from './peered-meshes.ts'

const LOOPBACK = '127.0.0.1'
const CALL_TIMEOUT_MS = 10_000
const COMMAND_TIMEOUT_MS = 90_000
const APPLICATIONS = { tcp: 'tcp', http: 'http', grpc: 'grpc', spare: 'http' } as const
type Application = keyof typeof APPLICATIONS

/** An upstream of "web" in the peer. The service has its protocol's name. */
export interface PeerRoute {
  readonly name: string
  readonly protocol: StreamProtocol
  readonly port: number
}

export interface PeerServices {
  readonly routes: readonly PeerRoute[]
  /** The upstream for this mesh's own service "http". */
  readonly ownHttp: number
  /** Each application's port, with which an HTTP application responds. */
  readonly ports: ReadonlyMap<Application, number>
}

/** Runs a command line that must succeed, with `entry` as its input. @returns its output */
export async function hanse({ datacenter, token }: Mesh, line: string, entry = {}): Promise<string> {
  const env = { CONSUL_HTTP_ADDR: `${LOOPBACK}:${datacenter.ports.http}`, CONSUL_HTTP_TOKEN: token }
  const { status, both } = await runCommand(line.split(' '), {
    env,
    stdin: Readable.from([JSON.stringify(entry)]),
    signal: AbortSignal.timeout(COMMAND_TIMEOUT_MS),
  })
  assert.equal(status, 0, `hanse ${line}: ${both}`)
  return both
}

export const exportServices = (mesh: Mesh, names: readonly string[]): Promise<string> =>
  hanse(mesh, 'config write -wait -', {
    Kind: 'exported-services',
    Name: 'default',
    Services: names.map((Name) => ({ Name, Consumers: [{ Peer: mesh.peerName }] })),
  })

/** Starts the services. The check of an application's sidecar has the application's name. */
export async function startPeerServices(bed: TestBed, mesh: Mesh): Promise<PeerServices> {
  const { datacenter, peerName } = mesh
  const put = (path: string, body: object) => datacenter.client.expect('PUT', `/v1/${path}`, { body })
  const [shared = 0, web = 0, ownHttp = 0, ...free] = await findFreePorts(9)
  const registerSidecar = (name: string, Port: number, proxy: object) =>
    put('agent/service/register', {
      Kind: 'connect-proxy',
      Name: `${name}-sidecar-proxy`,
      Address: LOOPBACK,
      Port,
      Proxy: { DestinationServiceName: name, ...proxy },
      Check: { CheckID: name, Name: 'alive', TTL: '1h', Status: 'passing' },
    })
  async function startSidecar(names: readonly string[]): Promise<void> {
    const body = { Local: true, ServiceIdentities: names.map((ServiceName) => ({ ServiceName })) }
    const { SecretID: token } = await datacenter.client.send('PUT', { path: '/v1/acl/token', kind: ACLToken }, { body })
    await startEnvoy(bed.programs, { folder: bed.root, datacenter, id: `${names[0]}-sidecar-proxy`, token })
  }

  const ports = new Map<Application, number>()
  const names = Object.keys(APPLICATIONS) as Application[]
  for (const Name of names) {
    const application = STREAM_APPLICATIONS[APPLICATIONS[Name]]().on('connection', (socket) => socket.unref())
    await once(application.listen(0, LOOPBACK).unref(), 'listening')
    const { port: Port } = application.address() as AddressInfo
    ports.set(Name, Port)
    await put('agent/service/register', { Name, Address: LOOPBACK, Port })
    const Config =
      Name === names[0] ? { additional_proxy_ids: names.slice(1).map((each) => `${each}-sidecar-proxy`) } : {}
    await registerSidecar(Name, shared, { LocalServicePort: Port, Config })
  }
  const upstreams = ['remote', 'local'].flatMap((Mode) =>
    STREAM_PROTOCOLS.map((DestinationName) => ({
      DestinationName,
      DestinationPeer: peerName,
      LocalBindPort: free.pop() ?? 0,
      MeshGateway: { Mode },
    })),
  )
  const Upstreams = [...upstreams, { DestinationName: 'http', LocalBindPort: ownHttp }]
  await registerSidecar('web', web, { LocalServicePort: 1, Upstreams })
  await Promise.all([startSidecar(names), startSidecar(['web'])])
  const routes = upstreams.map(({ DestinationName: protocol, LocalBindPort: port, MeshGateway }) => ({
    name: `${protocol} in ${peerName} (${MeshGateway.Mode})`,
    protocol,
    port,
  }))
  return { routes, ownHttp, ports }
}

/** Sets the applications' protocols. In a federation, write them in the primary. */
export async function writeProtocols({ datacenter }: Pick<Mesh, 'datacenter'>): Promise<void> {
  for (const [Name, Protocol] of Object.entries(APPLICATIONS))
    await datacenter.client.expect('PUT', '/v1/config', { body: { Kind: 'service-defaults', Name, Protocol } })
}

/** Opens a stream that echoes, on a new connection. */
export async function openStream({ name, protocol, port }: PeerRoute): Promise<{ stream: Duplex; close(): void }> {
  const socket = connect(port, LOOPBACK).unref()
  const timer = setTimeout(() => socket.destroy(), CALL_TIMEOUT_MS)
  try {
    const stream = await startStream(protocol, socket)
    await assertEchoes(stream)
    return { stream, close: () => socket.destroy() }
  } catch (cause) {
    socket.destroy()
    throw new Error(`the call to ${name} failed: ${String(cause).replace(/\s+/g, ' ').slice(0, 300)}`, { cause })
  } finally {
    clearTimeout(timer)
  }
}

export const callOnce = async (route: PeerRoute): Promise<void> => (await openStream(route)).close()

export const untilCallsWork = (routes: readonly PeerRoute[]): Promise<number> =>
  eventually('all calls work', () => Promise.all(routes.map(callOnce)), { pollMs: 100, timeoutMs: 20_000 })
