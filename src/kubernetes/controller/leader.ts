/**
 * Leader election between controller replicas, using a Kubernetes Lease. Standby replicas take over when the Lease is
 * released or expires.
 *
 * Node clocks can be skewed, so a replica ignores the renewal time stored in the Lease. Instead, the replica measures
 * on its own clock how long ago it last saw the Lease change.
 *
 * Source: the Lease API, https://kubernetes.io/docs/concepts/architecture/leases/
 */
import { type Clock, errorMessageOf, type Logger, type Random, sleep, uuid, waitForAbort } from '#base'
import type { ControllerTerm } from '#codec'
import { Informer } from '../api/informer.ts'
import type { KubeApi } from '../api/kube-api.ts'
import { LEASES, type Lease } from '../api/resources.ts'
import { termsAnnotation, termsOf } from './lease-terms.ts'

/** How long the Lease is valid after a renewal. */
export const LEASE_DURATION_SECONDS = 15
const RENEW_INTERVAL_MS = 5_000
/** The leader steps down after this long without a renewal, before another replica can take over. */
const RENEW_DEADLINE_MS = 10_000
/** How often a standby replica checks whether the Lease has expired. A watch reports a release at once. */
const POLL_INTERVAL_MS = 2_000
/** How soon a failed renewal is retried. */
const RETRY_MS = 1_000
/**
 * How long to wait for the leader's `work` callback to stop after it is aborted. After that, leader election continues
 * without waiting.
 */
const STOP_TIMEOUT_MS = 5_000

/** The Lease to compete for, and this replica's identity. */
export interface LeaderElectionOptions {
  readonly namespace: string
  /** Name of the Lease. */
  readonly name: string
  /** The name of this pod. */
  readonly identity: string
  /** Called whenever another replica is the leader or the Lease cannot be read. */
  readonly onFollowing?: () => void
}

export interface LeaderElectionDependencies {
  readonly api: KubeApi
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
}

interface SeenLease {
  readonly renewTime: string
  readonly atMs: number
}

/**
 * Acquires the Lease, runs `work` until the Lease is lost or the signal aborts, and repeats.
 *
 * @param work - must stop when its signal aborts; the Lease is released once it has stopped or the stop timeout has
 *   passed. `terms` returns what this replica last wrote to the Lease
 */
export async function runWithLeaderElection(
  options: LeaderElectionOptions,
  dependencies: LeaderElectionDependencies,
  work: (signal: AbortSignal, terms: () => readonly ControllerTerm[]) => Promise<void>,
  signal: AbortSignal,
): Promise<void> {
  const { clock, log } = dependencies
  const election = new Election(options, dependencies)
  let wake = new AbortController()
  const onObject = (lease: Lease | undefined) => {
    if (lease) election.watchedTerms = termsOf(lease)
    if (!lease?.spec?.holderIdentity) wake.abort()
  }
  const watched = { resource: LEASES, namespace: options.namespace, fieldSelector: `metadata.name=${options.name}` }
  new Informer<Lease>(
    { ...watched, onObject, onChange: () => {} },
    { ...dependencies, api: dependencies.api.until(signal), signal },
  )
  signal.addEventListener('abort', () => wake.abort())
  while (!signal.aborted) {
    wake = new AbortController()
    const heldMs = await election.tryAcquire(signal)
    if (heldMs === undefined) {
      options.onFollowing?.()
      await sleep(clock, POLL_INTERVAL_MS, wake.signal).catch(() => undefined)
      continue
    }
    log.info('this controller is now the leader', { identity: options.identity })
    const lost = new AbortController()
    const ended = AbortSignal.any([signal, lost.signal])
    const renewing = election.renew(heldMs, ended).catch((error) => {
      log.warn('lost the leader Lease', { error: errorMessageOf(error) })
      lost.abort(error)
    })
    try {
      if (
        !(await stopsInTime(
          work(ended, () => election.terms),
          ended,
          clock,
        ))
      ) {
        log.error('the reconcilers did not stop in time and are abandoned', { timeoutMs: STOP_TIMEOUT_MS })
      }
    } finally {
      lost.abort(new Error('the leadership term has ended'))
      await renewing
      await election.release()
    }
  }
}

/**
 * Waits for the `working` promise. Once the signal aborts, waits at most another STOP_TIMEOUT_MS. Returns whether the
 * promise resolved in time.
 */
async function stopsInTime(working: Promise<void>, signal: AbortSignal, clock: Clock): Promise<boolean> {
  const over = new AbortController()
  const timeout = waitForAbort(signal).then(() => sleep(clock, STOP_TIMEOUT_MS, over.signal))
  try {
    return await Promise.race([working.then(() => true), timeout.then(() => false)])
  } finally {
    over.abort()
  }
}

class Election {
  readonly #options: LeaderElectionOptions
  readonly #dependencies: LeaderElectionDependencies
  #seen: SeenLease | undefined
  #termId = ''
  /** The terms of this replica's last successful write. */
  terms: readonly ControllerTerm[] = []
  /** Carries the history over a deletion of the Lease. */
  watchedTerms: readonly ControllerTerm[] = []

  constructor(options: LeaderElectionOptions, dependencies: LeaderElectionDependencies) {
    this.#options = options
    this.#dependencies = dependencies
  }

  /**
   * Acquires the Lease if it is free.
   * @returns the local time from which the Lease is valid; undefined if it was not acquired
   */
  async tryAcquire(signal: AbortSignal): Promise<number | undefined> {
    const { clock, log } = this.#dependencies
    const api = this.#dependencies.api.until(signal)
    const { name, namespace } = this.#options
    try {
      const lease = await api.get<Lease>(LEASES, name, namespace)
      if (lease !== undefined && !this.#isFree(lease)) return undefined
      // Measure the Lease's validity from when the request is sent: other replicas may see the write long before the
      // response arrives.
      const sentMs = clock.nowMs()
      this.#termId = uuid(this.#dependencies.random)
      const written =
        lease === undefined
          ? await api.create(LEASES, this.#held({ metadata: { name, namespace } }))
          : await api.replace(LEASES, this.#held(lease))
      if (written) this.terms = termsOf(written)
      return written === undefined || clock.nowMs() - sentMs > RENEW_DEADLINE_MS ? undefined : sentMs
    } catch (error) {
      if (!signal.aborted) log.warn('failed to acquire the leader Lease', { error: errorMessageOf(error) })
      return undefined
    }
  }

  /**
   * Renews the Lease until the signal aborts.
   *
   * @param heldMs - the local time from which the Lease is valid
   * @throws if another replica holds the Lease, or if renewal misses the deadline for any reason
   */
  async renew(heldMs: number, signal: AbortSignal): Promise<void> {
    const { clock } = this.#dependencies
    let renewedMs = heldMs
    let pauseMs = RENEW_INTERVAL_MS
    while (!signal.aborted) {
      const leftMs = renewedMs + RENEW_DEADLINE_MS - clock.nowMs()
      if (leftMs <= 0) throw new Error(`the Lease was not renewed for ${RENEW_DEADLINE_MS / 1_000} s`)
      await sleep(clock, Math.min(pauseMs, leftMs), signal).catch(() => undefined)
      if (signal.aborted) return
      const over = new AbortController()
      const limit = sleep(clock, renewedMs + RENEW_DEADLINE_MS - clock.nowMs(), AbortSignal.any([signal, over.signal]))
      const attempt = Promise.race([this.#tryRenew(over.signal), limit.catch(() => undefined)])
      const sentMs = await attempt.finally(() => over.abort())
      renewedMs = sentMs ?? renewedMs
      pauseMs = sentMs === undefined ? RETRY_MS : RENEW_INTERVAL_MS
    }
  }

  /**
   * Renews the Lease once.
   * @returns the local time from which the Lease is valid; undefined on failure
   * @throws LeaseTakenError
   */
  async #tryRenew(signal: AbortSignal): Promise<number | undefined> {
    const { clock, log } = this.#dependencies
    const api = this.#dependencies.api.until(signal)
    const { name, namespace, identity } = this.#options
    try {
      const lease = await api.get<Lease>(LEASES, name, namespace)
      if (lease?.spec?.holderIdentity !== identity) throw new LeaseTakenError(lease?.spec?.holderIdentity ?? 'nobody')
      const sentMs = clock.nowMs()
      const written = await api.replace(LEASES, this.#held(lease))
      if (written) this.terms = termsOf(written)
      return written === undefined ? undefined : sentMs
    } catch (error) {
      if (error instanceof LeaseTakenError) throw error
      log.debug('failed to renew the leader Lease', { error: errorMessageOf(error) })
      return undefined
    }
  }

  /** Releases the Lease, so that another replica can take over immediately. */
  async release(): Promise<void> {
    const { clock, log } = this.#dependencies
    const { name, namespace, identity } = this.#options
    const timeout = new AbortController()
    const timer = clock.after(STOP_TIMEOUT_MS, () => timeout.abort())
    const api = this.#dependencies.api.until(timeout.signal)
    try {
      const lease = await api.get<Lease>(LEASES, name, namespace)
      if (lease?.spec?.holderIdentity !== identity) return
      await api.replace(LEASES, { ...lease, spec: { ...lease.spec, holderIdentity: '' } })
    } catch (error) {
      log.debug('failed to release the leader Lease; it will expire', { error: errorMessageOf(error) })
    } finally {
      timer.cancel()
    }
  }

  #isFree({ spec = {} }: Lease): boolean {
    const { holderIdentity = '', renewTime = '', leaseDurationSeconds = LEASE_DURATION_SECONDS } = spec
    if (holderIdentity === '' || holderIdentity === this.#options.identity) return true
    const nowMs = this.#dependencies.clock.nowMs()
    if (this.#seen?.renewTime !== renewTime) this.#seen = { renewTime, atMs: nowMs }
    return nowMs - this.#seen.atMs > leaseDurationSeconds * 1_000
  }

  #held(lease: Lease): Lease {
    const { identity } = this.#options
    const term = { ID: this.#termId, RenewedMs: Math.floor(this.#dependencies.clock.wallMs()) }
    const now = microTime(term.RenewedMs)
    const history = termsAnnotation(lease.spec ? termsOf(lease) : this.watchedTerms, term)
    const isOurs = lease.spec?.holderIdentity === identity
    return {
      ...lease,
      metadata: { ...lease.metadata, annotations: { ...lease.metadata.annotations, ...history } },
      spec: {
        ...lease.spec,
        holderIdentity: identity,
        leaseDurationSeconds: LEASE_DURATION_SECONDS,
        renewTime: now,
        acquireTime: isOurs ? lease.spec?.acquireTime : now,
        leaseTransitions: (lease.spec?.leaseTransitions ?? 0) + (isOurs ? 0 : 1),
      },
    }
  }
}

class LeaseTakenError extends Error {
  constructor(holder: string) {
    super(`the Lease is held by "${holder}"`)
  }
}

/** Formats a Kubernetes MicroTime. */
const microTime = (wallMs: number): string => new Date(wallMs).toISOString().replace('Z', '000Z')
