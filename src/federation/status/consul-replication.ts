/**
 * Detects, in the primary, a Consul secondary whose replication has stopped.
 *
 * Consul reports the state of its ACL replication, but not that of its config entries. Its requests show it: after a
 * successful round it blocks on the last index, and after a failed round it starts again from 0. Any server may receive
 * these requests, so the observations of all servers are combined.
 *
 * Source: docs/protocol/rpc.md §11.
 */
import { type Clock, errorMessageOf, foldCase, formatHostPort, type Logger, MINUTE_MS } from '#base'
import {
  ACLReplicationStatus,
  DCSpecificRequest,
  decode,
  encode,
  ObservedReplicationRounds,
  ReplicationStatusRequest,
} from '#codec'
import type { CallOperation } from '#endpoints'
import type { GossipPool } from '#gossip'
import type { ConsulMembers } from '../wan/consul-members.ts'
import type { LocalServerRpcClient } from '../wan/local-servers.ts'
import type { WanRouter } from '../wan/router.ts'
import { parseServerMember } from '../wan/servers.ts'
import type { FederationProblem } from './status.ts'

/** This many rounds in a row that start from index 0 are more than a restart or an election explains. */
const FAILED_ROUNDS = 4
/** Longer than the longest blocking query, including its jitter. */
const SILENCE_MS = 12 * MINUTE_MS
const CALL_TIMEOUT_MS = 2_000
const MAX_ERROR_CHARACTERS = 200

interface Options {
  readonly datacenter: string
  readonly primaryDatacenter: string
  readonly nodeName: string
  readonly acls: boolean
}

interface Dependencies {
  readonly members: Pick<ConsulMembers, 'list'>
  readonly lan: Pick<GossipPool, 'members'>
  readonly calls: Pick<LocalServerRpcClient, 'call'>
  readonly router: Pick<WanRouter, 'forward'>
  readonly clock: Pick<Clock, 'nowMs'>
  readonly log: Pick<Logger, 'debug'>
}

interface Rounds {
  /** When the secondary last continued from an index, or else when this server first saw the secondary. */
  readonly progressMs: number
  /** When the latest rounds since then started from index 0. */
  readonly restartsMs: readonly number[]
}

export class ConsulReplicationMonitor {
  readonly #options: Options
  readonly #dependencies: Dependencies
  #rounds = new Map<string, Rounds>()

  constructor(options: Options, dependencies: Dependencies) {
    this.#options = options
    this.#dependencies = dependencies
  }

  /** Starts to observe the Consul secondaries that have joined, and forgets those that are gone. */
  refresh(): void {
    const { members, clock } = this.#dependencies
    const { datacenter: here, primaryDatacenter } = this.#options
    const remote = here === primaryDatacenter ? members.list().filter(({ datacenter }) => datacenter !== here) : []
    const names = remote.map(({ datacenter }) => foldCase(datacenter))
    const first = { progressMs: clock.nowMs(), restartsMs: [] }
    this.#rounds = new Map(names.map((name) => [name, this.#rounds.get(name) ?? first]))
  }

  /** Records that a secondary has requested the config entries that are newer than `index`. */
  record(datacenter: string, index: number): void {
    this.refresh()
    const before = this.#rounds.get(datacenter)
    if (before === undefined) return
    const nowMs = this.#dependencies.clock.nowMs()
    const restartsMs = [...before.restartsMs, nowMs].slice(-FAILED_ROUNDS)
    this.#rounds.set(datacenter, index > 0 ? { progressMs: nowMs, restartsMs: [] } : { ...before, restartsMs })
  }

  /** The rounds that this server has observed. */
  get own(): ObservedReplicationRounds {
    const ageOf = (atMs: number) => Math.round(this.#dependencies.clock.nowMs() - atMs)
    const Datacenters = [...this.#rounds].map(([Name, { progressMs, restartsMs }]) => ({
      Name,
      ProgressAgeMs: ageOf(progressMs),
      RestartAgesMs: restartsMs.map(ageOf),
    }))
    return { Datacenters }
  }

  /** The RPC operation with which servers fetch each other's observations. */
  get operation(): CallOperation<ReplicationStatusRequest, ObservedReplicationRounds> {
    return {
      name: 'Hanse.ReplicationRounds',
      access: 'call',
      args: ReplicationStatusRequest,
      reply: ObservedReplicationRounds,
      scope: 'here',
      callers: (_, { datacenter }) => datacenter,
      publicReason: 'only servers of this datacenter may call it, and they check ACLs before reporting to a client',
      run: async () => this.own,
    }
  }

  /** Returns the replication problems of the Consul secondaries, by datacenter. */
  async problems(): Promise<ReadonlyMap<string, readonly FederationProblem[]>> {
    this.refresh()
    const names = [...this.#rounds.keys()]
    if (names.length === 0) return new Map()
    const [others, acls] = await Promise.all([
      this.#fetchRounds(),
      Promise.all(names.map((name) => this.#aclFailure(name))),
    ])
    return new Map(
      names.map((name, at) => {
        const reasons = [configFailure(name, [this.own, ...others]), acls[at]]
        return [name, reasons.flatMap((reason) => (reason === undefined ? [] : stopped(name, reason)))]
      }),
    )
  }

  #fetchRounds(): Promise<readonly (ObservedReplicationRounds | undefined)[]> {
    const { lan, calls } = this.#dependencies
    const body = encode(ReplicationStatusRequest, ReplicationStatusRequest.of())
    const request = { method: this.operation.name, body, timeoutMs: CALL_TIMEOUT_MS }
    return Promise.all(
      lan
        .members()
        .filter(({ name, status }) => name !== this.#options.nodeName && status === 'alive')
        .flatMap((member) => parseServerMember(member) ?? [])
        .map(({ node, address, rpcPort }) =>
          calls
            .call({ ...request, node, address: formatHostPort(address, rpcPort) })
            .then((reply) => decode(ObservedReplicationRounds, reply))
            .catch((error: unknown) => this.#unanswered(node, error)),
        ),
    )
  }

  async #aclFailure(datacenter: string): Promise<string | undefined> {
    if (!this.#options.acls) return undefined
    const body = encode(DCSpecificRequest, DCSpecificRequest.of({ Datacenter: datacenter }))
    const status = await this.#dependencies.router
      .forward({ datacenter, method: 'ACL.ReplicationStatus', body, timeoutMs: CALL_TIMEOUT_MS })
      .then((reply) => decode(ACLReplicationStatus, reply))
      .catch((error: unknown) => this.#unanswered(datacenter, error))
    if (status === undefined || Date.parse(status.LastError) <= Date.parse(status.LastSuccess)) return undefined
    return `ACLs: its last round failed with ${JSON.stringify(status.LastErrorMessage.slice(0, MAX_ERROR_CHARACTERS))}`
  }

  #unanswered(from: string, error: unknown): undefined {
    this.#dependencies.log.debug('failed to get the state of replication', { from, error: errorMessageOf(error) })
  }
}

/** @param servers - undefined for a server that did not respond, and which may be the one that the secondary calls */
function configFailure(name: string, servers: readonly (ObservedReplicationRounds | undefined)[]): string | undefined {
  const seen = servers.flatMap((each) => each?.Datacenters?.find(({ Name }) => Name === name) ?? [])
  if (seen.length < servers.length) return undefined
  const progressAgeMs = Math.min(...seen.map(({ ProgressAgeMs }) => ProgressAgeMs))
  const restarts = seen.flatMap(({ RestartAgesMs }) => RestartAgesMs ?? []).filter((ageMs) => ageMs <= progressAgeMs)
  if (restarts.length >= FAILED_ROUNDS) return 'config entries and intentions: its rounds keep failing'
  if (progressAgeMs < SILENCE_MS) return undefined
  return `config entries and intentions: it has completed no round for ${Math.floor(progressAgeMs / 60_000)} minutes`
}

const stopped = (datacenter: string, reason: string): FederationProblem => ({
  Code: 'CONSUL_REPLICATION_STOPPED',
  Message: `Datacenter "${datacenter}" does not replicate ${reason}`,
  Hint: `look for replication errors in the log of the Consul leader of "${datacenter}", and check its replication token`,
})
