/**
 * Regularly compares the catalog with the proxies of all servers, for `hanse federation status` and the gauges of
 * proxy states. Every server does so itself, so a change of leader resets nothing.
 */
import { type Clock, escapeControlCharacters, type Metrics, SECOND_MS, type Timer } from '#base'
import { PROXY_STATES, type ProxyDisconnection, type ProxyState } from '#codec'
import {
  hasRegisteredProxies,
  oncePerProcess,
  type ProxyDirectory,
  type RegisteredProxyState,
  resolveProxyStates,
  type ServerCluster,
  surveyDatacenter,
} from '#endpoints'
import type { FederationProblem } from '#federation'
import type { State } from '#state'

export const PROXY_CHECK_INTERVAL_MS = 10 * SECOND_MS
/** A repair shows sooner than a fault. */
const INTERVAL_WITH_PROBLEMS_MS = 2 * SECOND_MS
const MAX_NAMED = 3
const MAX_NAME_CHARACTERS = 128

/** Why a proxy is behind although it has everything that its server has. */
export const OUTDATED_SERVER_REASON = 'its server has lost the store'

const LIST_HINT = 'list them with `hanse connect status`'

interface ProblemKind extends Omit<FederationProblem, 'Remedy'> {
  readonly states: readonly ProxyState[]
  /** Such proxies are listed apart, so that the status omits no others as a consequence of the server's problem. */
  readonly hasOutdatedServer?: true
}

const PROBLEMS: readonly ProblemKind[] = [
  {
    states: ['unsupported'],
    Code: 'PROXY_UNSUPPORTED',
    Message: 'These proxies run an unsupported Envoy',
    Hint: `upgrade Envoy; ${LIST_HINT}`,
  },
  {
    states: ['rejecting'],
    Code: 'PROXY_REJECTING',
    Message: 'These proxies reject a part of their configuration',
    Hint: `fix what Envoy's error names; ${LIST_HINT}`,
  },
  {
    states: ['behind'],
    Code: 'PROXY_BEHIND',
    Message: 'These proxies lack recent changes, so they may not enforce newer intentions',
    Hint: `check the load and the log of each proxy and its server; ${LIST_HINT}`,
  },
  {
    states: ['behind'],
    hasOutdatedServer: true,
    Code: 'PROXY_BEHIND',
    Message: 'These proxies use an outdated server, so they may not enforce newer intentions',
    Hint: `restore that server's connection to etcd; ${LIST_HINT}`,
  },
  {
    states: ['disconnected', 'unknown'],
    Code: 'PROXY_DISCONNECTED',
    Message: 'These proxies get no configuration, so they may not enforce newer intentions',
    Hint: `check that each proxy runs, has a valid token and reaches a server, or deregister it; ${LIST_HINT}`,
  },
]

interface Dependencies {
  readonly state: State
  readonly servers: ServerCluster
  readonly proxies: ProxyDirectory
  /** Forgets the disconnections that a function selects. */
  readonly forget: (isOver: (entry: ProxyDisconnection) => boolean) => void
  readonly clock: Clock
  readonly metrics: Metrics
}

export class ProxyStateMonitor {
  readonly #dependencies: Dependencies
  #missingSinceMs: ReadonlyMap<string, number> = new Map()
  #problems: readonly FederationProblem[] = []
  #refusingPeers: ReadonlySet<string> = new Set()
  readonly #refusalListeners = new Set<() => void>()
  #timer: Timer | undefined

  constructor(dependencies: Dependencies) {
    this.#dependencies = dependencies
  }

  start(): void {
    // Mesh gateways send a peer's calls to a sidecar only once a check has found that it no longer refuses them.
    const affectsPeers =
      this.#refusingPeers.size > 0 && this.#dependencies.state.readUntracked((tx) => tx.peerings.all().length > 0)
    const waitMs = this.#problems.length > 0 || affectsPeers ? INTERVAL_WITH_PROBLEMS_MS : PROXY_CHECK_INTERVAL_MS
    this.#timer = this.#dependencies.clock.after(waitMs, async () => {
      try {
        await this.check()
      } finally {
        if (this.#timer) this.start()
      }
    })
  }

  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }

  /** Returns the problems that the last check has found. */
  problems(): readonly FederationProblem[] {
    return this.#problems
  }

  /** Returns the sorted keys of the proxies that, when last seen, admitted no peer. */
  refusingPeers(): ReadonlySet<string> {
    return this.#refusingPeers
  }

  /** @returns a function that removes the listener */
  onRefusingPeersChange(listener: () => void): () => void {
    this.#refusalListeners.add(listener)
    return () => this.#refusalListeners.delete(listener)
  }

  missingSinceMs(key: string): number | undefined {
    return this.#missingSinceMs.get(key)
  }

  async check(): Promise<void> {
    const { state, proxies, clock, forget } = this.#dependencies
    const startedMs = clock.wallMs()
    const hasProxies = state.read(hasRegisteredProxies).value
    const found = hasProxies ? await surveyDatacenter(this.#dependencies) : undefined
    const all = found ? state.read((tx) => resolveProxyStates(tx, found, proxies, clock.wallMs())).value : []
    const lagging = all.filter((proxy) => proxy.state !== 'current')
    // A sidecar that has lost its server, or whose server is silent, still refuses peers.
    const unseen = lagging.filter(({ server }) => server === undefined)
    this.#setRefusingPeers([
      ...(found?.surveys.flatMap(({ survey }) => survey.RefusingPeers ?? []) ?? []),
      ...unseen.flatMap(({ key, node }) => (this.#refusingPeers.has(key) || proxies.runsConsul(node.Node) ? key : [])),
    ])
    // The time for which a pod was starting does not count against it.
    const missing = lagging.filter(({ server, phase }) => server === undefined && phase === '')
    this.#missingSinceMs = new Map(missing.map(({ key }) => [key, this.#missingSinceMs.get(key) ?? startedMs]))
    const keys = new Set(lagging.map(({ key }) => key))
    forget(({ Key, AtMs }) => AtMs < startedMs && !keys.has(Key))
    const processes = oncePerProcess(all)
    this.#measure(processes)
    this.#problems = findProxyProblems(processes.filter((proxy) => proxy.needsAttention))
  }

  #setRefusingPeers(keys: readonly string[]): void {
    const refusing = new Set(keys.toSorted())
    if (refusing.symmetricDifference(this.#refusingPeers).size === 0) return
    this.#refusingPeers = refusing
    for (const listener of this.#refusalListeners) listener()
  }

  #measure(proxies: readonly RegisteredProxyState[]): void {
    const { metrics } = this.#dependencies
    for (const state of PROXY_STATES) {
      const inState = proxies.filter((proxy) => proxy.state === state)
      metrics.gauge('hanse.proxies.registered', inState.length, { state })
      if (state !== 'current')
        metrics.gauge('hanse.proxies.outdated', inState.filter((proxy) => proxy.needsAttention).length, { state })
    }
  }
}

/** Returns the problems of the proxies that need attention. */
export function findProxyProblems(proxies: readonly RegisteredProxyState[]): readonly FederationProblem[] {
  return PROBLEMS.flatMap(({ states, hasOutdatedServer = false, Code, Message, Hint }) => {
    const found = proxies.filter(
      ({ state, reason }) => states.includes(state) && (reason === OUTDATED_SERVER_REASON) === hasOutdatedServer,
    )
    const [first] = found
    if (first === undefined) return []
    const data = { Proxy: `${first.node.Node}/${first.service.ID}`, Reason: hasOutdatedServer ? 'server-outdated' : '' }
    const more = found.length > MAX_NAMED ? `; and ${found.length - MAX_NAMED} more` : ''
    return { Code, Message: `${Message}: ${found.slice(0, MAX_NAMED).map(describe).join('; ')}${more}`, Hint, ...data }
  })
}

/** Envoy's error can quote a service's configuration, which a reader of the status may have no permission for. */
const withoutQuotes = (reason: string): string =>
  [reason.split(': ', 1)[0], ...(/cannot bind[^\n]{0,100}/.exec(reason) ?? [])].join(': ')

const describe = ({ node, service, state, sinceMs, reason }: RegisteredProxyState): string =>
  escapeControlCharacters(
    `"${service.ID.slice(0, MAX_NAME_CHARACTERS)}" on node "${node.Node}" since ${new Date(sinceMs).toISOString()} (${state === 'rejecting' ? withoutQuotes(reason) : reason})`,
  )
