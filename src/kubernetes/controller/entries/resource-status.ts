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
  | 'TokenMissing'
  | 'TokenRejected'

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

const CONDITION_TYPES = ['Synced', 'Published', 'Enforceable'] as const
type ConditionType = (typeof CONDITION_TYPES)[number]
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

/** Whether the primary has ever had a resource, which decides whether the resource may adopt an entry. */
export const wasPublished = ({ status }: CustomResourceObject): boolean =>
  Boolean(status?.lastSyncedTime) && !status?.neverPublished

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
type NewerField = 'observedGeneration' | 'neverPublished'

export class ResourceStatusWriter {
  readonly #kind: CustomResourceKind
  readonly #dependencies: StatusDependencies
  #tracked = new Map<string, Tracked>()
  /** The fields that the CRD lacks, because it is Consul's, or has not been updated. */
  readonly #missingFields = new Set<NewerField>()

  constructor(kind: CustomResourceKind, dependencies: StatusDependencies) {
    this.#kind = kind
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
    const before = object.status?.conditions ?? []
    const conditions = CONDITION_TYPES.flatMap((type) => this.#conditionOf(tracked, type, now) ?? [])
    const changed = conditions.filter((each) => !before.includes(each))
    const sync = this.#lastSyncOf(object, conditions)
    const isSameSync =
      sync.lastSyncedTime === object.status?.lastSyncedTime && sync.neverPublished === object.status?.neverPublished
    if (changed.length === 0 && isSameSync) return
    for (const { type, status, message: reason } of changed) {
      if (type === 'Synced' && status === 'False')
        log.warn('failed to sync a custom resource', { kind: this.#kind.kind, name: object.metadata.name, reason })
    }
    const status = await this.#apply(object, { conditions, ...sync })
    if (tracked.object === object) tracked.object = { ...object, status }
  }

  /** Argo Rollouts' Consul plugin stops unless `lastSyncedTime` is the `lastTransitionTime` of a true `Synced`. */
  #lastSyncOf(object: CustomResourceObject, conditions: readonly Condition[]): Omit<Status, 'conditions'> {
    const [synced, published] = ['Synced', 'Published'].map((wanted) => conditions.find(({ type }) => type === wanted))
    const lastSyncedTime = (synced?.status === 'True' && synced.lastTransitionTime) || object.status?.lastSyncedTime
    if (lastSyncedTime === undefined) return {}
    if (wasPublished(object) || published?.status === 'True') return { lastSyncedTime }
    return this.#missingFields.has('neverPublished') ? {} : { lastSyncedTime, neverPublished: true }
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
    const observedGeneration = this.#missingFields.has('observedGeneration') ? undefined : verdict.generation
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
    // As with Consul's controller, each version that takes effect is a transition.
    const isNewSync = type === 'Synced' && status === 'True' && before?.observedGeneration !== observedGeneration
    const lastTransitionTime = before?.status === status && !isNewSync ? before.lastTransitionTime : now
    const observed = observedGeneration === undefined ? {} : { observedGeneration }
    return { type, status, reason, message, lastTransitionTime, ...observed }
  }

  /** Leaves out what the CRD lacks. @returns the status that was written */
  async #apply(object: CustomResourceObject, wanted: Status): Promise<Status> {
    const { name, namespace } = object.metadata
    const metadata = { name, ...(namespace === undefined ? {} : { namespace }) }
    const conditions = (wanted.conditions ?? []).map(({ observedGeneration, ...rest }) =>
      this.#missingFields.has('observedGeneration') || observedGeneration === undefined
        ? rest
        : { ...rest, observedGeneration },
    )
    const isUnmarked = wanted.neverPublished && this.#missingFields.has('neverPublished')
    const status = isUnmarked ? { conditions } : { ...wanted, conditions }
    const sent = newerFieldsOf(status)
    const missing = await this.#dependencies.api
      .apply<CustomResourceObject>(this.#kind, { metadata, status }, 'status')
      .then(
        (stored) => sent.filter((field) => !newerFieldsOf(stored.status).includes(field)),
        (error: unknown) => {
          const rejected = sent.filter((field) => errorMessageOf(error).includes(field))
          if (rejected.length === 0) throw error
          return rejected
        },
      )
    for (const field of missing) this.#missingFields.add(field)
    return missing.length === 0 ? status : await this.#apply(object, wanted)
  }
}

/** Returns the fields of a status that Consul's CRDs may lack. */
const newerFieldsOf = ({ conditions = [], neverPublished }: Status = {}): readonly NewerField[] => [
  ...(conditions.some((each) => each.observedGeneration !== undefined) ? (['observedGeneration'] as const) : []),
  ...(neverPublished ? (['neverPublished'] as const) : []),
]
