/**
 * A server's subscription to the healthy instances in one other datacenter. One long poll covers all targets that the
 * server's proxies call there. When the poll fails, the instances become unknown, which is not the same as none.
 */
import { RetryLoop, type RetryPolicy, sleep, type Timer } from '#base'
import type { ChangedTarget, RoutableInstance, WatchedTarget } from '#codec'
import { ROUTABLE_INSTANCE_LIMITS, watchRoutableInstances } from '#endpoints'
import { isValidRoutableInstance, type RemoteTargetState } from '#mesh'
import type { ProxyWatchDependencies } from './dependencies.ts'
import { REMOTE_INITIAL_FETCH_TIMEOUT_MS, type WatchHandle } from './watches.ts'

/**
 * How long an instance counts as new. A gateway that does not know it yet sends its connections to another instance, so
 * callers renew those connections afterwards.
 */
export const NEW_INSTANCE_MS = 2_000

const RETRY: RetryPolicy = { name: 'remote_instances', minMs: 100, maxMs: 2_000, debounceMs: 10 }
/** The pause between two polls, which coalesces the changes of a busy datacenter. */
const PAUSE_MS = 100
const POLL_TIMEOUT_MS = ROUTABLE_INSTANCE_LIMITS.waitMs + 2_500

type Dependencies = Pick<ProxyWatchDependencies, 'endpoints' | 'clock' | 'random' | 'log'>
/** One port of a service or subset. */
export interface TargetSelector extends Omit<WatchedTarget, 'Version'> {
  /** Whether only `isDown` matters. The instances then stay unknown, so that their changes wake no proxy. */
  readonly isOnlyForRefusal?: boolean
}

/** The instances of one target, shared by all proxies that call it. */
export class TargetInstances implements WatchHandle {
  /** Undefined while the instances are unknown. */
  instances: RemoteTargetState['instances']
  /** False if the last reply left the choice of the instance to the mesh gateways. */
  isRoutable = true
  /** See `RemoteTarget.IsDown`. */
  isDown = false
  /** The target's entry in the next poll. */
  request: WatchedTarget
  /** Resolves after the first reply or failure, or after a short wait. */
  readonly settled: Promise<void>
  readonly end: () => void
  readonly isOnlyForRefusal: boolean
  readonly #first = Promise.withResolvers<void>()
  readonly #clock: Dependencies['clock']
  readonly #onChange: () => void
  /** The time until which each instance is new, by key. */
  #newUntilMs = new Map<string, number>()
  #timer: Timer | undefined

  constructor(selector: TargetSelector, clock: Dependencies['clock'], onChange: () => void, onEnd: () => void) {
    const { isOnlyForRefusal = false, ...watched } = selector
    this.request = { ...watched, Version: '' }
    this.isOnlyForRefusal = isOnlyForRefusal
    this.#clock = clock
    this.#onChange = onChange
    this.settled = Promise.race([this.#first.promise, sleep(clock, REMOTE_INITIAL_FETCH_TIMEOUT_MS)])
    this.end = () => {
      this.#timer?.cancel()
      onEnd()
    }
  }

  /** Applies a reply. Without one, the instances become unknown. */
  update(change?: ChangedTarget): void {
    this.request = { ...this.request, Version: change?.Version.slice(0, 64) ?? '' }
    const all = change?.Instances ?? []
    const isValid = all.length <= ROUTABLE_INSTANCE_LIMITS.instancesPerTarget && all.every(isValidRoutableInstance)
    const listed = change?.Routable && isValid ? all : undefined
    const newUntilMs = this.#clock.nowMs() + (this.instances ? NEW_INSTANCE_MS : 0)
    this.#newUntilMs = new Map(listed?.map(({ Key }) => [Key, this.#newUntilMs.get(Key) ?? newUntilMs]))
    const isDown = listed?.length === 0 && change?.IsDown
    if (this.isOnlyForRefusal && !isDown) this.#publish(undefined)
    else this.#publish(listed, change ? listed !== undefined : this.isRoutable, isDown)
    this.#first.resolve()
  }

  #publish(listed: readonly RoutableInstance[] | undefined, isRoutable = true, isDown = false): void {
    this.#timer?.cancel()
    const nowMs = this.#clock.nowMs()
    const nextMs = Math.min(...[...this.#newUntilMs.values()].filter((ms) => ms > nowMs))
    if (nextMs < Infinity) this.#timer = this.#clock.after(nextMs - nowMs, () => this.#publish(listed))
    const instances = listed?.map((each) => ({ ...each, IsNew: this.#newUntilMs.get(each.Key)! > nowMs }))
    const hasSameFlags = isRoutable === this.isRoutable && isDown === this.isDown
    if (hasSameFlags && JSON.stringify(instances) === JSON.stringify(this.instances)) return
    this.isRoutable = isRoutable
    this.isDown = isDown
    this.instances = instances
    this.#onChange()
  }
}

/** Polls one datacenter until `end()` is called. */
export class DatacenterSubscription implements WatchHandle {
  readonly #datacenter: string
  readonly #dependencies: Dependencies
  readonly #targets = new Set<TargetInstances>()
  readonly #done = new AbortController()
  readonly #loop: RetryLoop
  /** Cancels the current poll if it is only waiting for changes. */
  #interrupt: AbortController | undefined

  constructor(datacenter: string, dependencies: Dependencies) {
    this.#datacenter = datacenter
    this.#dependencies = dependencies
    this.#loop = new RetryLoop(RETRY, dependencies)
    void this.#loop.run(
      this.#done.signal,
      () => this.#poll(),
      ({ count, level, reason }) => {
        // A single failure is routine: a server or a mesh gateway has restarted.
        if (count > 1) this.#forget()
        const message = 'failed to watch the instances of a datacenter: its mesh gateways balance the calls'
        dependencies.log[level](message, { datacenter, error: reason })
      },
    )
  }

  /** Adds a target to the subscription until the target's `end()` is called. */
  add(selector: TargetSelector, onChange: () => void, onEnd: () => void): TargetInstances {
    const { clock, log } = this.#dependencies
    const target = new TargetInstances(selector, clock, onChange, () => {
      this.#targets.delete(target)
      onEnd()
    })
    const { targets: limit } = ROUTABLE_INSTANCE_LIMITS
    if (this.#targets.add(target).size === limit + 1) {
      const message = 'too many upstreams in one datacenter: its mesh gateways balance the calls to the newest ones'
      log.warn(message, { datacenter: this.#datacenter, limit })
    }
    this.#interrupt?.abort()
    this.#loop.trigger()
    return target
  }

  end(): void {
    this.#done.abort()
    this.#interrupt?.abort()
  }

  async #poll(): Promise<number> {
    const { endpoints, clock } = this.#dependencies
    const targets = [...this.#targets].sort((a, b) => Number(a.isOnlyForRefusal) - Number(b.isOnlyForRefusal))
    for (const displaced of targets.splice(ROUTABLE_INSTANCE_LIMITS.targets)) displaced.update()
    if (targets.length === 0) return PAUSE_MS
    const args = { Datacenter: this.#datacenter, Targets: targets.map(({ request }) => request) }
    const cancel = new AbortController()
    this.#interrupt = args.Targets.every(({ Version }) => Version !== '') ? cancel : undefined
    let isLate = false
    const timer = clock.after(POLL_TIMEOUT_MS, () => {
      isLate = true
      this.#forget()
      cancel.abort(new Error(`no reply within ${POLL_TIMEOUT_MS} ms`))
    })
    try {
      const { Changed } = await endpoints.call(watchRoutableInstances, args, { internal: true, signal: cancel.signal })
      for (const change of Changed?.slice(0, targets.length) ?? []) targets[change.Position]?.update(change)
    } catch (error) {
      if (isLate || !cancel.signal.aborted) throw error
    } finally {
      timer.cancel()
    }
    return PAUSE_MS
  }

  #forget(): void {
    for (const target of this.#targets) target.update()
  }
}
