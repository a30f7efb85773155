/**
 * Which of several controllers works: the one that holds the Lease. The others wait, and take over when it is given up or
 * no longer renewed.
 *
 * The age of a renewal is measured by our own clock, from when we saw it change: clocks of nodes differ.
 *
 * Source: the Lease API, https://kubernetes.io/docs/concepts/architecture/leases/
 */
import { aborted, type Clock, type Logger, messageOf, sleep } from '#base'
import type { KubeApi } from '../api/kube-api.ts'
import { LEASES, type Lease } from '../api/resources.ts'

/** How long the Lease counts after it was renewed. */
export const LEASE_SECONDS = 15
const RENEW_MS = 5_000
/** Without a renewal for so long we stop working, before others may begin. */
const GIVE_UP_MS = 10_000
/** How often who waits looks at the Lease. */
const LOOK_MS = 2_000
/** How soon a failed renewal is retried. */
const RETRY_MS = 1_000
/** How long work may take to stop before the election continues without it. */
const STOP_TIMEOUT_MS = 5_000

/** Which Lease says who leads, and who we are. */
export interface LeaderOptions {
  readonly namespace: string
  /** Name of the Lease. */
  readonly name: string
  /** Who we are: the name of the pod. */
  readonly identity: string
  /** Called whenever somebody else leads, or nobody can be asked. */
  readonly onFollowing?: () => void
}

export interface LeaderDependencies {
  readonly api: KubeApi
  readonly clock: Clock
  readonly log: Logger
}

interface SeenLease {
  readonly renewTime: string
  readonly atMs: number
}

/**
 * Waits for the Lease, works until it is lost or the signal is aborted, and begins again.
 *
 * @param work - is given a signal that ends it; the Lease is given up when it has ended, or has failed to end in time
 */
export async function whileLeading(
  options: LeaderOptions,
  dependencies: LeaderDependencies,
  work: (signal: AbortSignal) => Promise<void>,
  signal: AbortSignal,
): Promise<void> {
  const { clock, log } = dependencies
  const election = new Election(options, dependencies)
  while (!signal.aborted) {
    const heldMs = await election.acquired(signal)
    if (heldMs === undefined) {
      options.onFollowing?.()
      await sleep(clock, LOOK_MS, signal).catch(() => undefined)
      continue
    }
    log.info('this controller leads', { identity: options.identity })
    const lost = new AbortController()
    const ended = AbortSignal.any([signal, lost.signal])
    const renewing = election.renew(heldMs, ended).catch((error) => {
      log.warn('the Lease of the leader was lost', { error: messageOf(error) })
      lost.abort(error)
    })
    try {
      if (!(await stopsInTime(work(ended), ended, clock))) {
        log.error('the reconcilers did not stop in time and are abandoned', { timeoutMs: STOP_TIMEOUT_MS })
      }
    } finally {
      lost.abort(new Error('the work has ended'))
      await renewing
      await election.release()
    }
  }
}

/** Waits for work, but no longer than STOP_TIMEOUT_MS after the signal is aborted. */
async function stopsInTime(working: Promise<void>, signal: AbortSignal, clock: Clock): Promise<boolean> {
  const over = new AbortController()
  const timeout = aborted(signal).then(() => sleep(clock, STOP_TIMEOUT_MS, over.signal))
  try {
    return await Promise.race([working.then(() => true), timeout.then(() => false)])
  } finally {
    over.abort()
  }
}

class Election {
  readonly #options: LeaderOptions
  readonly #dependencies: LeaderDependencies
  #seen: SeenLease | undefined

  constructor(options: LeaderOptions, dependencies: LeaderDependencies) {
    this.#options = options
    this.#dependencies = dependencies
  }

  /** Takes the Lease if it is free. @returns since when it counts, by our clock; undefined where it is not ours */
  async acquired(signal: AbortSignal): Promise<number | undefined> {
    const { clock, log } = this.#dependencies
    const api = this.#dependencies.api.until(signal)
    const { name, namespace } = this.#options
    try {
      const lease = await api.get<Lease>(LEASES, name, namespace)
      if (lease !== undefined && !this.#isFree(lease)) return undefined
      // Others count from when they see it, which may be long before the answer is here.
      const sentMs = clock.nowMs()
      const written =
        lease === undefined
          ? await api.create(LEASES, this.#held({ metadata: { name, namespace } }))
          : await api.replace(LEASES, this.#held(lease))
      return written === undefined || clock.nowMs() - sentMs > GIVE_UP_MS ? undefined : sentMs
    } catch (error) {
      if (!signal.aborted) log.warn('the Lease of the leader cannot be read', { error: messageOf(error) })
      return undefined
    }
  }

  /**
   * Renews until the signal is aborted.
   *
   * @param heldMs - since when the Lease counts
   * @throws when the Lease is another's, or was not renewed in time, whether Kubernetes refuses, is away or says nothing
   */
  async renew(heldMs: number, signal: AbortSignal): Promise<void> {
    const { clock } = this.#dependencies
    let renewedMs = heldMs
    let pauseMs = RENEW_MS
    while (!signal.aborted) {
      const leftMs = renewedMs + GIVE_UP_MS - clock.nowMs()
      if (leftMs <= 0) throw new Error(`it was not renewed for ${GIVE_UP_MS / 1_000} s`)
      await sleep(clock, Math.min(pauseMs, leftMs), signal).catch(() => undefined)
      if (signal.aborted) return
      const over = new AbortController()
      const limit = sleep(clock, renewedMs + GIVE_UP_MS - clock.nowMs(), AbortSignal.any([signal, over.signal]))
      const attempt = Promise.race([this.#renewed(over.signal), limit.catch(() => undefined)])
      const sentMs = await attempt.finally(() => over.abort())
      renewedMs = sentMs ?? renewedMs
      pauseMs = sentMs === undefined ? RETRY_MS : RENEW_MS
    }
  }

  /** Renews once. @returns since when it counts; undefined where that failed @throws TakenError */
  async #renewed(signal: AbortSignal): Promise<number | undefined> {
    const { clock, log } = this.#dependencies
    const api = this.#dependencies.api.until(signal)
    const { name, namespace, identity } = this.#options
    try {
      const lease = await api.get<Lease>(LEASES, name, namespace)
      if (lease?.spec?.holderIdentity !== identity) throw new TakenError(lease?.spec?.holderIdentity ?? 'nobody')
      const sentMs = clock.nowMs()
      return (await api.replace(LEASES, this.#held(lease))) === undefined ? undefined : sentMs
    } catch (error) {
      if (error instanceof TakenError) throw error
      log.debug('the Lease of the leader was not renewed', { error: messageOf(error) })
      return undefined
    }
  }

  /** Lets the next one begin at once. */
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
      log.debug('the Lease of the leader was not given up, and ends by itself', { error: messageOf(error) })
    } finally {
      timer.cancel()
    }
  }

  #isFree({ spec = {} }: Lease): boolean {
    const { holderIdentity = '', renewTime = '', leaseDurationSeconds = LEASE_SECONDS } = spec
    if (holderIdentity === '' || holderIdentity === this.#options.identity) return true
    const nowMs = this.#dependencies.clock.nowMs()
    if (this.#seen?.renewTime !== renewTime) this.#seen = { renewTime, atMs: nowMs }
    return nowMs - this.#seen.atMs > leaseDurationSeconds * 1_000
  }

  #held(lease: Lease): Lease {
    const { identity } = this.#options
    const now = microTime(this.#dependencies.clock.wallMs())
    const isOurs = lease.spec?.holderIdentity === identity
    return {
      ...lease,
      spec: {
        ...lease.spec,
        holderIdentity: identity,
        leaseDurationSeconds: LEASE_SECONDS,
        renewTime: now,
        acquireTime: isOurs ? lease.spec?.acquireTime : now,
        leaseTransitions: (lease.spec?.leaseTransitions ?? 0) + (isOurs ? 0 : 1),
      },
    }
  }
}

class TakenError extends Error {
  constructor(holder: string) {
    super(`it is held by "${holder}"`)
  }
}

/** Writes a time as Kubernetes does where it has microseconds. */
const microTime = (wallMs: number): string => new Date(wallMs).toISOString().replace('Z', '000Z')
