/**
 * Make before break for running pods that join or leave a Service, as they do when its selector changes. No I/O.
 *
 * 1. A joining pod is registered as unhealthy, so that its sidecar gets the listener and no caller uses it yet.
 * 2. It becomes healthy once the sidecar has acknowledged that (sidecar-acks.ts).
 * 3. Only then do the leaving pods become unhealthy.
 * 4. Their sidecars keep serving the Service until the callers have caught up.
 *
 * A new pod needs none of this, because it is not ready before its sidecar is.
 */
import { SECOND_MS } from '#base'
import { isPodReady } from '../api/resources.ts'
import type { PlannedServiceInstance, PodRegistrationPlan } from './pod-plan.ts'
import { namespacedNameOf } from './trimmed-objects.ts'

/** How long a joining pod waits for its sidecar, which may be disconnected, or connected to an earlier server. */
export const ACK_TIMEOUT_MS = 10 * SECOND_MS
/** How long a sidecar keeps serving a Service after its endpoint was withdrawn. */
export const CALLER_CATCH_UP_MS = 10 * SECOND_MS
/** Bounds step 3 if pods keep joining, or the servers reject one. */
const MAX_HOLD_MS = ACK_TIMEOUT_MS + 2 * SECOND_MS
/** Keeps a pod's registrations, including those that it is leaving, within one transaction. */
const MAX_INSTANCES = 30

/** The problem of an instance in step 1. */
export const JOINING_PROBLEM = 'is waiting for its sidecar to serve the Service'

interface Move {
  readonly uid: string
  readonly instance: PlannedServiceInstance
  step: 'waiting' | 'publishing' | 'resumed' | 'held' | 'withdrawn'
  untilMs: number
}

/** A service of a pod whose endpoint waits for the sidecar. */
export type WaitingEndpoint = Pick<Move, 'uid' | 'instance'>

const isJoining = ({ step }: Move) => step === 'waiting' || step === 'publishing'
const serviceKeyOf = ({ service }: PlannedServiceInstance) => (service ? namespacedNameOf(service) : '')

/** The Services that reach a pod in `plan`, but not in `other`. */
const onlyIn = (plan: PodRegistrationPlan, other: PodRegistrationPlan) =>
  plan.instances.filter(
    ({ name, memberships }) =>
      memberships.some(({ isFlat }) => !isFlat) && !other.instances.some((each) => each.name === name && each.isCalled),
  )

/** Tracks the moves in progress. */
export class EndpointHandover {
  readonly #plans = new Map<string, PodRegistrationPlan>()
  /** By pod UID and service name. */
  readonly #moves = new Map<string, Map<string, Move>>()

  /** The Services that had joining pods at the last advance(). */
  #joined: ReadonlySet<string> = new Set()
  /** Those of them for which a joining pod has been published as healthy. */
  readonly #served = new Set<string>()

  get #all(): Move[] {
    return [...this.#moves.values()].flatMap((moves) => [...moves.values()])
  }

  get isIdle(): boolean {
    return this.#moves.size === 0
  }

  get waiting(): readonly WaitingEndpoint[] {
    return this.#all.filter(({ step }) => step === 'waiting')
  }

  /** Whether the Service `namespace/name` has endpoints that are not published yet. */
  hasJoiningPods(key: string): boolean {
    return this.#joined.has(key)
  }

  /** Whether pods are joining the Service `namespace/name`, and none of them serves it yet. */
  awaitsFirstEndpoint(key: string): boolean {
    return this.#joined.has(key) && !this.#served.has(key)
  }

  /**
   * Takes note of a pod's new plan, which is undefined if the pod was deleted.
   *
   * @param published - returns what the catalog has of a pod that this controller sees for the first time
   */
  observe(
    uid: string,
    plan: PodRegistrationPlan | undefined,
    nowMs: number,
    published?: (plan: PodRegistrationPlan) => PodRegistrationPlan | undefined,
  ): void {
    if (!plan?.hasQualifiedNames || plan.instances.length === 0) {
      this.#plans.delete(uid)
      this.#moves.delete(uid)
      return
    }
    const isResumed = !this.#plans.has(uid)
    const before = this.#plans.get(uid) ?? published?.(plan)
    this.#plans.set(uid, plan)
    if (before === undefined) return
    const moves = this.#moves.get(uid) ?? new Map<string, Move>()
    for (const instance of onlyIn(before, plan)) {
      const wasPublished = moves.get(instance.name)?.step !== 'waiting' && instance.problem === undefined
      moves.delete(instance.name)
      if (wasPublished && plan.instances.length + moves.size < MAX_INSTANCES)
        moves.set(instance.name, { uid, instance, step: isResumed ? 'resumed' : 'held', untilMs: nowMs + MAX_HOLD_MS })
    }
    for (const instance of onlyIn(plan, before)) {
      const isServed = moves.has(instance.name) || !isPodReady(before.pod)
      const step = isServed ? 'publishing' : 'waiting'
      moves.set(instance.name, { uid, instance, step, untilMs: nowMs + ACK_TIMEOUT_MS })
    }
    if (moves.size > 0) this.#moves.set(uid, moves)
    else this.#moves.delete(uid)
  }

  /** Ends an endpoint's wait at the next advance(). Does nothing if the pod has moved again in the meantime. */
  acknowledge(endpoint: WaitingEndpoint): void {
    const move = this.#moves.get(endpoint.uid)?.get(endpoint.instance.name)
    if (move === endpoint && move.step === 'waiting') move.untilMs = 0
  }

  /**
   * Takes the steps that are due.
   *
   * @param pending - the UIDs of the pods that still have to be written; receives those that have changed
   * @param exists - whether the Service `namespace/name` exists
   */
  advance(nowMs: number, pending: Set<string>, exists: (key: string) => boolean): void {
    const take = (move: Move, step: Move['step'], untilMs: number) => {
      Object.assign(move, { step, untilMs })
      pending.add(move.uid)
    }
    for (const move of this.#all) {
      const isDue = nowMs >= move.untilMs
      if (move.step === 'publishing' && !pending.has(move.uid) && move.instance.problem === undefined)
        this.#served.add(serviceKeyOf(move.instance))
      if (move.step === 'publishing' && (isDue || !pending.has(move.uid))) this.#end(move)
      else if (move.step === 'waiting' && isDue) take(move, 'publishing', nowMs + ACK_TIMEOUT_MS)
    }
    this.#joined = new Set(this.#all.filter(isJoining).map(({ instance }) => serviceKeyOf(instance)))
    for (const key of this.#served) if (!this.#joined.has(key)) this.#served.delete(key)
    for (const move of this.#all.filter((each) => !isJoining(each))) {
      const isDue = nowMs >= move.untilMs
      if (!exists(serviceKeyOf(move.instance)) || (move.step === 'withdrawn' && isDue)) {
        this.#end(move)
        pending.add(move.uid)
      } else if (move.step === 'resumed') {
        // Held for one run, which publishes the pods that the earlier leader left waiting.
        if (isDue || !pending.has(move.uid)) move.step = 'held'
      }
      if (move.step === 'held' && (isDue || !this.#joined.has(serviceKeyOf(move.instance)))) {
        take(move, 'withdrawn', nowMs + CALLER_CATCH_UP_MS)
      }
    }
  }

  #end({ uid, instance }: Move): void {
    const moves = this.#moves.get(uid)
    moves?.delete(instance.name)
    if (moves?.size === 0) this.#moves.delete(uid)
  }

  /** Returns what to register for a pod now. */
  adjust(plan: PodRegistrationPlan): PodRegistrationPlan {
    const { pod } = plan
    const moves = this.#moves.get(pod.metadata.uid ?? '')
    if (moves === undefined) return plan
    const instances = new Map(plan.instances.map((each) => [each.name, each]))
    for (const [name, move] of moves) {
      const planned = instances.get(name)
      if (move.step === 'waiting' && planned) {
        instances.set(name, {
          ...planned,
          problem: planned.problem ?? JOINING_PROBLEM,
        })
      } else if (!isJoining(move) && !planned?.isCalled) {
        const isHealthy = move.step !== 'withdrawn' && isPodReady(pod) && pod.metadata.deletionTimestamp === undefined
        const problem = isHealthy ? undefined : 'is no longer selected by the Service'
        instances.set(name, { ...move.instance, isAdditional: planned?.isAdditional ?? true, problem })
      }
    }
    return { ...plan, instances: [...instances.values()] }
  }
}
