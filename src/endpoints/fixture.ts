/**
 * For tests: datacenters with real state over an engine in memory, joined by a router that carries encoded calls from
 * one to the other as the wire does.
 */
import { type Duplex, duplexPair } from 'node:stream'
import { type Clock, type Logger, Metrics, messageOf, seededRandom, silentLogger, systemClock } from '#base'
import type { KeyOperations, KeyringResult } from '#gossip'
import { netError } from '#net'
import { State } from '#state'
import { type Engine, openMemory } from '#store'
import { type AclPort, NO_ACLS } from './acl-port.ts'
import { Endpoints } from './endpoints.ts'
import type { EndpointsOptions } from './endpoints-options.ts'
import type { EventPort, FederatedServer, ForwardRequest, Router, StreamRequest } from './ports.ts'
import { serveSnapshot } from './snapshot/snapshot-stream.ts'

export const KEY = 'I8pGpYyHEpzLyYLkqHXoM97qQ4ySsT3LIGJkg/8eHxM='

/** A keyring of one pool that holds one key. */
function keyring(nodes: number): KeyOperations {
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

/** A datacenter under test, with what it did to others. */
export interface Datacenter {
  readonly name: string
  readonly endpoints: Endpoints
  readonly state: State
  readonly metrics: Metrics
  /** What this datacenter sent to others. */
  readonly sent: ForwardRequest[]
  /** Events that were fired here. */
  readonly events: { readonly name: string; readonly payload: Buffer }[]
}

/** Several datacenters that reach each other, and the ways in which a test can disturb them. */
export interface Federation {
  of(name: string): Datacenter
  /** Datacenters that do not answer. */
  readonly silent: Set<string>
  /** Datacenter → IDs of its servers that live, as all others see them. */
  readonly alive: Map<string, readonly string[]>
  /** Operations that other datacenters answer with an error, and its text. */
  readonly failing: Map<string, string>
  /** Servers that do not know intentions about callers of one datacenter. */
  readonly unaware: FederatedServer[]
  /** Datacenters of which no server has been heard yet. */
  readonly unheard: string[]
  close(): Promise<void>
}

/** What a test sets for all datacenters. */
export interface FederationOptions {
  readonly clock?: Clock
  readonly log?: Logger
  readonly limits?: EndpointsOptions['limits']
  readonly operations?: EndpointsOptions['operations']
  readonly minSessionTtlMs?: number
  /** Of the IDs that are made: federations with different ones make no equal IDs. */
  readonly seed?: number
  /** Access control, with rules denying by default where it is enabled. */
  readonly acl?: Partial<AclPort>
  /** Where the datacenters are stored; a store in memory for each unless it is given, which its maker closes. */
  readonly engine?: Engine
  /** As `engine`, for single datacenters by their names. */
  readonly engines?: Readonly<Record<string, Engine>>
}

/** The first name is the primary. */
export async function federation(names: readonly string[], options: FederationOptions = {}): Promise<Federation> {
  const members = new Map<string, Datacenter>()
  const silent = new Set<string>()
  const alive = new Map<string, readonly string[]>()
  const failing = new Map<string, string>()
  const unaware: FederatedServer[] = []
  const unheard: string[] = []
  const engines: Engine[] = []
  const [primaryDatacenter = ''] = names
  const clock = options.clock ?? systemClock
  for (const name of names) {
    const given = options.engines?.[name] ?? options.engine
    const engine = given ?? (await openMemory())
    if (given === undefined) engines.push(engine)
    const metrics = new Metrics()
    const log = options.log ?? silentLogger
    const state = await State.open({ engine, clock, log, metrics, datacenter: name })
    const sent: ForwardRequest[] = []
    const events: Datacenter['events'] = []
    const fire: EventPort['fire'] = async (event, payload) => {
      events.push({ name: event, payload })
    }
    const forward = async (request: ForwardRequest): Promise<Buffer> => {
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
          isServerOf: (datacenter) => datacenter === undefined || datacenter === name,
        })
      } catch (error) {
        throw netError('RPC_REMOTE', { text: messageOf(error), method: request.method, target: request.datacenter })
      }
    }
    const open = async ({ datacenter }: StreamRequest): Promise<Duplex> => {
      const target = members.get(datacenter)
      if (target === undefined) throw netError('NO_PATH_TO_DATACENTER', { datacenter })
      const [ours, theirs] = duplexPair()
      void serveSnapshot(target.endpoints.snapshots, theirs, log)
      return ours
    }
    const router: Router = {
      datacenter: name,
      primaryDatacenter,
      forward,
      open,
      aliveServers: (datacenter) => alive.get(datacenter) ?? [],
      datacenters: () => [name, ...names.filter((each) => each !== name)],
      datacenterMaps: () => names.map((Datacenter) => ({ Datacenter, AreaID: 'wan', Coordinates: [] })),
    }
    const endpoints = new Endpoints({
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
      },
      clock,
      random: seededRandom(options.seed ?? 1),
      log,
      metrics,
      acl: { ...NO_ACLS, ...options.acl },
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
