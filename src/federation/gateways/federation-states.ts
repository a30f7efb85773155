/**
 * Federation states: each datacenter publishes its mesh gateways and mesh services to the primary, and replicates the
 * states of all the others.
 *
 * Publishing is anti-entropy: whenever the local catalog differs from the stored state, the state is written to the
 * primary. Secondaries replicate the states like any other replicated type.
 *
 * Source: docs/protocol/federation.md §5, docs/protocol/rpc.md §11.
 */
import {
  type Clock,
  foldCase,
  type Logger,
  type Metrics,
  type Random,
  RetryLoop,
  type RetryPolicy,
  raceWithAbort,
} from '#base'
import { CheckServiceNode, FederationState, type FederationStateReporter, type FederationStateRequest } from '#codec'
import {
  deleteFederationStateRetainingExports,
  listLocalMeshGateways,
  listLocalRenames,
  listMeshServiceNames,
  summarizeLocalAllows,
} from '#endpoints'
import { confirmInstanceRouting, parseUpstreamId, routesToInstances } from '#mesh'
import type { ReadTx, State, StateReadResult, Watch, WriteTx } from '#state'
import { applyReplicaChanges, toReplicaChanges } from '../replication/replicated-writes.ts'
import { type ReplicationDiff, type ReplicationSpec, readStringField } from '../replication/replication.ts'
import {
  kubernetesServicesToPublish,
  MAX_PUBLISHED_SERVICES_BYTES,
  type PublishedKubernetesServices,
  serializeServicesForComparison,
} from './published-kubernetes-services.ts'
import { PublishedServiceExportsCache, serializeExportsForComparison } from './published-service-exports.ts'
import { PublishedSubsets } from './published-subsets.ts'

/**
 * The time that running gateways get to reconnect and to load their new clusters after the last server was upgraded.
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
/** Federation states written per transaction. */
const STATES_PER_COMMIT = 64

/** Maximum number of services published per datacenter. */
const MAX_SERVICES = 10_000
/**
 * Size limit for all published service and port names, so that the federation state fits in one transaction. Named
 * ports beyond the limit are omitted.
 */
const MAX_NAME_BYTES = 480 * 1024

/**
 * Returns the sorted names of the services and named ports to publish to other datacenters, and how many were omitted
 * because of size limits. Excludes services that are callable only through a published Kubernetes Service record.
 */
export function serviceNamesToPublish(
  tx: ReadTx,
  { names, needRecord }: PublishedKubernetesServices,
): { readonly services: readonly string[]; readonly omitted: number } {
  const all = [...new Set([...listMeshServiceNames(tx), ...names])]
    .filter((name) => !needRecord.has(foldCase(name)))
    .sort()
  const { services = [], ports = [] } = Object.groupBy(all, (name) =>
    parseUpstreamId(name, '').port === '' ? 'services' : 'ports',
  )
  // Services come first, so that the many ports of one service cannot displace another service.
  let bytes = services.reduce((sum, name) => sum + name.length, 0)
  const fitting = ports.filter((name) => {
    bytes += name.length
    return bytes <= MAX_NAME_BYTES
  })
  const published = [...services, ...fitting].slice(0, MAX_SERVICES).sort()
  return { services: published, omitted: all.length - published.length }
}

/**
 * Serializes a federation state's mesh gateways for comparison: nodes, services and checks, without `CreateIndex` and
 * `ModifyIndex`.
 */
function comparableForm(gateways: readonly CheckServiceNode[] | null): string {
  return JSON.stringify((gateways ?? []).map(CheckServiceNode.toJson), (key, value: unknown) =>
    key === 'CreateIndex' || key === 'ModifyIndex' ? undefined : value,
  )
}

export interface AntiEntropyDependencies {
  readonly state: State
  /** The live servers of this datacenter. */
  readonly servers: () => readonly FederationStateReporter[]
  /** Writes the state to the primary. */
  readonly apply: (request: Pick<FederationStateRequest, 'Op' | 'State'>) => Promise<void>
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
   * The service lists that were last published, and the ModifyIndex of the locally replicated federation state before
   * that write. The lists are remembered here because a Consul primary does not store them.
   */
  #published:
    | (Readonly<Record<'services' | 'records' | 'exports' | 'subsets' | 'allows' | 'renames', string>> & {
        readonly before: number | undefined
        readonly atMs: number
        /** The `UpdatedAt` of the first write with these lists. */
        readonly sinceWallMs: number
      })
    | undefined
  readonly #exports: PublishedServiceExportsCache
  readonly #subsets = new PublishedSubsets()
  #hasOmittedNames = false
  /** When to start confirming the gateways' support for instance routing; Infinity while a server lacks it. */
  #confirmAtMs = Infinity
  /** Resolves when an input other than the state has changed since the current round began. */
  #changed = Promise.withResolvers<void>()
  #allows: StateReadResult<readonly string[]> | undefined
  #kubernetes: StateReadResult<PublishedKubernetesServices> | undefined

  constructor(datacenter: string, dependencies: AntiEntropyDependencies) {
    this.#datacenter = datacenter
    this.#dependencies = dependencies
    this.#loop = new RetryLoop(RETRY, dependencies)
    this.#exports = new PublishedServiceExportsCache(dependencies)
  }

  start(): void {
    void this.#loop.run(
      this.#stop.signal,
      () => this.#publish(),
      ({ level, reason }) =>
        this.#dependencies.log[level]('failed to publish the mesh gateways to the primary', { error: reason }),
    )
  }

  stop(): void {
    this.#stop.abort(new Error('anti-entropy was stopped'))
  }

  /** Cuts the retry backoff short, because the primary has just become reachable. */
  wake(): void {
    this.#loop.wake()
  }

  /** Sets whether all servers of this datacenter support instance routing. */
  setInstanceRouting(isSupported: boolean): void {
    if (isSupported === Number.isFinite(this.#confirmAtMs)) return
    const { state, clock } = this.#dependencies
    const gateways = state.read((tx) => tx.federationStates.get(this.#datacenter)).value?.MeshGateways ?? []
    const isUpgrade = gateways.length > 0 && !gateways.some((each) => routesToInstances([each]))
    this.#confirmAtMs = isSupported ? clock.nowMs() + (isUpgrade ? GATEWAY_RECONFIGURATION_MS : 0) : Infinity
    this.#changed.resolve()
  }

  /** Publishes the federation state if it is out of date, and waits for the next change. */
  async #publish(): Promise<number> {
    const { state, clock, log, apply, servers } = this.#dependencies
    const { signal } = this.#stop
    this.#changed = Promise.withResolvers()
    const confirms = clock.nowMs() >= this.#confirmAtMs
    const { value: kubernetes, watch: kubernetesWatch } = this.#readKubernetes()
    const { value, watch } = state.read((tx) => ({
      ours: listLocalMeshGateways(tx).map((each) => (confirms ? confirmInstanceRouting(each) : each)),
      ...serviceNamesToPublish(tx, kubernetes),
      subsets: this.#subsets.read(tx, this.#datacenter, clock.nowMs()),
      renames: listLocalRenames(tx),
      stored: tx.federationStates.get(this.#datacenter),
    }))
    const nextMs = Math.min(value.subsets.nextMs, confirms ? Infinity : this.#confirmAtMs)
    this.#reportOmittedNames(value.omitted)
    const services = value.services.join()
    const subsets = value.subsets.routes?.Subsets?.join() ?? ''
    const records = serializeServicesForComparison(kubernetes.records)
    const gateways = comparableForm(value.ours)
    if (this.#allows === undefined || this.#allows.watch.fired) this.#allows = state.read(summarizeLocalAllows)
    const { value: localAllows, watch: allowsWatch } = this.#allows
    const renames = value.renames.join()
    const allows = localAllows.join()
    // Estimate an upper bound for the encoded size of everything but the exports. JSON is longer than msgpack, and
    // each name needs a msgpack header of up to three bytes (counted as its comma plus two).
    const otherBytes =
      gateways.length +
      services.length +
      2 * subsets.length +
      2 * allows.length +
      2 * renames.length +
      2 * value.services.length +
      Math.min(records.length, MAX_PUBLISHED_SERVICES_BYTES)
    const { value: exported, watch: exportWatch } = this.#exports.read(otherBytes)
    const exports = serializeExportsForComparison(exported.records)
    const watches = [watch, kubernetesWatch, exportWatch, allowsWatch]
    const copied = value.stored?.ModifyIndex
    const last = this.#published
    // A stored state that predates this server's write means that the primary was restored or replaced. In that case
    // a missing list must be published again: it is no sign that the primary cannot store the list.
    const isOlder = Date.parse(value.stored?.UpdatedAt ?? '') < (last?.sinceWallMs ?? 0)
    const arrived = last?.before === copied || isOlder ? undefined : last
    const knownServices = value.stored?.Services?.join() ?? arrived?.services ?? ''
    const storedRecords = value.stored?.KubernetesServices
    const knownRecords = storedRecords ? serializeServicesForComparison(storedRecords) : (arrived?.records ?? '')
    const storedExports = value.stored?.ServiceExports
    const knownExports = storedExports ? serializeExportsForComparison(storedExports) : (arrived?.exports ?? '')
    const storedRoutes = value.stored?.GatewayRoutes
    const knownSubsets = storedRoutes ? (storedRoutes.Subsets ?? []).join() : (arrived?.subsets ?? '')
    const storedAllows = value.stored?.LocalAllows
    const same =
      value.stored !== undefined &&
      comparableForm(value.stored.MeshGateways) === gateways &&
      knownServices === services &&
      knownSubsets === subsets &&
      (storedAllows?.join() ?? arrived?.allows ?? '') === allows &&
      (value.stored.RenamedCallers?.join() ?? arrived?.renames ?? '') === renames &&
      knownRecords === records &&
      knownExports === exports
    if (same) {
      // A primary on an older Hanse release drops the Kubernetes Services and exports. Republish them periodically,
      // so that they are stored once the primary is upgraded.
      const isDropped =
        (records !== '' && !storedRecords && Boolean(value.stored?.Services)) ||
        (exports !== '' && !storedExports) ||
        (allows !== '' && !storedAllows)
      // Measure the interval from the last write, so that frequent catalog changes cannot postpone republishing
      // forever.
      const dueMs = (this.#published?.atMs ?? 0) + FEDERATION_STATE_REPUBLISH_MS
      await this.#untilFired(watches, signal, Math.min(nextMs, isDropped ? dueMs : Number.POSITIVE_INFINITY))
      if (!watches.some(({ fired }) => fired)) this.#published = undefined
      return DEBOUNCE_MS
    }
    const wallMs = clock.wallMs()
    await apply({
      Op: 'upsert',
      State: FederationState.of({
        Datacenter: this.#datacenter,
        MeshGateways: value.ours.length === 0 ? null : value.ours,
        Servers: servers(),
        Services: value.services.length === 0 ? null : value.services,
        KubernetesServices: kubernetes.records.length === 0 ? null : kubernetes.records,
        ServiceExports: exported.records.length === 0 ? null : exported.records,
        GatewayRoutes: value.subsets.routes,
        LocalAllows: localAllows.length === 0 ? null : localAllows,
        RenamedCallers: value.renames.length === 0 ? null : value.renames,
        UpdatedAt: new Date(wallMs).toISOString(),
      }),
    })
    const isRepeated =
      last?.services === services &&
      last.records === records &&
      last.exports === exports &&
      last.subsets === subsets &&
      last.allows === allows &&
      last.renames === renames
    const sinceWallMs = isRepeated ? Math.min(last.sinceWallMs, wallMs) : wallMs
    this.#published = {
      services,
      records,
      exports,
      subsets,
      allows,
      renames,
      before: copied,
      atMs: clock.nowMs(),
      sinceWallMs,
    }
    log.debug('published the mesh gateways to the primary', { gateways: value.ours.length })
    // Nothing to publish until the write is replicated back or the catalog changes again.
    await this.#untilFired(watches, signal, Math.min(nextMs, clock.nowMs() + FEDERATION_STATE_REPUBLISH_MS))
    return DEBOUNCE_MS
  }

  #reportOmittedNames(omitted: number): void {
    const { log, metrics } = this.#dependencies
    if (omitted > 0) metrics.count('hanse.catalog.limit_reached', 1, { limit: 'federated_names' })
    if (omitted > 0 && !this.#hasOmittedNames) {
      log.warn(
        'too many services and named ports to publish in the federation state, so some of them get no virtual IP in other datacenters',
        { omitted, limit: MAX_SERVICES, limitBytes: MAX_NAME_BYTES },
      )
    }
    this.#hasOmittedNames = omitted > 0
  }

  /** Returns the Kubernetes Services to publish. They are read again only after a change, which is rare. */
  #readKubernetes(): StateReadResult<PublishedKubernetesServices> {
    const last = this.#kubernetes
    if (last !== undefined && !last.watch.fired) return last
    const { state, log, metrics } = this.#dependencies
    this.#kubernetes = state.read(kubernetesServicesToPublish)
    const { omitted } = this.#kubernetes.value
    if (omitted.length > 0) metrics.count('hanse.catalog.limit_reached', 1, { limit: 'federated_kubernetes_services' })
    if (omitted.length > (last?.value.omitted.length ?? 0)) {
      log.warn(
        'too many Kubernetes Services to publish in the federation state, so other datacenters cannot call some services or pods by virtual IP',
        { omitted: omitted.length, example: omitted.at(-1), limitBytes: MAX_PUBLISHED_SERVICES_BYTES },
      )
    }
    return this.#kubernetes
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
    if (copy?.UpdatedAt !== state.UpdatedAt) return false
    // A replica written by an older release lacks the Kubernetes Services, the routes, the exports or their confirmed ages.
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

/** The ReplicationSpec for federation states. `list` calls the primary's FederationState.List. */
export function federationStateReplicationSpec(
  state: State,
  list: ReplicationSpec<FederationState>['list'],
): ReplicationSpec<FederationState> {
  return {
    name: 'federation-state',
    list,
    local: () => state.read((tx) => tx.federationStates.all()).value,
    keyOf: (record) => readStringField(record, 'Datacenter'),
    compare: diffFederationStates,
    apply: async ({ deletions, upserts }, round) => {
      const remove = (tx: WriteTx, { Datacenter }: FederationState) =>
        deleteFederationStateRetainingExports(tx, Datacenter)
      const put = (tx: WriteTx, entry: FederationState) =>
        tx.putFederationState({ ...entry, PrimaryModifyIndex: entry.ModifyIndex, CreateIndex: 0, ModifyIndex: 0 })
      await applyReplicaChanges(state, toReplicaChanges(deletions, remove), STATES_PER_COMMIT, round)
      await applyReplicaChanges(state, toReplicaChanges(upserts, put), STATES_PER_COMMIT, round)
    },
  }
}
