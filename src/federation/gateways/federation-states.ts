/**
 * Federation states: each datacenter tells the primary which mesh gateways it has and which services are called in its mesh, and
 * copies what all others told it.
 *
 * Telling is anti-entropy: whenever our catalog and our stored state differ, the state is written in the primary. Copying is a replicated type of the secondaries.
 *
 * Source: docs/protocol/federation.md §5, docs/protocol/rpc.md §11.
 */
import {
  Backoff,
  type BackoffLimits,
  type Clock,
  type Logger,
  messageOf,
  Pause,
  type Random,
  sleep,
  untilAborted,
} from '#base'
import { CheckServiceNode, FederationState, type FederationStateRequest, type SpeakingServer } from '#codec'
import { servicesInMesh } from '#endpoints'
import type { ReadTx, State, Watch, WriteTx } from '#state'
import { LastingFailure } from '../replication/lasting-failure.ts'
import { changes, writeCopies } from '../replication/replicated-writes.ts'
import { type Difference, type ReplicatedType, textIn } from '../replication/replication.ts'

/** Other datacenters reach us by this, so a primary that recovers is told within seconds. */
const RETRY: BackoffLimits = { minMs: 250, maxMs: 5_000 }
/** Changes that come in a burst (a gateway and its check registering) are told together. */
const SETTLE_MS = 25
/** A primary may lose what it was told before our copy has followed, as when it is restored. */
export const TELL_AGAIN_MS = 60_000
/** Datacenters whose states one transaction writes. */
const STATES_PER_COMMIT = 64

/** Services of one datacenter that others hear of. */
const MAX_SERVICES = 10_000

/** The mesh gateways of this datacenter's catalog, in a stable order. */
export function catalogGateways(tx: ReadTx): readonly CheckServiceNode[] {
  return tx.services
    .ofKind('mesh-gateway')
    .map(({ node, service }) => ({
      Node: node,
      Service: service,
      Checks: tx.checks.forInstance(node.Node, service.ID),
    }))
    .sort((a, b) => (`${a.Node.Node}/${a.Service.ID}` < `${b.Node.Node}/${b.Service.ID}` ? -1 : 1))
}

/** The services that others may call here, in a stable order. */
function catalogServices(tx: ReadTx): readonly string[] {
  return [...new Set(servicesInMesh(tx))].sort().slice(0, MAX_SERVICES)
}

/** Returns the part of a state that is compared: nodes, services and checks, without indexes. */
function essence(gateways: readonly CheckServiceNode[] | null): string {
  return JSON.stringify((gateways ?? []).map(CheckServiceNode.toJson), (key, value: unknown) =>
    key === 'CreateIndex' || key === 'ModifyIndex' ? undefined : value,
  )
}

export interface AntiEntropyDependencies {
  readonly state: State
  /** The servers of our datacenter that are alive. */
  readonly servers: () => readonly SpeakingServer[]
  /** Writes in the primary, wherever that is. */
  readonly apply: (request: Pick<FederationStateRequest, 'Op' | 'State'>) => Promise<void>
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
}

/** Keeps our record in the primary equal to our catalog. */
export class FederationStateAntiEntropy {
  readonly #datacenter: string
  readonly #dependencies: AntiEntropyDependencies
  readonly #stop = new AbortController()
  readonly #pause: Pause
  /** The services that the primary was told last, since one of Consul does not keep them; and the index of our copy before. */
  #told: { readonly services: string; readonly before: number | undefined } | undefined

  constructor(datacenter: string, dependencies: AntiEntropyDependencies) {
    this.#datacenter = datacenter
    this.#dependencies = dependencies
    this.#pause = new Pause(dependencies.clock)
  }

  start(): void {
    void this.#run()
  }

  stop(): void {
    this.#stop.abort(new Error('anti-entropy was stopped'))
  }

  /** Ends a wait after a failure: the primary has just become reachable. */
  wake(): void {
    this.#pause.end()
  }

  async #run(): Promise<void> {
    const { state, clock, log, apply, servers } = this.#dependencies
    const { signal } = this.#stop
    const backoff = new Backoff(RETRY, this.#dependencies)
    const failure = new LastingFailure(clock)
    while (!signal.aborted) {
      const { value, watch } = state.read((tx) => ({
        ours: catalogGateways(tx),
        services: catalogServices(tx),
        stored: tx.federationStates.get(this.#datacenter),
      }))
      const services = value.services.join()
      const copied = value.stored?.ModifyIndex
      const arrived = this.#told?.before === copied ? undefined : this.#told?.services
      const knownServices = value.stored?.Services?.join() ?? arrived ?? ''
      const same =
        value.stored !== undefined &&
        essence(value.stored.MeshGateways) === essence(value.ours) &&
        knownServices === services
      try {
        if (same) {
          await this.#untilFired(watch, signal)
          await sleep(clock, SETTLE_MS, signal)
          continue
        }
        await apply({
          Op: 'upsert',
          State: FederationState.of({
            Datacenter: this.#datacenter,
            MeshGateways: value.ours.length === 0 ? null : value.ours,
            Servers: servers(),
            Services: value.services.length === 0 ? null : value.services,
            UpdatedAt: new Date(clock.wallMs()).toISOString(),
          }),
        })
        this.#told = { services, before: copied }
        backoff.reset()
        failure.succeeded()
        log.debug('told the primary of our mesh gateways', { gateways: value.ours.length })
        // Our copy follows by replication; until it does, or the catalog changes again, there is nothing to tell.
        await this.#untilFired(watch, signal, TELL_AGAIN_MS)
        await sleep(clock, SETTLE_MS, signal)
      } catch (error) {
        if (signal.aborted) return
        log[failure.failed()]('the primary could not be told of our mesh gateways', { error: messageOf(error) })
        await this.#pause.wait(backoff.nextMs(), signal)
      }
    }
  }

  /** @throws the reason of the signal */
  async #untilFired(watch: Watch, signal: AbortSignal, atMostMs?: number): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>()
    const cancel = watch.onFire(resolve)
    const timer = atMostMs === undefined ? undefined : this.#dependencies.clock.after(atMostMs, resolve)
    try {
      await untilAborted(promise, signal)
    } finally {
      cancel()
      timer?.cancel()
    }
  }
}

/**
 * Compares states by datacenter. Those that differ from what we copied are written, and those that the primary lacks
 * deleted.
 */
export function compareFederationStates(
  local: readonly FederationState[],
  remote: readonly FederationState[],
): Difference<FederationState> {
  const theirs = new Set(remote.map((state) => state.Datacenter))
  const copied = new Map(local.map((state) => [state.Datacenter, state.PrimaryModifyIndex]))
  return {
    deletions: local.filter((state) => !theirs.has(state.Datacenter)),
    upserts: remote.filter((state) => copied.get(state.Datacenter) !== state.ModifyIndex),
  }
}

/** The replicated type of the secondaries. `list` is the primary's FederationState.List. */
export function replicatedFederationStates(
  state: State,
  list: ReplicatedType<FederationState>['list'],
): ReplicatedType<FederationState> {
  return {
    name: 'federation-state',
    list,
    local: () => state.read((tx) => tx.federationStates.all()).value,
    keyOf: (record) => textIn(record, 'Datacenter'),
    compare: compareFederationStates,
    apply: async ({ deletions, upserts }, round) => {
      const remove = (tx: WriteTx, { Datacenter }: FederationState) => tx.deleteFederationState(Datacenter)
      const put = (tx: WriteTx, entry: FederationState) =>
        tx.putFederationState({ ...entry, PrimaryModifyIndex: entry.ModifyIndex, CreateIndex: 0, ModifyIndex: 0 })
      await writeCopies(state, changes(deletions, remove), STATES_PER_COMMIT, round)
      await writeCopies(state, changes(upserts, put), STATES_PER_COMMIT, round)
    },
  }
}
