/**
 * Schedules an agent's health checks: periodic probes, TTL expiry, and success and failure thresholds.
 *
 * The first probe runs soon after registration, and later probes are spread over the interval with jitter. Concurrency
 * is bounded and shared fairly among services (probe-limiter.ts). Until the first success, probes run more often than
 * the interval, because a service is often registered while it is still starting. Alias checks are not run here (see
 * alias-checks.ts).
 */
import { type Clock, errorMessageOf, type Logger, NS_PER_MS, type Random, type Timer } from '#base'
import {
  DEFAULT_MAX_CHECK_OUTPUT_BYTES,
  isProbedCheckKind,
  MAX_TIMER_DELAY_MS,
  PROBES_BY_CHECK_KIND,
  type ProbeDependencies,
  type ProbedCheckKind,
  type ProbeResult,
} from '#checks'
import { RateLimitedLog } from '#net'
import type { CheckSpec } from './definitions.ts'
import { ProbeLimiter } from './probe-limiter.ts'

/**
 * Maximum number of concurrent probes. One service may use at most half of these slots. Further probes wait for a free
 * slot.
 */
export const MAX_CONCURRENT_PROBES = 512
/** Minimum interval between two probes of a check. */
const MIN_INTERVAL_MS = 1_000
/** The first probe runs within this time, so that a healthy service is reported quickly. */
const FIRST_PROBE_MS = 100
/**
 * How long a check may wait for a probe slot before a warning is logged. If the check's interval is shorter, the
 * interval is the limit.
 */
const LONG_WAIT_MS = 60_000
/**
 * Backoff for a check that has not succeeded yet, as a fraction of the check's age. For example, a check that started 8
 * s ago is probed again in 2 s.
 */
const EARLY_RETRY_FRACTION = 1 / 4

/** The host environment that probes run in. */
export interface ProbeEnvironment {
  readonly env: ProbeDependencies['env']
  /** Returns the current client certificate and CA for TLS probes. */
  readonly identity?: () => ProbeDependencies['identity']
}

export interface CheckRunnerDependencies extends ProbeEnvironment {
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
  readonly onResult: (checkId: string, result: ProbeResult) => void
  /** Called for a failure that does not count towards the check's status yet. */
  readonly onToleratedFailure?: (spec: CheckSpec, result: ProbeResult) => void
  /** Maximum size of a check's stored output (`check_output_max_size`). */
  readonly maxOutputBytes?: number | undefined
}

interface Running {
  readonly spec: CheckSpec
  /** A variant of the check that probes the sidecar's exposed port instead of the application. */
  readonly detour: CheckSpec | undefined
  readonly stop: AbortController
  readonly startedMs: number
  timer: Timer | undefined
  /**
   * Whether jitter has already been applied to the check's schedule. Jitter is applied after the check's first success.
   */
  isSpread: boolean
  successes: number
  failures: number
}

export class CheckRunner {
  readonly #dependencies: CheckRunnerDependencies
  readonly #running = new Map<string, Running>()
  readonly #slots = new ProbeLimiter<Running>(MAX_CONCURRENT_PROBES)
  readonly #log: RateLimitedLog

  constructor(dependencies: CheckRunnerDependencies) {
    this.#dependencies = dependencies
    this.#log = new RateLimitedLog(dependencies.log, dependencies.clock)
  }

  /** Number of probes in flight. */
  get probes(): number {
    return this.#slots.taken
  }

  /**
   * Starts a check, or restarts it with a new definition.
   *
   * @param detour - the same check, routed through the sidecar's exposed port
   */
  start(spec: CheckSpec, detour?: CheckSpec): void {
    this.stop(spec.id)
    if (spec.kind === 'alias') return
    const running: Running = {
      spec,
      detour,
      stop: new AbortController(),
      startedMs: this.#dependencies.clock.nowMs(),
      timer: undefined,
      isSpread: false,
      successes: 0,
      failures: 0,
    }
    this.#running.set(spec.id, running)
    if (spec.kind === 'ttl') this.#armTtl(running, spec.type.TTL / NS_PER_MS)
    else this.#probeAfter(running, this.#dependencies.random.int(FIRST_PROBE_MS))
  }

  stop(id: string): void {
    const running = this.#running.get(id)
    if (!running) return
    this.#running.delete(id)
    this.#slots.forget(running.spec.serviceId, running)
    running.timer?.cancel()
    running.stop.abort()
  }

  stopAll(): void {
    for (const id of [...this.#running.keys()]) this.stop(id)
  }

  /**
   * Resets a TTL check's timer after an update.
   * @param remainingMs - after an agent restart, the part of the TTL that has not elapsed yet
   */
  touch(id: string, remainingMs?: number): void {
    const running = this.#running.get(id)
    if (running?.spec.kind !== 'ttl') return
    const ttlMs = running.spec.type.TTL / NS_PER_MS
    this.#armTtl(running, Math.min(ttlMs, remainingMs ?? ttlMs))
  }

  #armTtl(running: Running, remainingMs: number): void {
    running.timer?.cancel()
    const delayMs = Math.min(remainingMs, MAX_TIMER_DELAY_MS)
    running.timer = this.#dependencies.clock.after(delayMs, () => {
      if (remainingMs > delayMs) this.#armTtl(running, remainingMs - delayMs)
      else this.#dependencies.onResult(running.spec.id, { status: 'critical', output: 'TTL expired' })
    })
  }

  #probeAfter(running: Running, delayMs: number): void {
    running.timer = this.#dependencies.clock.after(Math.min(delayMs, MAX_TIMER_DELAY_MS), () => {
      this.#slots.wait(running.spec.serviceId, running)
      this.#warnOfWait(running)
      this.#fillSlots()
    })
  }

  #warnOfWait(running: Running): void {
    const { clock } = this.#dependencies
    const { id, serviceId, type } = running.spec
    const waitMs = Math.min(LONG_WAIT_MS, Math.max(MIN_INTERVAL_MS, type.Interval / NS_PER_MS))
    running.timer = clock.after(waitMs, () => {
      const fields = { check: id, service: serviceId, waitedMs: waitMs, running: this.probes }
      // All checks share one log rate-limit key, because thousands of checks may be delayed when probe slots run out.
      this.#log.warn('places', 'health check delayed: too many other checks are slow to respond', fields)
    })
  }

  #fillSlots(): void {
    for (let running = this.#slots.next(); running; running = this.#slots.next()) {
      running.timer?.cancel()
      const { kind } = running.spec
      if (isProbedCheckKind(kind)) void this.#probe(running, kind)
      else this.#slots.release(running.spec.serviceId)
    }
  }

  async #probe(running: Running, kind: ProbedCheckKind): Promise<void> {
    const { spec, detour, stop } = running
    let result: ProbeResult
    try {
      const { clock, env, identity, maxOutputBytes = DEFAULT_MAX_CHECK_OUTPUT_BYTES } = this.#dependencies
      const warn: ProbeDependencies['warn'] = (message, fields) =>
        this.#log.warn(spec.id, message, { check: spec.id, ...fields })
      const dependencies = { clock, env, identity: identity?.(), signal: stop.signal, maxOutputBytes, warn }
      result = await PROBES_BY_CHECK_KIND[kind]((detour ?? spec).type, dependencies)
      // Fall back to probing the application directly. A sidecar does not proxy checks while the sidecar is starting.
      if (detour && result.status === 'critical') {
        const direct = await PROBES_BY_CHECK_KIND[kind](spec.type, dependencies)
        if (direct.status !== 'critical') result = direct
      }
    } catch (error) {
      result = { status: 'critical', output: errorMessageOf(error) }
    }
    this.#slots.release(spec.serviceId)
    if (!stop.signal.aborted) {
      const wasSpread = running.isSpread
      this.#probeAfter(running, this.#pauseMs(running, result))
      // A new check is retried faster than its interval. Count the failures of those retries as a single failure,
      // because the thresholds assume results that are one interval apart.
      if (wasSpread || running.failures === 0 || result.status !== 'critical') this.#applyThresholds(running, result)
      else this.#dependencies.onToleratedFailure?.(spec, result)
    }
    this.#fillSlots()
  }

  /**
   * Returns the delay until the next probe.
   *
   * After a check's first success, or after a long series of failures, one delay is shortened by a random jitter.
   * Without the jitter, checks that are registered together, as at startup, would stay synchronized.
   */
  #pauseMs(running: Running, result: ProbeResult): number {
    const intervalMs = Math.max(MIN_INTERVAL_MS, running.spec.type.Interval / NS_PER_MS)
    if (running.isSpread) return intervalMs
    const earlyMs = Math.max(
      MIN_INTERVAL_MS,
      (this.#dependencies.clock.nowMs() - running.startedMs) * EARLY_RETRY_FRACTION,
    )
    if (result.status === 'critical' && earlyMs < intervalMs) return earlyMs
    running.isSpread = true
    return (
      MIN_INTERVAL_MS + this.#dependencies.random.int(Math.min(MAX_TIMER_DELAY_MS, intervalMs - MIN_INTERVAL_MS + 1))
    )
  }

  /** Applies the thresholds: a status is reported only after the configured number of consecutive results. */
  #applyThresholds(running: Running, result: ProbeResult): void {
    const { id, type } = running.spec
    if (result.status !== 'critical') {
      running.failures = 0
      if (++running.successes >= type.SuccessBeforePassing) this.#dependencies.onResult(id, result)
      return
    }
    running.successes = 0
    running.failures++
    const beforeWarning = type.FailuresBeforeWarning > 0 ? type.FailuresBeforeWarning : type.FailuresBeforeCritical
    if (running.failures >= type.FailuresBeforeCritical) this.#dependencies.onResult(id, result)
    else if (running.failures >= beforeWarning) this.#dependencies.onResult(id, { ...result, status: 'warning' })
    else this.#dependencies.onToleratedFailure?.(running.spec, result)
  }
}
