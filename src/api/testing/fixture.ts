/**
 * Test fixture: two datacenters with real state and endpoints, connected by an in-memory router, plus a stub agent and
 * an HTTP client.
 */
import { request } from 'node:http'
import { errorMessageOf, type Logger, Metrics, seededRandom, silentLogger, systemClock } from '#base'
import { AcknowledgementsReply, NodeService, ProxiesReply } from '#codec'
import {
  ACLS_DISABLED_SETTINGS,
  type AclSettingsAndTokens,
  type Endpoints,
  type QueryTimeouts,
  RpcEndpoints,
  type RpcRouter,
} from '#endpoints'
import { netError } from '#net'
import { State } from '#state'
import { openMemoryStore } from '#store'
import type { AgentBackend, AgentMember } from '../agent-backend.ts'
import type { HttpServer } from '../http/server.ts'
import { createHttpApi, type HttpApiOptions } from '../http-api.ts'

export interface Datacenter {
  readonly name: string
  readonly endpoints: RpcEndpoints
  readonly state: State
  /** User events fired in this datacenter. */
  readonly events: { readonly name: string; readonly payload: Buffer }[]
}

export interface TwoDatacenters {
  readonly dc1: Datacenter
  readonly dc2: Datacenter
  /** Makes every call to the named datacenter fail or hang. */
  fail(name: string, how: 'unreachable' | 'hang'): void
  close(): Promise<void>
}

const GOSSIP_KEY = 'I8pGpYyHEpzLyYLkqHXoM97qQ4ySsT3LIGJkg/8eHxM='

function keys(nodes: number) {
  const answer = async () => ({
    messages: {},
    keys: { [GOSSIP_KEY]: nodes },
    primaryKeys: { [GOSSIP_KEY]: nodes },
    numNodes: nodes,
    numResponses: nodes,
  })
  const refuse = async () => {
    throw new Error('1/1 nodes reported failure')
  }
  return { list: answer, install: answer, use: refuse, remove: answer }
}

/** Starts dc1, the primary, and dc2. @param options.waits - applies only to dc1, as does `maxValueBytes` */
export async function twoDatacenters(
  options: {
    readonly acl?: Partial<AclSettingsAndTokens>
    readonly waits?: QueryTimeouts
    readonly maxValueBytes?: number
    readonly log?: Logger
  } = {},
): Promise<TwoDatacenters> {
  const members = new Map<string, Datacenter>()
  const failing = new Map<string, 'unreachable' | 'hang'>()
  const closers: (() => Promise<void>)[] = []
  const start = async (name: string): Promise<Datacenter> => {
    const engine = await openMemoryStore()
    const base = { clock: systemClock, log: silentLogger, metrics: new Metrics() }
    const state = await State.open({ ...base, engine, datacenter: name })
    const router = routerOf(name, members, failing)
    const events: Datacenter['events'] = []
    const endpoints = new RpcEndpoints({
      ...base,
      log: options.log ?? silentLogger,
      datacenter: name,
      primaryDatacenter: 'dc1',
      state,
      router,
      random: seededRandom(name === 'dc1' ? 1 : 2),
      acl: { ...ACLS_DISABLED_SETTINGS, ...options.acl },
      ...(name === 'dc1' && options.waits && { waits: options.waits }),
      ...(name === 'dc1' && options.maxValueBytes && { maxValueBytes: options.maxValueBytes }),
      ports: {
        keyring: { lan: keys(1), wan: keys(2) },
        events: { fire: async (name, payload) => void events.push({ name, payload }) },
        leaderAddress: () => (name === 'dc1' ? '127.10.1.1:8300' : '127.10.2.1:8300'),
        peers: () => [name === 'dc1' ? '127.10.1.1:8300' : '127.10.2.1:8300'],
      },
    })
    closers.push(async () => {
      await state.close()
      await engine.close()
    })
    const made = { name, endpoints, state, events }
    members.set(name, made)
    return made
  }
  const dc1 = await start('dc1')
  const dc2 = await start('dc2')
  return {
    dc1,
    dc2,
    fail: (name, how) => failing.set(name, how),
    close: async () => {
      for (const close of closers) await close()
    },
  }
}

function routerOf(
  name: string,
  members: ReadonlyMap<string, Datacenter>,
  failing: ReadonlyMap<string, 'unreachable' | 'hang'>,
): RpcRouter {
  return {
    datacenter: name,
    primaryDatacenter: 'dc1',
    async forward({ datacenter, method, body, signal }) {
      const target = members.get(datacenter)
      if (target === undefined) throw netError('NO_PATH_TO_DATACENTER', { datacenter })
      const how = failing.get(datacenter)
      if (how === 'unreachable')
        throw netError('REMOTE_DC_UNREACHABLE', {
          datacenter: datacenter,
          primary: false,
          gateways: [],
          silentMs: 0,
          reason: '',
        })
      if (how === 'hang') {
        return new Promise((_, reject) => signal?.addEventListener('abort', () => reject(signal.reason)))
      }
      try {
        return await target.endpoints.handle(method, body, {
          ...(signal && { signal }),
          remote: name,
          isServerOf: (of) => of === undefined || of === name,
        })
      } catch (thrown) {
        throw netError('RPC_REMOTE', { text: errorMessageOf(thrown), method, target: datacenter })
      }
    },
    open: ({ datacenter }) => Promise.reject(netError('NO_PATH_TO_DATACENTER', { datacenter })),
    aliveServers: () => [],
    datacenters: () => ['dc1', 'dc2'],
    datacenterMaps: () => [],
  }
}

const MEMBER: AgentMember = {
  Name: 's1',
  Addr: '127.10.1.1',
  Port: 8301,
  Tags: { dc: 'dc1', role: 'consul' },
  Status: 1,
  ProtocolMin: 1,
  ProtocolMax: 5,
  ProtocolCur: 2,
  DelegateMin: 2,
  DelegateMax: 5,
  DelegateCur: 4,
}

/** Returns a stub agent with no local services, which rejects all writes. */
export function emptyAgent(metrics = new Metrics()): AgentBackend {
  const refuse = async () => {
    throw new Error('this agent takes nothing')
  }
  return {
    nodeName: 's1',
    datacenter: 'dc1',
    remoteScriptChecks: false,
    self: async () => ({
      Config: {
        Datacenter: 'dc1',
        PrimaryDatacenter: 'dc1',
        NodeName: 's1',
        NodeID: '11111111-1111-4111-8111-111111111111',
        Revision: '',
        Server: true,
        Version: '1.21.0',
        BuildDate: '1970-01-01T00:00:01Z',
      },
      DebugConfig: {},
      Coord: null,
      Member: MEMBER,
      Stats: {},
      Meta: {},
    }),
    version: () => ({ SHA: '', BuildDate: '1970-01-01T00:00:01Z', HumanVersion: '1.21.0', FIPS: '' }),
    host: () => ({}),
    metrics,
    prometheusRetentionMs: 0,
    trafficMetrics: () => '',
    members: () => [MEMBER],
    join: refuse,
    leave: refuse,
    forceLeave: refuse,
    reload: async () => {},
    local: {
      services: () => [],
      service: () => undefined,
      configured: () => undefined,
      onServiceChange: () => () => {},
      checks: () => [],
      check: () => undefined,
      // Like a real agent, check ACLs first.
      registerService: async ({ ID, Name }, { authorize }) => {
        const service = NodeService.of({ ID: ID || Name, Service: Name })
        authorize({ services: [service], checks: [], held: { node: 's1', services: () => [], checks: () => [] } })
        return refuse()
      },
      deregisterService: refuse,
      registerCheck: refuse,
      deregisterCheck: refuse,
      updateTtl: refuse,
      nodeMaintenance: refuse,
      serviceMaintenance: refuse,
    },
    leaf: () => Promise.reject(new Error('no leafs here')),
    proxyConfig: () => Promise.reject(new Error('no proxies here')),
    trafficRecorder: () => Promise.reject(new Error('no proxies here')),
    reportProxyStopping: () => Promise.reject(new Error('no proxies here')),
    events: { list: () => [], onEvent: () => () => {} },
    monitor: () => () => {},
    federationStatus: () => ({ Datacenter: 'dc1' }),
    proxyAcknowledgements: async () => AcknowledgementsReply.of(),
    connectedProxies: async () => ProxiesReply.of(),
    gatewayTraffic: refuse,
  }
}

export interface ServedApi {
  readonly port: number
  readonly server: HttpServer
  close(): Promise<void>
}

/**
 * Serves a datacenter's HTTP API on a loopback port. @param options - overrides of the defaults, which use the stub
 * agent
 */
export async function serveApi(endpoints: Endpoints, options: Partial<HttpApiOptions> = {}): Promise<ServedApi> {
  const base = { clock: systemClock, random: seededRandom(3), log: silentLogger, metrics: new Metrics() }
  const server = createHttpApi({ ...base, endpoints, agent: emptyAgent(), ...options })
  const { port } = await server.listen({ host: '127.0.0.1', port: 0 })
  return { port, server, close: () => server.close() }
}

export interface HttpReply {
  readonly status: number
  readonly headers: Readonly<Record<string, string | string[] | undefined>>
  readonly body: Buffer
}

/** Makes one HTTP request on a new connection. */
export function httpRequest(
  port: number,
  method: string,
  path: string,
  given: { readonly body?: Buffer | string; readonly headers?: Readonly<Record<string, string>> } = {},
): Promise<HttpReply> {
  return new Promise((resolve, reject) => {
    const headers = {
      ...given.headers,
      ...(given.body !== undefined && { 'Content-Length': Buffer.byteLength(given.body) }),
    }
    const out = request({ host: '127.0.0.1', port, method, path, agent: false, headers }, (response) => {
      const chunks: Buffer[] = []
      response.on('data', (chunk: Buffer) => chunks.push(chunk))
      response.on('error', reject)
      response.on('end', () =>
        resolve({ status: response.statusCode ?? 0, headers: response.headers, body: Buffer.concat(chunks) }),
      )
    })
    out.on('error', reject)
    out.end(given.body)
  })
}
