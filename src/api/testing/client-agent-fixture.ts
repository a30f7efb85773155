/**
 * Test fixture: a client agent's endpoints in front of a server's, connected in memory. Calls are encoded as on the
 * wire, and the agent is not a server.
 */
import { duplexPair } from 'node:stream'
import { errorMessageOf, Metrics, raceWithAbort, seededRandom, silentLogger, systemClock } from '#base'
import {
  ACLS_DISABLED_SETTINGS,
  type Endpoints,
  ForwardingEndpoints,
  type ForwardingEndpointsOptions,
  type RpcEndpoints,
  type ServerCall,
  type ServerTransport,
  serveSnapshot,
} from '#endpoints'
import { netError } from '#net'

export class MemoryTransport implements ServerTransport {
  server: RpcEndpoints
  /** The calls that reached the server. */
  readonly calls: ServerCall[] = []
  /** The calls that the server has not responded to yet. */
  readonly open = new Set<AbortController>()
  /** Whether the server rejects the extended method names, as Consul does. */
  isConsul = false
  #state: 'up' | 'refusing' | 'silent' = 'up'

  constructor(server: RpcEndpoints) {
    this.server = server
  }

  /** Breaks the calls in flight, and sets what happens to new ones. */
  become(state: 'up' | 'refusing' | 'silent'): void {
    this.#state = state
    for (const call of this.open) call.abort(netError('RPC_CLOSED', { method: '', target: 's1' }))
  }

  async call(request: ServerCall): Promise<Buffer> {
    const { method, body } = request
    const remoteError = (text: string) => netError('RPC_REMOTE', { text, method, target: 's1' })
    if (this.#state === 'refusing') throw netError('DIAL_REFUSED', { address: 's1', servername: '' })
    if (this.isConsul && /\+|^Hanse\./.test(method)) throw remoteError(`rpc: can't find method ${method}`)
    const broken = new AbortController()
    const signal = AbortSignal.any([broken.signal, ...(request.signal ? [request.signal] : [])])
    this.open.add(broken)
    try {
      if (this.#state === 'silent') return await raceWithAbort(new Promise<never>(() => {}), signal)
      this.calls.push(request)
      const reply = this.server.handle(method, body, { signal, remote: '127.10.1.9' }).catch((error: unknown) => {
        throw remoteError(errorMessageOf(error))
      })
      return await raceWithAbort(reply, signal)
    } finally {
      this.open.delete(broken)
    }
  }

  async openSnapshot() {
    const [ours, theirs] = duplexPair()
    void serveSnapshot(this.server.snapshots, theirs, silentLogger)
    return ours
  }
}

/** Creates the endpoints of an agent without an `acl` block. */
export function clientAgentOf(
  transport: MemoryTransport,
  options: Partial<ForwardingEndpointsOptions> = {},
): ForwardingEndpoints {
  const { datacenter } = transport.server
  return new ForwardingEndpoints({
    datacenter,
    primaryDatacenter: datacenter,
    transport,
    acl: ACLS_DISABLED_SETTINGS,
    agentToken: () => '',
    clock: systemClock,
    random: seededRandom(9),
    log: silentLogger,
    metrics: new Metrics(),
    ...options,
  })
}

let agents: ForwardingEndpoints[] | undefined

/** Makes `endpointsUnderTest()` put a client agent in front of each server. @returns a function that closes them */
export function testThroughClientAgents(): () => void {
  const made: ForwardingEndpoints[] = []
  agents = made
  return () => {
    agents = undefined
    for (const agent of made) agent.close()
  }
}

/** Returns the endpoints that a replay test serves: the server's, or a client agent's in front of them. */
export function endpointsUnderTest(server: RpcEndpoints): Endpoints {
  if (agents === undefined) return server
  const agent = clientAgentOf(new MemoryTransport(server))
  agent.serversChanged()
  agents.push(agent)
  return agent
}
