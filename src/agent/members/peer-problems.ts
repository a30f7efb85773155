/**
 * Exchanges the problems that only one server can observe, so that every server's status covers the datacenter.
 */

import { type Clock, errorMessageOf, SECOND_MS, type Timer } from '#base'
import type { CertificateKind } from '#ca'
import { failureReasonOf, problemDataOf } from '#client'
import { decode, EmptyReadRequest, encode, RaftStats, ServerProblem } from '#codec'
import { type DatacenterServer, reportsLostStore, type ServerCluster, status } from '#endpoints'
import { type FederationProblem, findCertificateExpiryProblems } from '#federation'
import type { CertificateMonitor } from '../certificates.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import type { SpaceMonitor } from '../store/space-monitor.ts'

const POLL_INTERVAL_MS = 5 * SECOND_MS
/** Longer than gossip needs to detect a failed server, and than a server usually needs to load its store. */
const SILENT_AFTER_MS = 30 * SECOND_MS
/** How long a status waits for a server's answer before it uses the previous one. */
const REFRESH_WAIT_MS = SECOND_MS
const MAX_PROBLEMS_PER_SERVER = 32
/** All servers read these from the store, so each reports them itself. */
const SHARED_KINDS: readonly CertificateKind[] = ['root', 'intermediate', 'wan', 'server CA']

interface Dependencies {
  readonly servers: Pick<ServerCluster, 'now' | 'isOwn' | 'call'>
  readonly certificates: Pick<CertificateMonitor, 'list'>
  readonly space: Pick<SpaceMonitor, 'problems'>
  readonly controllers: { problems(): readonly FederationProblem[] }
  /** Each server has its own settings for Vault, and only the leader tries a new root. */
  readonly vault?: { problems(): readonly FederationProblem[] }
  readonly clock: Clock
}

interface Peer {
  /** The last report. What it says about the server itself stays in effect while the server does not respond. */
  problems: readonly ServerProblem[]
  /** Unlike a full disk, this ends with the server's process, so it counts only while the server responds. */
  isOutdated?: boolean
  failure?: { readonly sinceMs: number; readonly reason: string } | undefined
  asking?: Promise<void> | undefined
}

type Settings = Pick<RuntimeConfig, 'datacenter' | 'primaryDatacenter' | 'domain'>

/** Reports a server that has lost its store. */
export const outdatedProblem = (name: string): FederationProblem => ({
  Code: 'SERVER_OUTDATED',
  Server: name,
  Message: `Server "${name}" has lost its store, so it receives no changes`,
  Hint: "check etcd's quorum, and this server's connection to etcd and to the other servers",
})

export class PeerProblems {
  readonly #config: Settings
  readonly #dependencies: Dependencies
  /** The other live servers, by name. */
  #peers = new Map<string, Peer>()

  constructor(config: Settings, dependencies: Dependencies) {
    this.#config = config
    this.#dependencies = dependencies
  }

  /** Polls the other servers until the timer is cancelled. */
  start(): Timer {
    this.#poll()
    return this.#dependencies.clock.every(POLL_INTERVAL_MS, () => this.#poll())
  }

  /** Asks the other servers now, and waits briefly for their answers. */
  async refresh(): Promise<void> {
    this.#poll()
    const late = Promise.withResolvers<void>()
    const timer = this.#dependencies.clock.after(REFRESH_WAIT_MS, () => late.resolve())
    await Promise.race([Promise.all([...this.#peers.values()].map(({ asking }) => asking)), late.promise])
    timer.cancel()
  }

  /** Returns what this server reports to the others. */
  own(): readonly ServerProblem[] {
    const { certificates, space, controllers, vault } = this.#dependencies
    const expiries = certificates.list().filter(({ kind }) => !SHARED_KINDS.includes(kind))
    const problems = [
      ...space.problems(),
      ...findCertificateExpiryProblems(expiries, this.#config),
      ...controllers.problems(),
      ...(vault?.problems() ?? []),
    ]
    return problems.map(({ Code, Message, Hint, KeyID = '', EndsWith = '', ...data }) =>
      ServerProblem.of({ Code, Message, Hint, KeyID, EndsWith, ...problemDataOf(data) }),
    )
  }

  /** Returns the problems of the other servers. One that several have is listed once, and not if this server has it. */
  problems(): readonly FederationProblem[] {
    if (this.#peers.size === 0) return []
    const own = new Set(this.own().map(({ Message }) => Message))
    const reports = [...this.#peers].flatMap(([name, { problems }]) =>
      problems.filter(({ Message }) => !own.has(Message)).map((problem) => ({ name, problem })),
    )
    const reported = [...Map.groupBy(reports, ({ problem }) => problem.Message).values()].flatMap((same) => {
      const problem = same[0]?.problem
      if (problem === undefined || problem.Server !== '') return problem ?? []
      const names = same.map(({ name }) => `"${name}"`).sort()
      return { ...problem, Message: `Server${names.length > 1 ? 's' : ''} ${names.join(', ')}: ${problem.Message}` }
    })
    const outdated = [...this.#peers].flatMap(([name, { isOutdated }]) => (isOutdated ? outdatedProblem(name) : []))
    return [...outdated, ...reported, ...this.#silentServers()]
  }

  #silentServers(): readonly FederationProblem[] {
    const nowMs = this.#dependencies.clock.nowMs()
    return [...this.#peers].flatMap(([name, { failure }]) =>
      failure === undefined || nowMs - failure.sinceMs < SILENT_AFTER_MS
        ? []
        : {
            Code: 'SERVER_SILENT',
            Server: name,
            Reason: failureReasonOf(failure.reason),
            Message: `Server "${name}" gossips but does not answer RPCs, so the state of its certificates and disk is unknown: ${failure.reason}`,
            Hint: "check that server's log and certificate, and that its server port is reachable from here",
          },
    )
  }

  #poll(): void {
    const { servers } = this.#dependencies
    const others = servers.now().filter((each) => each.status === 'alive' && !servers.isOwn(each))
    const before = this.#peers
    this.#peers = new Map()
    for (const server of others) {
      const peer: Peer = before.get(server.name) ?? { problems: [] }
      this.#peers.set(server.name, peer)
      peer.asking ??= this.#ask(server, peer).finally(() => {
        peer.asking = undefined
      })
    }
  }

  async #ask(server: DatacenterServer, peer: Peer): Promise<void> {
    const { servers, clock } = this.#dependencies
    try {
      const reply = await servers.call(server, status.raftStats.name, encode(EmptyReadRequest, EmptyReadRequest.of()))
      const stats = decode(RaftStats, reply)
      peer.problems = stats.Problems?.slice(0, MAX_PROBLEMS_PER_SERVER) ?? []
      peer.isOutdated = reportsLostStore(stats)
      peer.failure = undefined
    } catch (error) {
      peer.isOutdated = false
      // Only the leader observes the controllers, and a silent server may no longer lead. Vault may have recovered.
      peer.problems = peer.problems.filter(({ Code }) => !/^(?:CONTROLLER|MESH_CA)_/.test(Code))
      peer.failure = { sinceMs: peer.failure?.sinceMs ?? clock.nowMs(), reason: errorMessageOf(error) }
    }
  }
}
