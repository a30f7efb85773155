/**
 * The plan of a local federation: which datacenters, which ports, where their files are. Written down, so that
 * `-data-dir` resumes where it was.
 */
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { codeOf, messageOf } from '#base'
import { localError } from './errors.ts'
import { freePorts, requireFree } from './free-ports.ts'

/** TCP ports of a server, all on loopback; serf ports are UDP too. */
export interface ServerPorts {
  readonly http: number
  readonly dns: number
  readonly server: number
  readonly serfLan: number
  readonly serfWan: number
  /** The port of the member of etcd beside it, where there are several servers. */
  readonly etcdClient: number
  readonly etcdPeer: number
  /** The port of the mesh gateway that is registered with it; the first two servers have one. */
  readonly gateway: number
}

/** Ports of a datacenter's first server, and of the programs that a datacenter has only once. */
export interface DatacenterPorts extends ServerPorts {
  readonly demo: number
  /** Where the demo service's sidecar takes calls from other sidecars. */
  readonly sidecar: number
  /** Where that sidecar takes the demo service's calls to the one of the next datacenter. */
  readonly upstream: number
}

/** What Envoy needs besides, where it carries the mesh. */
export interface EnvoyPorts {
  /** Where each server tells Envoys their configuration. */
  readonly grpc: readonly number[]
  /** The admin interface of the sidecar's Envoy, then those of the gateways. */
  readonly admin: readonly number[]
}

export interface ServerPlan {
  readonly node: string
  readonly ports: ServerPorts
}

export interface DatacenterPlan {
  readonly name: string
  readonly primary: boolean
  /** Node name of its first server. */
  readonly node: string
  /** Its servers after the first. */
  readonly others: readonly ServerPlan[]
  /** Its files: configuration, certificates, data, logs. */
  readonly directory: string
  readonly ports: DatacenterPorts
  /** Absent where the built-in proxies carry the mesh. */
  readonly envoy?: EnvoyPorts
}

/** Which protections the federation has, beside TLS between servers, which cannot be turned off. */
export interface Safeguards {
  /** Access control that denies by default. */
  readonly acls: boolean
  readonly gossipEncryption: boolean
}

export interface LocalPlan extends Safeguards {
  /** The first is the primary. */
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
export const PORT_USES: readonly (keyof DatacenterPorts)[] = [...SERVER_PORT_USES, 'demo', 'sidecar', 'upstream']
/** Most datacenters on one machine. */
export const MAX_DATACENTERS = 16
/** Most servers of one datacenter on one machine. */
export const MAX_SERVERS = 7
/** With -base-port the ports of each datacenter begin a multiple of this apart. */
const BASE_PORT_STEP = 20
const PLAN_FILE = 'plan.json'

/** Reads names of datacenters that are separated by commas. @throws UP_DATACENTERS */
export function parseDatacenters(text: string): readonly string[] {
  const names = text.split(',').map((name) => name.trim())
  const fail = (reason: string) => localError('UP_DATACENTERS', { value: text, reason })
  if (names.length < 2) throw fail('a federation needs at least two')
  if (names.length > MAX_DATACENTERS) throw fail(`more than ${MAX_DATACENTERS}`)
  for (const name of names) if (!/^[a-z0-9_-]{1,63}$/.test(name)) throw fail(`"${name}" is no datacenter name`)
  if (new Set(names).size !== names.length) throw fail('a name stands there twice')
  return names
}

/** The datacenter whose demo service the one of `plan` calls: each calls the next, the last the first. */
export function calledFrom({ datacenters }: LocalPlan, plan: DatacenterPlan): DatacenterPlan {
  const next = datacenters[(datacenters.indexOf(plan) + 1) % datacenters.length]
  return next ?? plan
}

/** Two gateways, so that one may be gone with its server. */
const MAX_GATEWAYS = 2

/** The servers that a mesh gateway is registered with. */
export function gatewayServersOf(plan: DatacenterPlan): readonly ServerPlan[] {
  return serversOf(plan).slice(0, MAX_GATEWAYS)
}

/** All servers of a datacenter, the first one first. */
export function serversOf({ node, ports, others }: DatacenterPlan): readonly ServerPlan[] {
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
 * @param size.servers - of each datacenter
 * @param size.basePort - first port of the first datacenter; undefined: free ones
 * @param size.envoy - whether Envoy carries the mesh
 * @throws UP_NO_FREE_PORT, UP_SERVERS
 */
export async function makePlan(
  root: string,
  names: readonly string[],
  {
    servers,
    basePort,
    envoy = false,
  }: { readonly servers: number; readonly basePort: number | undefined; readonly envoy?: boolean },
  safeguards: Safeguards,
): Promise<LocalPlan> {
  if (!Number.isInteger(servers) || servers < 1 || servers > MAX_SERVERS) {
    throw localError('UP_SERVERS', { value: servers, limit: MAX_SERVERS })
  }
  const ofServers = PORT_USES.length + (servers - 1) * SERVER_PORT_USES.length
  const uses = ofServers + (envoy ? servers + 1 + MAX_GATEWAYS : 0)
  const step = Math.ceil(uses / BASE_PORT_STEP) * BASE_PORT_STEP
  const free = basePort === undefined ? await freePorts(names.length * uses) : undefined
  const datacenters = names.map((name, index) => {
    const numbers = Array.from(
      { length: uses },
      (_, use) => free?.[index * uses + use] ?? (basePort ?? 0) + index * step + use,
    )
    const others = Array.from({ length: servers - 1 }, (_, other) => ({
      node: nodeName(name, other + 1, servers),
      ports: serverPortsFrom(numbers.slice(PORT_USES.length + other * SERVER_PORT_USES.length)),
    }))
    return {
      name,
      primary: index === 0,
      node: nodeName(name, 0, servers),
      others,
      directory: join(root, name),
      ports: portsFrom(numbers),
      ...(envoy
        ? { envoy: { grpc: numbers.slice(ofServers, ofServers + servers), admin: numbers.slice(ofServers + servers) } }
        : {}),
    }
  })
  return { ...safeguards, datacenters }
}

/** Several servers are named like the pods of a StatefulSet in Kubernetes. */
function nodeName(datacenter: string, position: number, servers: number): string {
  return servers === 1 ? `server-${datacenter}` : `consul-server-${position}`
}

/**
 * Refuses a plan while something else holds one of its ports.
 *
 * @throws UP_PORT_TAKEN naming the first port of the plan that something else holds
 */
export async function requirePortsFree(plan: LocalPlan): Promise<void> {
  for (const { name, ports, others, envoy } of plan.datacenters) {
    for (const port of [...(envoy?.grpc ?? []), ...(envoy?.admin ?? [])]) await requireFree(port, `envoy of ${name}`)
    for (const use of PORT_USES) await requireFree(ports[use], `${use} of ${name}`)
    for (const other of others) {
      for (const use of SERVER_PORT_USES) await requireFree(other.ports[use], `${use} of ${other.node} in ${name}`)
    }
  }
}

/** Writes a plan into its directory, from which it can be resumed. */
export function savePlan(root: string, plan: LocalPlan): void {
  mkdirSync(root, { recursive: true, mode: 0o700 })
  for (const { directory } of plan.datacenters) mkdirSync(directory, { recursive: true, mode: 0o700 })
  const path = join(root, PLAN_FILE)
  writeFileSync(`${path}.new`, `${JSON.stringify(plan, null, 2)}\n`, { mode: 0o600, flush: true })
  renameSync(`${path}.new`, path)
}

const isEnvoyPorts = ({ grpc, admin }: EnvoyPorts): boolean =>
  [grpc, admin].every((ports) => Array.isArray(ports) && ports.every(Number.isInteger))

function isPlan(value: unknown): value is LocalPlan {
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
        PORT_USES.every((use) => Number.isInteger(entry.ports?.[use])) &&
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
 * The plan that a data directory holds, with the directories where they were last; undefined when it holds none.
 *
 * @throws UP_PLAN_UNREADABLE
 */
export function readPlan(root: string): LocalPlan | undefined {
  const path = join(root, PLAN_FILE)
  let parsed: unknown
  try {
    parsed = JSON.parse(readFileSync(path, 'utf8'))
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return undefined
    throw localError('UP_PLAN_UNREADABLE', { path, reason: messageOf(error) }, error)
  }
  if (!isPlan(parsed)) throw localError('UP_PLAN_UNREADABLE', { path, reason: 'it is no plan of a federation' })
  return {
    ...parsed,
    datacenters: parsed.datacenters.map((entry, index) => ({
      ...entry,
      primary: index === 0,
    })),
  }
}
