/**
 * Two independent meshes on loopback, each with one server and ACLs that deny by default.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { ACLToken, PeeringInfo, PeeringWriteReply } from '#codec'
import { findFreePorts } from '#local'
import { type Datacenter, type DatacenterOptions, newCa, newGossipKey, type Ports } from './datacenter.ts'
import { type Envoy, startEnvoy } from './envoy.ts'
import { eventually } from './eventually.ts'
import type { TestBed } from './federation.ts'

export interface Mesh {
  readonly datacenter: Datacenter
  /** The management token, which the datacenter's client uses. */
  readonly token: string
  /** This mesh's name for the other one. */
  readonly peerName: string
  readonly gateway: (Envoy & { readonly port: number }) | undefined
}

export interface PeeredMeshOptions extends Partial<Pick<DatacenterOptions, 'ca' | 'gossipKey' | 'serverProgram'>> {
  /** Starts an Envoy mesh gateway in each mesh, and sends the stream through them. */
  readonly gateways?: boolean
  readonly settings?: Readonly<Record<string, unknown>>
}

const GATEWAY_RULES = `service "mesh-gateway" { policy = "write" } node_prefix "" { policy = "read" }
  service_prefix "" { policy = "read" }`

/** Gives a mesh's gateways their ACL policy, and sends the stream through them. In a federation, pass the primary. */
export async function prepareGateways({ client }: Datacenter): Promise<void> {
  await client.expect('PUT', '/v1/acl/policy', { body: { Name: 'gateway', Rules: GATEWAY_RULES } })
  await client.expect('PUT', '/v1/config', { body: { Kind: 'mesh', Peering: { PeerThroughMeshGateways: true } } })
}

/** Starts an Envoy mesh gateway on a new port. It is healthy once it listens, and its check has its ID. */
export async function startGateway(bed: TestBed, datacenter: Datacenter, id = 'mesh-gateway') {
  const { client } = datacenter
  let token = ''
  await eventually('the gateway has a token', async () => {
    const body = { Local: true, Policies: [{ Name: 'gateway' }] }
    token = (await client.send('PUT', { path: '/v1/acl/token', kind: ACLToken }, { body })).SecretID
  })
  const [port = 0] = await findFreePorts(1)
  const address = { Address: '127.0.0.1', Port: port }
  const body = {
    Kind: 'mesh-gateway',
    Name: 'mesh-gateway',
    ID: id,
    ...address,
    TaggedAddresses: { lan: address, wan: address },
    Meta: { 'consul-wan-federation': '1' },
    Check: { CheckID: id, Name: 'listening', TTL: '1h' },
  }
  await client.expect('PUT', '/v1/agent/service/register', { body })
  const envoy = await startEnvoy(bed.programs, { folder: bed.root, datacenter, id, token })
  await client.expect('PUT', `/v1/agent/check/pass/${id}`)
  return { ...envoy, port }
}

export async function newPorts(): Promise<Ports> {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0] = await findFreePorts(6)
  return { http, dns, server, serf_lan, serf_wan, grpc }
}

export const aclSettings = (token: string) => ({
  enabled: true,
  default_policy: 'deny',
  tokens: { initial_management: token, agent: token },
})

/** Starts one mesh. `bed.stop()` stops it. */
export async function startMesh(
  bed: TestBed,
  name: string,
  peerName: string,
  options: PeeredMeshOptions = {},
): Promise<Mesh> {
  const token = randomUUID()
  const datacenter = await bed.make({
    name,
    primary: name,
    ca: options.ca ?? newCa(),
    gossipKey: options.gossipKey ?? newGossipKey(),
    ports: await newPorts(),
    token,
    ...(options.serverProgram && { serverProgram: options.serverProgram }),
    settings: { acl: aclSettings(token), connect: { enabled: true }, ...options.settings },
  })
  datacenter.startServer()
  await datacenter.ready()
  await eventually(`the server of ${name} is in its catalog`, async () =>
    assert.notDeepEqual(await datacenter.client.json('GET', '/v1/catalog/service/consul'), []),
  )
  if (options.gateways) await prepareGateways(datacenter)
  return {
    datacenter,
    token,
    peerName,
    gateway: options.gateways ? await startGateway(bed, datacenter) : undefined,
  }
}

/** Reads a mesh's record of the other one. */
export const peeringOf = ({ datacenter, peerName }: Mesh): Promise<PeeringInfo> =>
  datacenter.client.get({ path: `/v1/peering/${peerName}`, kind: PeeringInfo })

export async function generateToken({ datacenter, peerName: PeerName }: Mesh, fields: object = {}): Promise<string> {
  const reply = await datacenter.client.json('POST', '/v1/peering/token', { body: { PeerName, ...fields } })
  return PeeringWriteReply.fromJson(reply, 'reply', { unknownKeys: 'refuse' }).PeeringToken
}

/** Peers two meshes, with relays if they have gateways, and waits until both are active and have the other's roots. */
export async function peer(acceptor: Mesh, dialer: Mesh): Promise<void> {
  const Meta = dialer.gateway && { 'hanse/relay': 'true' }
  const body = { PeerName: dialer.peerName, Meta, PeeringToken: await generateToken(acceptor, { Meta }) }
  await dialer.datacenter.client.expect('POST', '/v1/peering/establish', { body })
  await eventually('the peering is active', async () => {
    for (const { State, PeerCAPems, StreamStatus } of await Promise.all([acceptor, dialer].map(peeringOf))) {
      assert.equal(State, 'ACTIVE', StreamStatus.LastError)
      assert.ok(PeerCAPems?.length)
    }
  })
}

/** As in the recordings, the acceptor is dc1 and calls its peer "front", and the dialer is dc2 and calls it "shop". */
export async function startPeeredMeshes(bed: TestBed, options: PeeredMeshOptions = {}) {
  const [acceptor, dialer] = await Promise.all([
    startMesh(bed, 'dc1', 'front', options),
    startMesh(bed, 'dc2', 'shop', options),
  ])
  return { acceptor, dialer, peer: () => peer(acceptor, dialer) }
}
