/**
 * Decides which controller holds a cluster's lease (docs/decisions/0044-controller-leases.md). The store has the
 * holder, and the servers' leader keeps the renewals in memory. A new leader starts with a new tracker.
 */
import { type Clock, SECOND_MS } from '#base'
import { ControllerGrant, type ControllerLease, type ControllerRenewal, ControllerStatus } from '#codec'
import { CONTROLLER_LEASE } from '#mesh'

/** A watch fails for a moment whenever an API server restarts. */
const WATCH_GRACE_MS = 20 * SECOND_MS
/** How long a request to catch up lasts. A waiting client repeats it. */
const CATCH_UP_REQUEST_MS = 10 * SECOND_MS
const NEVER = Number.NEGATIVE_INFINITY

interface Observed {
  last?: { readonly renewal: ControllerRenewal; readonly atMs: number }
  /** `unopposedSinceMs` is since when it has kept asking, without a renewal by the holder. */
  rival?: { readonly pod: string; readonly atMs: number; unopposedSinceMs: number } | undefined
  wanted?: { readonly sinceMs: number; readonly untilMs: number }
  caughtUpMs: number
}

/** Whether the sender's cluster has the holder's last known renewal. A copy lacks those since it was made. */
const succeeds = ({ Terms }: ControllerRenewal, { Term }: ControllerLease): boolean =>
  Terms?.some(({ ID, RenewedMs }) => ID === Term.ID && RenewedMs >= Term.RenewedMs) === true

/** One leader's observations of the controllers. */
export class ControllerTracker {
  readonly #clock: Clock
  readonly #id: string
  readonly #startedMs: number
  readonly #observed = new Map<string, Observed>()

  /** @param id - unique, because the times of another tracker mean nothing here */
  constructor(clock: Clock, id: string) {
    this.#clock = clock
    this.#id = id
    this.#startedMs = clock.nowMs()
  }

  /**
   * Returns the lease to store after a request: `stored` itself for an ordinary renewal.
   * @param asked - the lease if the request is granted
   */
  decide(stored: ControllerLease | undefined, asked: ControllerLease, renewal: ControllerRenewal): ControllerLease {
    if (stored === undefined) return asked
    if (stored.Term.ID === asked.Term.ID) return asked.IsReleased && !stored.IsReleased ? asked : stored
    if (asked.IsReleased) return stored
    // A copy of the cluster that runs the servers has servers of its own.
    if (asked.Cluster === '') return asked
    const nowMs = this.#clock.nowMs()
    const known = this.#withLastRenewal(stored)
    if (succeeds(renewal, known))
      return stored.IsReleased || this.#silentMs(stored) >= CONTROLLER_LEASE.silentMs ? asked : stored
    const unopposedSinceMs = this.#rivalOf(stored)?.unopposedSinceMs ?? nowMs
    if (nowMs - unopposedSinceMs >= CONTROLLER_LEASE.expiryMs) return asked
    // The next leader of the servers must not take this copy for a successor.
    return succeeds(renewal, stored) ? known : stored
  }

  /** Records a request once the decision is stored, and returns the response. */
  record(lease: ControllerLease, renewal: ControllerRenewal): ControllerGrant {
    const nowMs = this.#clock.nowMs()
    const observed = this.#observedOf(lease.Cluster)
    const rival = this.#rivalOf(lease)
    if (renewal.Terms?.at(-1)?.ID !== lease.Term.ID) {
      if (renewal.Releases || succeeds(renewal, this.#withLastRenewal(lease))) return ControllerGrant.of()
      observed.rival = { pod: renewal.Pod, atMs: nowMs, unopposedSinceMs: rival?.unopposedSinceMs ?? nowMs }
      return ControllerGrant.of({ Rival: lease.Pod })
    }
    if (rival) rival.unopposedSinceMs = nowMs
    // A new holder may be the former rival, with other objects in its cluster.
    if (!this.#lastOf(lease)) Object.assign(observed, { rival: undefined, caughtUpMs: NEVER })
    observed.last = { renewal, atMs: nowMs }
    const [id, stamp] = renewal.CaughtUp.split('@')
    if (id === this.#id && Number(stamp) <= nowMs) observed.caughtUpMs = Number(stamp)
    const { sinceMs = NEVER, untilMs = NEVER } = observed.wanted ?? {}
    return ControllerGrant.of({
      IsGranted: !lease.IsReleased,
      Rival: this.#rivalOf(lease)?.pod ?? '',
      CatchUp: nowMs < untilMs && observed.caughtUpMs < sinceMs ? `${this.#id}@${nowMs}` : '',
    })
  }

  /** Asks the holder to publish everything that is older than `maxAgeMs`, unless it has. */
  requestCatchUp({ Cluster }: ControllerLease, maxAgeMs: number): void {
    const nowMs = this.#clock.nowMs()
    const observed = this.#observedOf(Cluster)
    const sinceMs = Math.max(observed.wanted?.sinceMs ?? NEVER, nowMs - maxAgeMs)
    observed.wanted = { sinceMs, untilMs: nowMs + CATCH_UP_REQUEST_MS }
  }

  forget(cluster: string): void {
    this.#observed.delete(cluster)
  }

  /** Whether the holder has reported that each of its cluster's resources of a local kind has a local entry. */
  storesResources(lease: ControllerLease): boolean {
    return this.#lastOf(lease)?.renewal.StoresResources === true
  }

  statusOf(lease: ControllerLease): ControllerStatus {
    const { renewal } = this.#lastOf(lease) ?? {}
    const silentMs = Math.ceil(this.#silentMs(lease))
    const { caughtUpMs } = this.#observedOf(lease.Cluster)
    const FailingWatches = renewal?.FailingWatches?.filter(({ AgeMs }) => AgeMs >= WATCH_GRACE_MS) ?? []
    const stateOf = () => {
      if (silentMs >= CONTROLLER_LEASE.expiryMs) return 'expired'
      if (lease.IsReleased) return 'stopped'
      if (!renewal || silentMs >= CONTROLLER_LEASE.silentMs) return 'unknown'
      return FailingWatches.length > 0 ? 'stale' : 'current'
    }
    return ControllerStatus.of({
      Cluster: lease.Cluster,
      Pod: lease.Pod,
      Term: lease.Term.ID,
      State: stateOf(),
      RenewalAgeMs: renewal ? silentMs : -1,
      WatchAgeMs: renewal ? renewal.WatchAgeMs + silentMs : -1,
      FailingWatches,
      Rival: this.#rivalOf(lease)?.pod ?? '',
      CaughtUpAgeMs: renewal && caughtUpMs > NEVER ? Math.ceil(this.#clock.nowMs() - caughtUpMs) : -1,
      Obstacle: renewal?.Obstacle ?? '',
    })
  }

  #observedOf(cluster: string): Observed {
    const observed = this.#observed.get(cluster) ?? { caughtUpMs: NEVER }
    this.#observed.set(cluster, observed)
    return observed
  }

  #lastOf({ Cluster, Term }: ControllerLease): Observed['last'] {
    const { last } = this.#observedOf(Cluster)
    return last?.renewal.Terms?.at(-1)?.ID === Term.ID ? last : undefined
  }

  #withLastRenewal(lease: ControllerLease): ControllerLease {
    return { ...lease, Term: this.#lastOf(lease)?.renewal.Terms?.at(-1) ?? lease.Term }
  }

  #silentMs({ Cluster }: ControllerLease): number {
    return this.#clock.nowMs() - (this.#observedOf(Cluster).last?.atMs ?? this.#startedMs)
  }

  /** While the rival does not get through either, the holder's silence may be the servers' fault. */
  #rivalOf({ Cluster }: ControllerLease): Observed['rival'] {
    const { rival } = this.#observedOf(Cluster)
    return rival && this.#clock.nowMs() - rival.atMs < CONTROLLER_LEASE.silentMs ? rival : undefined
  }
}
