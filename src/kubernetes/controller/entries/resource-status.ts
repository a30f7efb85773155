/**
 * Writes the finalizer and the conditions of custom resources.
 *
 * Kubernetes replaces the list of conditions as a whole, so the tasks of a kind share one writer, which remembers the
 * verdicts of all.
 */
import { type Clock, errorMessageOf, type Logger } from '#base'
import type { KubeApi, KubeObject } from '../../api/kube-api.ts'
import { formatKubeTimestamp } from '../../api/resources.ts'
import type { Condition, CustomResourceKind, CustomResourceObject } from '../../definitions/custom-resources.ts'
import { resourceKey } from '../../definitions/desired-entries.ts'
import { kubernetesError } from '../../errors.ts'
import { MessageDeduplicator } from '../repeat-filter.ts'
import { FINALIZER } from './entry-claims.ts'

const MAX_NOTES = 5

/** Reasons for a condition that is `False`. The first four are named as in Consul's controller. */
type Reason =
  | 'ConsulAgentError'
  | 'ExternallyManagedConfigError'
  | 'InvalidSpecError'
  | 'DuplicateError'
  | 'NotGrantedError'
  | 'OverriddenError'
  | 'PrimaryUnreachable'
  | 'ClusterScope'
  | 'NotSynced'

/** A failure that needs user action, and so is not retried until something changes. */
export class NotSyncedError extends Error {
  readonly reason: Reason

  constructor(reason: Reason, message: string) {
    super(message)
    this.reason = reason
  }
}

/** What a task has found out about a resource. */
export type Verdict = Pick<Condition, 'status' | 'reason' | 'message'>

type ConditionType = 'Synced' | 'Published' | 'Enforceable'
export type Verdicts = Partial<Record<ConditionType, Verdict>>

const PENDING: Verdict = { status: 'Unknown', reason: 'Pending', message: 'the primary has not responded yet' }

export const succeeded = (notes: readonly string[]): Verdict => ({
  status: 'True',
  reason: '',
  message: notes.slice(0, MAX_NOTES).join('; '),
})

/** @param reason - for an error that has none of its own */
export const failed = (error: unknown, reason: Reason = 'ConsulAgentError'): Verdict => ({
  status: 'False',
  reason: error instanceof NotSyncedError ? error.reason : reason,
  message: errorMessageOf(error),
})

/** Whether a write failed because the object has changed or is gone, which says nothing about the resource. */
export const isOutdatedObject = (error: unknown): boolean =>
  kubernetesError.is(error, 'KUBE_STATUS') && [404, 409].includes(Number(error.facts['statusCode']))

/** Returns a resource's condition, unless it describes an earlier version. */
export const currentCondition = ({ metadata, status }: CustomResourceObject, wanted: ConditionType) =>
  status?.conditions?.find(
    ({ type, observedGeneration = metadata.generation }) =>
      type === wanted && observedGeneration === metadata.generation,
  )

export interface StatusDependencies {
  readonly api: KubeApi
  readonly clock: Clock
  readonly log: Logger
  /** Suppresses repeated messages about objects of this kind. */
  readonly repeatFilter: MessageDeduplicator
}

interface Tracked {
  /** The informer's object, with the status that was written since. */
  object: CustomResourceObject
  readonly verdicts: Partial<Record<ConditionType, Verdict & { readonly generation: number | undefined }>>
  writing: Promise<unknown>
  /** A filter for all resources would forget their messages in an outage, when each resource has one. */
  repeatFilter?: MessageDeduplicator
}

type Status = NonNullable<CustomResourceObject['status']>

export class ResourceStatusWriter {
  readonly #kind: CustomResourceKind
  readonly #hasPublished: boolean
  readonly #dependencies: StatusDependencies
  #tracked = new Map<string, Tracked>()
  /** False if the CRD lacks `observedGeneration`, because it is Consul's or that of an earlier release. */
  #hasGeneration = true

  /** @param hasPublished - whether publication has a condition of its own */
  constructor(kind: CustomResourceKind, hasPublished: boolean, dependencies: StatusDependencies) {
    this.#kind = kind
    this.#hasPublished = hasPublished
    this.#dependencies = dependencies
  }

  /** Takes the current objects, and forgets all others. */
  track(objects: readonly CustomResourceObject[]): void {
    const track = (object: CustomResourceObject): Tracked => {
      const known = this.#find(object) ?? { object, verdicts: {}, writing: Promise.resolve() }
      if (known.object.metadata !== object.metadata) known.object = object
      return known
    }
    this.#tracked = new Map(objects.map((object) => [resourceKey({ object }), track(object)]))
  }

  /** Records verdicts on one version of a resource, for the next `write()`. */
  note(object: CustomResourceObject, { Synced, Published, Enforceable }: Verdicts): void {
    const { verdicts } = this.#find(object) ?? {}
    const { generation } = object.metadata
    if (verdicts && Synced) verdicts.Synced = { ...Synced, generation }
    if (verdicts && Published) verdicts.Published = { ...Published, generation }
    if (verdicts && Enforceable) verdicts.Enforceable = { ...Enforceable, generation }
  }

  /** Writes a resource's status, if it has changed. @throws the Kubernetes API's errors */
  async write(object: CustomResourceObject): Promise<void> {
    const tracked = this.#find(object)
    if (tracked === undefined) return
    const written = tracked.writing.then(() => this.#write(tracked))
    tracked.writing = written.catch(() => undefined)
    await written.catch((error: unknown) => {
      if (!isOutdatedObject(error)) throw error
    })
  }

  /** Adds the finalizer, so that Kubernetes does not remove the resource before the servers know of its deletion. */
  async addFinalizer({ metadata }: KubeObject): Promise<void> {
    const { finalizers = [], resourceVersion } = metadata
    if (finalizers.includes(FINALIZER)) return
    const change = { metadata: { finalizers: [...finalizers, FINALIZER], resourceVersion } }
    await this.#dependencies.api.merge(this.#kind, metadata, change)
  }

  async removeFinalizer({ metadata }: KubeObject): Promise<void> {
    const { finalizers = [], resourceVersion } = metadata
    if (!finalizers.includes(FINALIZER)) return
    const others = finalizers.filter((finalizer) => finalizer !== FINALIZER)
    await this.#dependencies.api.merge(this.#kind, metadata, { metadata: { finalizers: others, resourceVersion } })
  }

  #find(object: CustomResourceObject): Tracked | undefined {
    const tracked = this.#tracked.get(resourceKey({ object }))
    return tracked?.object.metadata.uid === object.metadata.uid ? tracked : undefined
  }

  async #write(tracked: Tracked): Promise<void> {
    const { object } = tracked
    if (this.#find(object) !== tracked) return
    const { clock, log } = this.#dependencies
    const now = formatKubeTimestamp(clock.wallMs())
    const types = this.#hasPublished ? (['Synced', 'Published'] as const) : (['Synced'] as const)
    const before = object.status?.conditions ?? []
    const conditions = [...types, 'Enforceable' as const].flatMap((type) => this.#conditionOf(tracked, type, now) ?? [])
    const changed = conditions.filter((each) => !before.includes(each))
    if (changed.length === 0 && before.some(({ type }) => type === 'Published') === this.#hasPublished) return
    for (const { type, status, message: reason } of changed) {
      if (type === 'Synced' && status === 'False')
        log.warn('failed to sync a custom resource', { kind: this.#kind.kind, name: object.metadata.name, reason })
    }
    // The time shows that the primary has had the resource, which decides whether the resource may adopt an entry.
    const isInPrimary = changed.some(({ type, status }) => type === types.at(-1) && status === 'True')
    const lastSyncedTime = isInPrimary ? now : object.status?.lastSyncedTime
    const status = { conditions, ...(lastSyncedTime === undefined ? {} : { lastSyncedTime }) }
    await this.#apply(object, status)
    if (tracked.object === object) tracked.object = { ...object, status }
  }

  /** Returns the stored condition itself if it needs no change. */
  #conditionOf(tracked: Tracked, type: ConditionType, now: string): Condition | undefined {
    const { object, verdicts } = tracked
    const { generation } = object.metadata
    const before = object.status?.conditions?.find((each) => each.type === type)
    const known = verdicts[type]
    const isCurrent = known ? known.generation === generation : currentCondition(object, type) !== undefined
    const verdict = type === 'Published' && !isCurrent ? { ...PENDING, generation } : known
    if (verdict === undefined) return before
    const { status, reason, message } = verdict
    const observedGeneration = this.#hasGeneration ? verdict.generation : undefined
    // Only server errors are throttled, because their text may differ with each retry.
    const isThrottled = () => {
      if (!['ConsulAgentError', 'PrimaryUnreachable'].includes(reason)) return false
      tracked.repeatFilter ??= new MessageDeduplicator(this.#dependencies.clock)
      // An outage concerns all resources, and its cause may be worded differently each time.
      return !tracked.repeatFilter.isDue(reason === 'PrimaryUnreachable' ? reason : `${type}: ${message}`)
    }
    const isSame =
      before?.status === status &&
      (observedGeneration === undefined || before.observedGeneration === observedGeneration) &&
      before.reason === reason &&
      (before.message === message || isThrottled())
    if (isSame) return before
    const lastTransitionTime = before?.status === status ? before.lastTransitionTime : now
    const observed = observedGeneration === undefined ? {} : { observedGeneration }
    return { type, status, reason, message, lastTransitionTime, ...observed }
  }

  async #apply({ metadata: { name, namespace } }: CustomResourceObject, status: Status): Promise<void> {
    const metadata = { name, ...(namespace === undefined ? {} : { namespace }) }
    const apply = (conditions: readonly Condition[]) =>
      this.#dependencies.api.apply<CustomResourceObject>(
        this.#kind,
        { metadata, status: { ...status, conditions } },
        'status',
      )
    const { conditions = [] } = status
    const hasGeneration = (all: readonly Condition[] = []) => all.some((each) => each.observedGeneration !== undefined)
    const withoutGeneration = conditions.map(({ observedGeneration: _, ...rest }) => rest)
    if (!this.#hasGeneration || !hasGeneration(conditions)) return void (await apply(withoutGeneration))
    try {
      if (!hasGeneration((await apply(conditions)).status?.conditions)) this.#hasGeneration = false
    } catch (error) {
      if (!errorMessageOf(error).includes('observedGeneration')) throw error
      this.#hasGeneration = false
      await apply(withoutGeneration)
    }
  }
}
