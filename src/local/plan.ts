/**
 * The plan of a local federation: its datacenters, ports and directories. The plan is saved, so that `-data-dir` can
 * resume the federation.
 */
import { mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { errorCodeOf, errorMessageOf, replaceFile } from '#base'
import type { TunnelRole } from '#mesh'
import { localError } from './errors.ts'
import { findFreePorts, requireFreePort } from './free-ports.ts'

/** A server's TCP ports, all on loopback. The Serf ports also use UDP. */
export interface ServerPorts {
  readonly http: number
  readonly dns: number
  readonly server: number
  readonly serfLan: number
  readonly serfWan: number
  /** The managed etcd member's ports, used if there are several servers. */
  readonly etcdClient: number
  readonly etcdPeer: number
  /** The port of the mesh gateway registered with this server. Only the first two servers have a gateway. */
  readonly gateway: number
}

/** The ports of a datacenter's first server, plus the ports of the datacenter's demo service and its sidecar. */
export interface DatacenterPorts extends ServerPorts {
  readonly demo: number
  /** The inbound mTLS listener of the demo service's sidecar. */
  readonly sidecar: number
  /** The sidecar's upstream listener for the next datacenter's demo service. */
  readonly upstream: number
}

/** Additional ports used if Envoy is the data plane. */
export interface EnvoyPorts {
  /** The xDS port of each server. */
  readonly grpc: readonly number[]
  /** Envoy admin ports: the sidecar's first, then the gateways'. */
  readonly admin: readonly number[]
}

export interface ServerPlan {
  readonly node: string
  readonly ports: ServerPorts
}

export interface DatacenterPlan {
  readonly name: string
  readonly primary: boolean
  /** Node name of the first server. */
  readonly node: string
  /** The datacenter's servers other than the first. */
  readonly others: readonly ServerPlan[]
  /** The directory for configuration, certificates, data and logs. */
  readonly directory: string
  readonly ports: DatacenterPorts
  /** The ports for Envoy. Undefined if the built-in proxies are the data plane. */
  readonly envoy?: EnvoyPorts
  /** The role of the mesh gateways, if the secondaries are outbound-only. */
  readonly tunnels?: TunnelRole
}

/** The federation's optional security features. TLS between servers is always enabled. */
export interface LocalSecuritySettings {
  /** Whether ACLs are enabled, with a default deny policy. */
  readonly acls: boolean
  readonly gossipEncryption: boolean
}

export interface LocalFederationPlan extends LocalSecuritySettings {
  /** The federation's datacenters. The first entry is the primary. */
  readonly datacenters: readonly DatacenterPlan[]
}

const SERVER_PORT_USES: readonly (keyof ServerPorts)[] = [
  'http',
  'dns',
  'server',
  'serfLan',
  'serfWan',
  'etcdClient',
  'etcdPeer',
  'gateway',
]
export const DATACENTER_PORT_NAMES: readonly (keyof DatacenterPorts)[] = [
  ...SERVER_PORT_USES,
  'demo',
  'sidecar',
  'upstream',
]
/** Maximum number of datacenters on one host. */
export const MAX_DATACENTERS = 16
/** Maximum number of servers per datacenter on one host. */
export const MAX_SERVERS_PER_DATACENTER = 7
/** With -base-port, the distance between two datacenters' first ports is a multiple of this number. */
const BASE_PORT_STEP = 20
const PLAN_FILE = 'plan.json'

/** Parses a comma-separated list of datacenter names. @throws UP_DATACENTERS */
export function parseDatacenters(text: string): readonly string[] {
  const names = text.split(',').map((name) => name.trim())
  const fail = (reason: string) => localError('UP_DATACENTERS', { value: text, reason })
  if (names.length < 2) throw fail('a federation needs at least two datacenters')
  if (names.length > MAX_DATACENTERS) throw fail(`more than ${MAX_DATACENTERS} datacenters`)
  for (const name of names) if (!/^[a-z0-9_-]{1,63}$/.test(name)) throw fail(`"${name}" is not a valid datacenter name`)
  if (new Set(names).size !== names.length) throw fail('a name is duplicated')
  return names
}

/**
 * Returns the datacenter that the demo service of `plan` calls. Each datacenter calls the next one, and the last calls
 * the first.
 */
export function demoUpstreamDatacenter({ datacenters }: LocalFederationPlan, plan: DatacenterPlan): DatacenterPlan {
  const next = datacenters[(datacenters.indexOf(plan) + 1) % datacenters.length]
  return next ?? plan
}

/**
 * Maximum number of mesh gateways per datacenter. With two gateways, one remains if a server fails together with the
 * gateway registered on it.
 */
const MAX_GATEWAYS = 2

/** Returns the servers that have a mesh gateway. */
export function serversWithMeshGateway(plan: DatacenterPlan): readonly ServerPlan[] {
  return datacenterServers(plan).slice(0, MAX_GATEWAYS)
}

/** Returns all servers of a datacenter, in order. */
export function datacenterServers({ node, ports, others }: DatacenterPlan): readonly ServerPlan[] {
  return [{ node, ports }, ...others]
}

function serverPortsFrom(numbers: readonly number[]): ServerPorts {
  const [http = 0, dns = 0, server = 0, serfLan = 0, serfWan = 0, etcdClient = 0, etcdPeer = 0, gateway = 0] = numbers
  return { http, dns, server, serfLan, serfWan, etcdClient, etcdPeer, gateway }
}

function portsFrom(numbers: readonly number[]): DatacenterPorts {
  const [demo = 0, sidecar = 0, upstream = 0] = numbers.slice(SERVER_PORT_USES.length)
  return { ...serverPortsFrom(numbers), demo, sidecar, upstream }
}

/**
 * Creates the plan of a new federation.
 *
 * @param size.servers - servers per datacenter
 * @param size.basePort - first port of the first datacenter, or undefined for any free ports
 * @param size.envoy - whether Envoy is the data plane
 * @throws UP_NO_FREE_PORT, UP_SERVERS
 */
export async function createFederationPlan(
  root: string,
  names: readonly string[],
  {
    servers,
    basePort,
    outboundOnly = false,
    envoy = outboundOnly,
  }: {
    readonly servers: number
    readonly basePort: number | undefined
    readonly envoy?: boolean
    readonly outboundOnly?: boolean
  },
  safeguards: LocalSecuritySettings,
): Promise<LocalFederationPlan> {
  if (!Number.isInteger(servers) || servers < 1 || servers > MAX_SERVERS_PER_DATACENTER) {
    throw localError('UP_SERVERS', { value: servers, limit: MAX_SERVERS_PER_DATACENTER })
  }
  const ofServers = DATACENTER_PORT_NAMES.length + (servers - 1) * SERVER_PORT_USES.length
  const uses = ofServers + (envoy ? servers + 1 + MAX_GATEWAYS : 0)
  const step = Math.ceil(uses / BASE_PORT_STEP) * BASE_PORT_STEP
  const free = basePort === undefined ? await findFreePorts(names.length * uses) : undefined
  const datacenters = names.map((name, index): DatacenterPlan => {
    const numbers = Array.from(
      { length: uses },
      (_, use) => free?.[index * uses + use] ?? (basePort ?? 0) + index * step + use,
    )
    const others = Array.from({ length: servers - 1 }, (_, other) => ({
      node: nodeName(name, other + 1, servers),
      ports: serverPortsFrom(numbers.slice(DATACENTER_PORT_NAMES.length + other * SERVER_PORT_USES.length)),
    }))
    return {
      name,
      primary: index === 0,
      node: nodeName(name, 0, servers),
      others,
      directory: join(root, name),
      ports: portsFrom(numbers),
      ...(outboundOnly && { tunnels: index === 0 ? 'accept' : 'outbound' }),
      ...(envoy
        ? { envoy: { grpc: numbers.slice(ofServers, ofServers + servers), admin: numbers.slice(ofServers + servers) } }
        : {}),
    }
  })
  return { ...safeguards, datacenters }
}

/**
 * Returns a server's node name. If a datacenter has several servers, they are named like the pods of a Kubernetes
 * StatefulSet.
 */
function nodeName(datacenter: string, position: number, servers: number): string {
  return servers === 1 ? `server-${datacenter}` : `consul-server-${position}`
}

/**
 * Verifies that all ports of a plan are free.
 *
 * @throws UP_PORT_TAKEN for the first port that is in use
 */
export async function requirePortsFree(plan: LocalFederationPlan): Promise<void> {
  for (const { name, ports, others, envoy } of plan.datacenters) {
    for (const port of [...(envoy?.grpc ?? []), ...(envoy?.admin ?? [])])
      await requireFreePort(port, `envoy of ${name}`)
    for (const use of DATACENTER_PORT_NAMES) await requireFreePort(ports[use], `${use} of ${name}`)
    for (const other of others) {
      for (const use of SERVER_PORT_USES) await requireFreePort(other.ports[use], `${use} of ${other.node} in ${name}`)
    }
  }
}

/** Saves a plan in the data directory, so that the federation can be resumed. */
export function saveFederationPlan(root: string, plan: LocalFederationPlan): void {
  mkdirSync(root, { recursive: true, mode: 0o700 })
  for (const { directory } of plan.datacenters) mkdirSync(directory, { recursive: true, mode: 0o700 })
  const path = join(root, PLAN_FILE)
  replaceFile(path, `${JSON.stringify(plan, null, 2)}\n`)
}

const isEnvoyPorts = ({ grpc, admin }: EnvoyPorts): boolean =>
  [grpc, admin].every((ports) => Array.isArray(ports) && ports.every(Number.isInteger))

function isPlan(value: unknown): value is LocalFederationPlan {
  if (typeof value !== 'object' || value === null || !('datacenters' in value)) return false
  if (!('acls' in value) || !('gossipEncryption' in value)) return false
  const { datacenters, acls, gossipEncryption } = value
  return (
    typeof acls === 'boolean' &&
    typeof gossipEncryption === 'boolean' &&
    Array.isArray(datacenters) &&
    datacenters.length >= 2 &&
    datacenters.every(
      (entry: DatacenterPlan | null) =>
        typeof entry?.name === 'string' &&
        typeof entry.node === 'string' &&
        DATACENTER_PORT_NAMES.every((use) => Number.isInteger(entry.ports?.[use])) &&
        (entry.envoy === undefined || isEnvoyPorts(entry.envoy)) &&
        Array.isArray(entry.others) &&
        entry.others.every(
          (other: ServerPlan | null) =>
            typeof other?.node === 'string' && SERVER_PORT_USES.every((use) => Number.isInteger(other.ports?.[use])),
        ),
    )
  )
}

/**
 * Reads the plan in a data directory, with the paths as last saved. Returns undefined if there is none.
 *
 * @throws UP_PLAN_UNREADABLE
 */
export function readFederationPlan(root: string): LocalFederationPlan | undefined {
  const path = join(root, PLAN_FILE)
  let parsed: unknown
  try {
    parsed = JSON.parse(readFileSync(path, 'utf8'))
  } catch (error) {
    if (errorCodeOf(error) === 'ENOENT') return undefined
    throw localError('UP_PLAN_UNREADABLE', { path, reason: errorMessageOf(error) }, error)
  }
  if (!isPlan(parsed)) throw localError('UP_PLAN_UNREADABLE', { path, reason: 'not a valid federation plan' })
  return {
    ...parsed,
    datacenters: parsed.datacenters.map((entry, index) => ({
      ...entry,
      primary: index === 0,
    })),
  }
}
