/**
 * Test fixture: datacenters with real state on an in-memory engine, connected by a router that passes encoded RPC calls
 * between them.
 */
import { type Duplex, duplexPair } from 'node:stream'
import { type Clock, errorMessageOf, type Logger, Metrics, seededRandom, silentLogger, systemClock } from '#base'
import type { KeyringManager, KeyringResult } from '#gossip'
import { netError } from '#net'
import { State } from '#state'
import { openMemoryStore, type StoreEngine } from '#store'
import { ACLS_DISABLED_SETTINGS, type AclSettingsAndTokens } from '../acl-settings.ts'
import { RpcEndpoints } from '../endpoints.ts'
import type { RpcEndpointsOptions } from '../endpoints-options.ts'
import type {
  FederatedServer,
  ForwardedRpcRequest,
  OperationDependencies,
  RemoteStreamRequest,
  RpcRouter,
  UserEventBroadcaster,
} from '../operation-dependencies.ts'
import { serveSnapshot } from '../snapshot/snapshot-stream.ts'

export const KEY = 'I8pGpYyHEpzLyYLkqHXoM97qQ4ySsT3LIGJkg/8eHxM='

/** A fake keyring for one pool, holding a single key. */
function keyring(nodes: number): KeyringManager {
  const done = async (): Promise<KeyringResult> => ({
    messages: {},
    keys: { [KEY]: nodes },
    primaryKeys: { [KEY]: nodes },
    numNodes: nodes,
    numResponses: nodes,
  })
  const install = async (key: string): Promise<KeyringResult> => {
    if (Buffer.from(key, 'base64').length !== 32) throw new Error('illegal base64 data at input byte 0')
    return done()
  }
  return { list: done, install, use: done, remove: done }
}

/** A datacenter under test, with a record of its outgoing calls. */
export interface Datacenter {
  readonly name: string
  readonly endpoints: RpcEndpoints
  readonly state: State
  readonly metrics: Metrics
  /** Requests forwarded to other datacenters. */
  readonly sent: ForwardedRpcRequest[]
  /** User events fired in this datacenter. */
  readonly events: { readonly name: string; readonly payload: Buffer }[]
}

/** A set of connected datacenters, with controls for fault injection. */
export interface Federation {
  of(name: string): Datacenter
  /** Datacenters that do not respond. */
  readonly silent: Set<string>
  /** Datacenter → IDs of its live servers, as seen by all other datacenters. */
  readonly alive: Map<string, readonly string[]>
  /** RPC method → error text that other datacenters return for it. */
  readonly failing: Map<string, string>
  /** Servers that do not support intentions with a source datacenter. */
  readonly unaware: FederatedServer[]
  /** Datacenters with no server seen yet. */
  readonly unheard: string[]
  close(): Promise<void>
}

/** Options that apply to all datacenters. */
export interface FederationOptions {
  readonly clock?: Clock
  readonly log?: Logger
  readonly limits?: RpcEndpointsOptions['limits']
  readonly operations?: RpcEndpointsOptions['operations']
  readonly isFederated?: boolean
  readonly federatesThroughGateways?: boolean
  readonly minSessionTtlMs?: number
  /** Returns further ports of a datacenter. */
  readonly ports?: (datacenter: string) => Partial<OperationDependencies>
  /** Seed for generated IDs. Federations with different seeds generate different IDs. */
  readonly seed?: number
  /** ACL settings. When ACLs are enabled, the default is to deny. */
  readonly acl?: Partial<AclSettingsAndTokens>
  /** Storage engine for all datacenters, which the test must close. By default each has its own in-memory engine. */
  readonly engine?: StoreEngine
  /** Like `engine`, per datacenter name. */
  readonly engines?: Readonly<Record<string, StoreEngine>>
}

/** Creates a test federation. The first name is the primary. */
export async function federation(names: readonly string[], options: FederationOptions = {}): Promise<Federation> {
  const members = new Map<string, Datacenter>()
  const silent = new Set<string>()
  const alive = new Map<string, readonly string[]>()
  const failing = new Map<string, string>()
  const unaware: FederatedServer[] = []
  const unheard: string[] = []
  const engines: StoreEngine[] = []
  const [primaryDatacenter = ''] = names
  const clock = options.clock ?? systemClock
  for (const name of names) {
    const given = options.engines?.[name] ?? options.engine
    const engine = given ?? (await openMemoryStore())
    if (given === undefined) engines.push(engine)
    const metrics = new Metrics()
    const log = options.log ?? silentLogger
    const state = await State.open({ engine, clock, log, metrics, datacenter: name })
    const sent: ForwardedRpcRequest[] = []
    const events: Datacenter['events'] = []
    const fire: UserEventBroadcaster['fire'] = async (event, payload) => {
      events.push({ name: event, payload })
    }
    const forward = async (request: ForwardedRpcRequest): Promise<Buffer> => {
      sent.push(request)
      const target = members.get(request.datacenter)
      if (target === undefined) throw netError('NO_PATH_TO_DATACENTER', { datacenter: request.datacenter })
      if (silent.has(request.datacenter)) {
        throw netError('REMOTE_DC_UNREACHABLE', {
          datacenter: request.datacenter,
          primary: false,
          gateways: [],
          silentMs: 0,
          reason: '',
        })
      }
      const text = failing.get(request.method)
      if (text !== undefined) throw netError('RPC_REMOTE', { text, method: request.method, target: request.datacenter })
      try {
        return await target.endpoints.handle(request.method, request.body, {
          ...request,
          remote: name,
          callerDatacenter: name,
          isServerOf: (datacenter) => datacenter === undefined || datacenter === name,
        })
      } catch (error) {
        throw netError('RPC_REMOTE', {
          text: errorMessageOf(error),
          method: request.method,
          target: request.datacenter,
        })
      }
    }
    const open = async ({ datacenter }: RemoteStreamRequest): Promise<Duplex> => {
      const target = members.get(datacenter)
      if (target === undefined) throw netError('NO_PATH_TO_DATACENTER', { datacenter })
      const [ours, theirs] = duplexPair()
      void serveSnapshot(target.endpoints.snapshots, theirs, log, { callerDatacenter: name })
      return ours
    }
    const router: RpcRouter = {
      datacenter: name,
      primaryDatacenter,
      forward,
      open,
      aliveServers: (datacenter) => alive.get(datacenter) ?? [],
      datacenters: () => [name, ...names.filter((each) => each !== name)],
      datacenterMaps: () => names.map((Datacenter) => ({ Datacenter, AreaID: 'wan', Coordinates: [] })),
    }
    const endpoints = new RpcEndpoints({
      datacenter: name,
      primaryDatacenter,
      state,
      router,
      ports: {
        keyring: { lan: keyring(1), wan: keyring(names.length) },
        events: { fire },
        callerDatacenters: (datacenters) => ({
          unaware,
          unheard: unheard.filter((name) => datacenters.includes(name)),
        }),
        leaderAddress: () => '127.0.0.1:8300',
        peers: () => ['127.0.0.1:8300'],
        ...options.ports?.(name),
      },
      clock,
      random: seededRandom(options.seed ?? 1),
      log,
      metrics,
      acl: { ...ACLS_DISABLED_SETTINGS, ...options.acl },
      isFederated: options.isFederated ?? true,
      federatesThroughGateways: options.federatesThroughGateways ?? false,
      ...(options.limits && { limits: options.limits }),
      ...(options.operations && { operations: options.operations }),
      ...(options.minSessionTtlMs && { minSessionTtlMs: options.minSessionTtlMs }),
    })
    members.set(name, { name, endpoints, state, metrics, sent, events })
  }
  return {
    silent,
    alive,
    failing,
    unaware,
    unheard,
    of(name) {
      const found = members.get(name)
      if (found === undefined) throw new Error(`no datacenter ${name}`)
      return found
    },
    async close() {
      for (const { state } of members.values()) await state.close()
      for (const engine of engines) await engine.close()
    },
  }
}
