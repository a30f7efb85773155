/**
 * Reports why a pod is not registered, in the log and in an Event on the pod, and resolves the Event once the pod is
 * registered.
 */
import { messageOf } from '#base'
import { PODS, type Pod } from '../api/resources.ts'
import { type EventsDependencies, reportTaskEvent } from '../controller/events.ts'

const SUBJECT = 'service registration'
/** How often the Event for a persistent problem is written again. Kubernetes deletes Events after an hour. */
const REPEAT_MS = 30 * 60_000
/**
 * Maximum number of Events written per run, so that many rejected pods do not delay the registration of other pods. The
 * remaining Events are written in later runs.
 */
const MAX_EVENTS_PER_RUN = 16

export class PodEvents {
  readonly #dependencies: EventsDependencies
  /** The last message reported for each pod, by pod UID. */
  readonly #reported = new Map<string, { readonly message: string; readonly atMs: number }>()

  constructor(dependencies: EventsDependencies) {
    this.#dependencies = dependencies
  }

  /** @param problems - for every pod, the error that prevents its registration, or undefined */
  async report(problems: ReadonlyMap<Pod, unknown>): Promise<void> {
    const { clock, log } = this.#dependencies
    const atMs = clock.nowMs()
    const gone = new Set(this.#reported.keys())
    const writes: Promise<void>[] = []
    for (const [{ metadata }, problem] of problems) {
      const uid = metadata.uid ?? ''
      gone.delete(uid)
      const before = this.#reported.get(uid)
      const message = problem === undefined ? undefined : messageOf(problem)
      const isReported = before?.message === message && atMs - (before?.atMs ?? atMs) < REPEAT_MS
      if (isReported || writes.length >= MAX_EVENTS_PER_RUN) continue
      if (message === undefined) this.#reported.delete(uid)
      else {
        this.#reported.set(uid, { message, atMs })
        log.warn('failed to register a pod', { pod: `${metadata.namespace}/${metadata.name}`, problem: message })
      }
      writes.push(reportTaskEvent({ resource: PODS, metadata }, SUBJECT, problem, this.#dependencies))
    }
    for (const uid of gone) this.#reported.delete(uid)
    await Promise.all(writes)
  }
}
