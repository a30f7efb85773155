/**
 * Publishes a datacenter's federation state, with its mesh gateways, and its services to the primary.
 *
 * Publishing is anti-entropy: whatever differs between the local catalog and the replica of the primary's data is
 * written to the primary. Services go into service records, which a primary that runs Consul lacks.
 *
 * Source: docs/protocol/federation.md §5, docs/protocol/rpc.md §11.
 */
import { isDeepStrictEqual } from 'node:util'
import {
  type Clock,
  type Logger,
  type Metrics,
  ObjectIdentityMemo,
  type Random,
  RetryLoop,
  type RetryPolicy,
  raceWithAbort,
} from '#base'
import {
  CheckServiceNode,
  type FederatedService,
  FederationState,
  type FederationStateReporter,
  type FederationStateRequest,
} from '#codec'
import { listLocalMeshGateways, listLocalRenames, summarizeLocalAllows } from '#endpoints'
import { confirmInstanceRouting, NO_SERVICE_LISTS, routesToInstances, type ServiceLists } from '#mesh'
import type { State, StateReadResult, Watch } from '#state'
import type { ReplicationDiff } from '../replication/replication.ts'
import { cachedRead, LocalServices } from '../services/local-services.ts'
import { ServiceRecordPublisher } from '../services/record-publisher.ts'
import { PublishedSubsets } from './published-subsets.ts'

/**
 * The time that running gateways get to reconnect and to load their new clusters after their servers began to route instances.
 * Until then, they would close every connection that has an instance SNI.
 */
export const GATEWAY_RECONFIGURATION_MS = 300_000

/**
 * The retry backoff for publishing. It is short, because other datacenters need the federation state to reach this
 * datacenter. A primary that recovers gets the state within seconds.
 */
const RETRY: RetryPolicy = { name: 'federation_state', minMs: 250, maxMs: 5_000 }
/** Debounce: a burst of changes, such as a gateway and its check registering, is published once. */
const DEBOUNCE_MS = 25
/**
 * The federation state is published again if the write has not been replicated back within this time. The primary may
 * have lost the write, for example in a snapshot restore.
 */
export const FEDERATION_STATE_REPUBLISH_MS = 60_000
/** A round takes longer with more services, so the debounce grows with them, up to this. */
const MAX_DEBOUNCE_MS = 250
const SERVICES_PER_DEBOUNCE_MS = 10

/** Matches no records, so the primary accepts it only if it already uses this datacenter's records. */
const UNKNOWN_DIGEST = Number.MAX_SAFE_INTEGER

const texts = new ObjectIdentityMemo<string>()
const textOf = (list: readonly string[] | null) => (list ? texts.get([list], () => list.join()) : undefined)

/** Serializes the fields that Consul drops. A missing field is undefined. */
function extensionsOf(state: FederationState): Extensions {
  return {
    subsets: textOf(state.GatewayRoutes && (state.GatewayRoutes.Subsets ?? [])),
    allows: textOf(state.LocalAllows),
    renames: textOf(state.RenamedCallers),
  }
}

const EXTENSIONS = ['subsets', 'allows', 'renames'] as const
type Extensions = Readonly<Record<(typeof EXTENSIONS)[number], string | undefined>>

/**
 * Serializes a federation state's mesh gateways for comparison: nodes, services and checks, without `CreateIndex` and
 * `ModifyIndex`.
 */
function comparableForm(gateways: readonly CheckServiceNode[] | null): string {
  return JSON.stringify((gateways ?? []).map(CheckServiceNode.toJson), (key, value: unknown) =>
    key === 'CreateIndex' || key === 'ModifyIndex' ? undefined : value,
  )
}

/** Whether two states say the same about their datacenter, apart from its servers and its service records. */
export function haveSameContent(one: FederationState, other: FederationState): boolean {
  return (
    one.HasServiceRecords === other.HasServiceRecords &&
    comparableForm(one.MeshGateways) === comparableForm(other.MeshGateways) &&
    isDeepStrictEqual(extensionsOf(one), extensionsOf(other))
  )
}

/** Keeps the lists of a state that was stored without service records, so that its services stay until records replace them. */
function withStoredLists(own: FederationState, stored: FederationState | undefined): FederationState {
  if (!stored || stored.HasServiceRecords) return own
  const { Services, KubernetesServices, ServiceExports } = stored
  return { ...own, Services, KubernetesServices, ServiceExports }
}

/** What a datacenter publishes about itself. */
export interface Publication {
  readonly state: FederationState
  readonly records: readonly FederatedService[]
  /** The records that the primary had when this datacenter last replicated them. */
  readonly replicated: readonly FederatedService[]
  /** With `onServicesChange`, these report every change but the passing of time. */
  readonly watches: readonly Watch[]
}

export interface AntiEntropyDependencies {
  readonly state: State
  /** The live servers of this datacenter. */
  readonly servers: () => readonly FederationStateReporter[]
  /** Calls the primary's FederationState.Apply, and returns its result. */
  readonly apply: (
    request: Pick<FederationStateRequest, 'Op' | 'State'> & Partial<FederationStateRequest>,
  ) => Promise<unknown>
  /** Whether all servers of the primary store service records; undefined while none of them is known. */
  readonly storesRecords?: () => boolean | undefined
  readonly onServicesChange?: () => void
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
  readonly metrics: Metrics
}

/** Syncs this datacenter's federation state in the primary with the local catalog. */
export class FederationStateAntiEntropy {
  readonly #datacenter: string
  readonly #dependencies: AntiEntropyDependencies
  readonly #stop = new AbortController()
  readonly #loop: RetryLoop
  /**
   * The extensions that were last published, and the ModifyIndex of the locally replicated federation state before
   * that write. They are remembered here because a Consul primary does not store them.
   */
  #published:
    | {
        readonly extensions: Extensions
        readonly before: number | undefined
        readonly atMs: number
        /** The `UpdatedAt` of the first write with these extensions. */
        readonly sinceWallMs: number
      }
    | undefined
  readonly #records: ServiceRecordPublisher
  readonly #services: LocalServices
  readonly #readAllows: () => StateReadResult<readonly string[]>
  readonly #readRenames: () => StateReadResult<readonly string[]>
  readonly #subsets = new PublishedSubsets()
  /** When to start confirming the gateways' support for instance routing. */
  readonly #confirmAtMs: number
  /** Resolves when an input other than the state has changed since the current round began. */
  #changed = Promise.withResolvers<void>()
  #wanted: (Pick<Publication, 'records' | 'replicated'> & { readonly lists: ServiceLists }) | undefined
  #isFailing = false

  constructor(datacenter: string, dependencies: AntiEntropyDependencies) {
    this.#datacenter = datacenter
    this.#dependencies = dependencies
    this.#loop = new RetryLoop(RETRY, dependencies)
    const { state, clock, apply, servers } = dependencies
    const gateways = state.read((tx) => tx.federationStates.get(datacenter)).value?.MeshGateways ?? []
    const mustReconfigure = gateways.length > 0 && !gateways.some((each) => routesToInstances([each]))
    this.#confirmAtMs = clock.nowMs() + (mustReconfigure ? GATEWAY_RECONFIGURATION_MS : 0)
    this.#services = new LocalServices(state, () => {
      this.recheck()
      dependencies.onServicesChange?.()
    })
    this.#readAllows = cachedRead(state, summarizeLocalAllows)
    this.#readRenames = cachedRead(state, listLocalRenames)
    this.#records = new ServiceRecordPublisher(datacenter, {
      ...dependencies,
      write: (Services) => {
        this.#stop.signal.throwIfAborted()
        return apply({
          Op: 'services',
          State: FederationState.of({ Datacenter: datacenter, Servers: servers() }),
          Services,
        })
      },
    })
  }

  start(): void {
    void this.#loop.run(
      this.#stop.signal,
      () => this.#publish(),
      ({ level, reason }) => {
        this.#isFailing = true
        this.#dependencies.log[level]('failed to publish the mesh gateways to the primary', { error: reason })
      },
    )
  }

  stop(): void {
    this.#stop.abort(new Error('anti-entropy was stopped'))
    this.#services.end()
  }

  /** Whether the last attempt to publish has failed. */
  get isFailing(): boolean {
    return this.#isFailing
  }

  /** Returns what this datacenter publishes right now, to a primary that stores service records. */
  read(): Publication {
    this.#stop.signal.throwIfAborted()
    const [own, { lists, watches }] = [this.#readOwnState(), this.#services.read()]
    const replicated = this.#dependencies.state.read((tx) => tx.federatedServices.publishedBy(this.#datacenter)).value
    if (this.#wanted?.lists !== lists || this.#wanted.replicated !== replicated)
      this.#wanted = { lists, replicated, records: this.#records.recordsFor(lists, replicated) }
    const state = { ...own.state, HasServiceRecords: true }
    return { state, records: this.#wanted.records, replicated, watches: [...own.watches, ...watches] }
  }

  /** Cuts the retry backoff short, because the primary has just become reachable. */
  wake(): void {
    this.#loop.wake()
  }

  /** Compares the state again, because the local services or the primary's servers have changed. */
  recheck(): void {
    this.#changed.resolve()
  }

  /** Publishes what is out of date, and waits for the next change. */
  async #publish(): Promise<number> {
    const { state, storesRecords } = this.#dependencies
    this.#changed = Promise.withResolvers()
    const [own, services] = [this.#readOwnState(), this.#services.read()]
    const { value: replica, watch } = state.read((tx) => ({
      state: tx.federationStates.get(this.#datacenter),
      records: tx.federatedServices.publishedBy(this.#datacenter),
    }))
    const withRecords = { ...own.state, HasServiceRecords: true }
    const writeState = async (usesRecords: boolean, digest = UNKNOWN_DIGEST) =>
      (usesRecords ? await this.#write(withRecords, replica.state, digest) : undefined) ??
      (await this.#write(withStoredLists(own.state, replica.state), replica.state, 0))
    const hasRecords = replica.state?.HasServiceRecords === true
    const usesRecords = storesRecords?.() ?? hasRecords
    let digest: number | undefined
    try {
      if (usesRecords) digest = await this.#records.publish(services.lists, replica.records)
    } catch (error) {
      // Other datacenters need the gateways even if the primary refuses the services.
      await writeState(hasRecords)
      throw error
    }
    const republishMs = (await writeState(usesRecords, digest)) ?? Infinity
    this.#isFailing = false
    const dueMs = Math.min(own.nextMs, republishMs, usesRecords ? this.#records.dueMs : Infinity)
    await this.#untilFired([watch, ...own.watches, ...services.watches], this.#stop.signal, dueMs)
    return Math.min(
      MAX_DEBOUNCE_MS,
      DEBOUNCE_MS + Math.floor((services.lists.Services?.length ?? 0) / SERVICES_PER_DEBOUNCE_MS),
    )
  }

  /** Returns the state without services, and when it changes by itself. */
  #readOwnState() {
    const { state, clock, servers } = this.#dependencies
    const confirms = clock.nowMs() >= this.#confirmAtMs
    const [allows, renames] = [this.#readAllows(), this.#readRenames()]
    const { value, watch } = state.read((tx) => ({
      gateways: listLocalMeshGateways(tx).map((each) => (confirms ? confirmInstanceRouting(each) : each)),
      subsets: this.#subsets.read(tx, this.#datacenter, clock.nowMs()),
    }))
    return {
      state: FederationState.of({
        Datacenter: this.#datacenter,
        MeshGateways: value.gateways.length === 0 ? null : value.gateways,
        Servers: servers(),
        GatewayRoutes: value.subsets.routes,
        LocalAllows: allows.value.length === 0 ? null : allows.value,
        RenamedCallers: renames.value.length === 0 ? null : renames.value,
      }),
      watches: [watch, allows.watch, renames.watch],
      nextMs: Math.min(value.subsets.nextMs, confirms ? Infinity : this.#confirmAtMs),
    }
  }

  /**
   * Writes the state, unless the primary has it.
   * @returns when to check again; undefined if the primary's service records do not match `ServicesDigest`
   */
  async #write(
    wanted: FederationState,
    stored: FederationState | undefined,
    ServicesDigest: number,
  ): Promise<number | undefined> {
    const { clock, log, apply } = this.#dependencies
    if (stored && this.#isCurrent(stored, wanted)) return Infinity
    this.#stop.signal.throwIfAborted()
    const wallMs = clock.wallMs()
    const State = { ...wanted, UpdatedAt: new Date(wallMs).toISOString() }
    if ((await apply({ Op: 'upsert', State, ServicesDigest })) === false && wanted.HasServiceRecords) return undefined
    const [last, extensions] = [this.#published, extensionsOf(wanted)]
    const sinceWallMs =
      last && isDeepStrictEqual(last.extensions, extensions) ? Math.min(last.sinceWallMs, wallMs) : wallMs
    this.#published = { extensions, before: stored?.ModifyIndex, atMs: clock.nowMs(), sinceWallMs }
    log.debug('published the mesh gateways to the primary', { gateways: wanted.MeshGateways?.length ?? 0 })
    return clock.nowMs() + FEDERATION_STATE_REPUBLISH_MS
  }

  #isCurrent(stored: FederationState, wanted: FederationState): boolean {
    const [last, ours, theirs] = [this.#published, extensionsOf(wanted), extensionsOf(stored)]
    // A stored state that predates this server's write means that the primary was restored or replaced. In that case
    // a missing list must be published again: it is no sign that the primary cannot store the list.
    const isOlder = Date.parse(stored.UpdatedAt) < (last?.sinceWallMs ?? 0)
    const arrived = last?.before === stored.ModifyIndex || isOlder ? undefined : last?.extensions
    return (
      stored.HasServiceRecords === wanted.HasServiceRecords &&
      comparableForm(stored.MeshGateways) === comparableForm(wanted.MeshGateways) &&
      EXTENSIONS.every((name) => (theirs[name] ?? arrived?.[name] ?? '') === (ours[name] ?? ''))
    )
  }

  /** Waits until an input changes or the deadline passes, which may be infinite. @throws the signal's reason */
  async #untilFired(watches: readonly Watch[], signal: AbortSignal, deadlineMs: number): Promise<void> {
    const { promise, resolve } = this.#changed
    const cancels = watches.map((watch) => watch.onFire(resolve))
    const { clock } = this.#dependencies
    const timer = Number.isFinite(deadlineMs)
      ? clock.after(Math.max(0, deadlineMs - clock.nowMs()), resolve)
      : undefined
    try {
      await raceWithAbort(promise, signal)
    } finally {
      for (const cancel of cancels) cancel()
      timer?.cancel()
    }
  }
}

const asPublished = (state: FederationState): FederationState => ({
  ...state,
  ...NO_SERVICE_LISTS,
  PrimaryModifyIndex: 0,
  ReplicatedIndex: 0,
  CreateIndex: 0,
  ModifyIndex: 0,
})

/** Diffs states by datacenter: changed states are upserted, and states that the primary lacks are deleted. */
export function diffFederationStates(
  local: readonly FederationState[],
  remote: readonly FederationState[],
): ReplicationDiff<FederationState> {
  const theirs = new Set(remote.map((state) => state.Datacenter))
  const copied = new Map(local.map((state) => [state.Datacenter, state]))
  const isCurrent = (state: FederationState) => {
    const copy = copied.get(state.Datacenter)
    // Compare `UpdatedAt` as well as the index. After a promotion, the replica's index comes from the previous primary,
    // and may match the new primary's index by coincidence.
    if (copy?.UpdatedAt !== state.UpdatedAt || copy.HasServiceRecords !== state.HasServiceRecords) return false
    // A primary of 0.6.0 also writes a state to derive lists, which is no reason to wake this datacenter's proxies.
    if (state.HasServiceRecords) return isDeepStrictEqual(asPublished(copy), asPublished(state))
    // A replica that an older release has stored lacks the Kubernetes Services, the routes, the exports or their confirmed ages.
    const isPartial =
      (state.KubernetesServices && !copy.KubernetesServices) ||
      (state.GatewayRoutes && !copy.GatewayRoutes) ||
      (state.RenamedCallers && !copy.RenamedCallers) ||
      (state.LocalAllows && !copy.LocalAllows) ||
      (state.ServiceExports && !copy.ServiceExports) ||
      state.ServiceExports?.some(({ NotBefore }, at) => NotBefore !== copy.ServiceExports?.[at]?.NotBefore)
    return copy.PrimaryModifyIndex === state.ModifyIndex && !isPartial
  }
  return {
    deletions: local.filter((state) => !theirs.has(state.Datacenter)),
    upserts: remote.filter((state) => !isCurrent(state)),
  }
}
