/**
 * Records an Event on a resource when the controller publishes it over a version that another client wrote, or after
 * another client deleted the entry. That client's write had succeeded, so nothing else would show why it is gone.
 */
import { type ConfigEntry, configEntryName } from '#codec'
import { contentDigest } from '#mesh'
import type { CustomResourceKind, CustomResourceObject } from '../../definitions/custom-resources.ts'
import { kubernetesError } from '../../errors.ts'
import { type EventsDependencies, reportTaskEvent } from '../events.ts'
import { entryKeyOf } from './federation-entries.ts'
import type { LocalRecord } from './local-stores.ts'
import { currentCondition } from './resource-status.ts'

/** What a resource's publication found in the primary. */
interface Publication {
  readonly object: CustomResourceObject
  readonly found: ConfigEntry | undefined
  readonly record: LocalRecord | undefined
}

export class OverwriteReporter {
  readonly #kind: CustomResourceKind
  readonly #dependencies: EventsDependencies
  /** The digest that each entry had when it last matched its resource, by case-folded name. */
  readonly #published = new Map<string, string>()

  constructor(kind: CustomResourceKind, dependencies: EventsDependencies) {
    this.#kind = kind
    this.#dependencies = dependencies
  }

  /** Forgets the entries that the cluster no longer publishes. */
  retain(isPublished: (key: string) => boolean): void {
    for (const key of this.#published.keys()) if (!isPublished(key)) this.#published.delete(key)
  }

  /** Notes that the primary now has a resource's entry. Never rejects. */
  async published(entry: ConfigEntry, { object, found, record }: Publication): Promise<void> {
    const [key, digest, old] = [entryKeyOf(entry), contentDigest(entry), found ? contentDigest(found) : '']
    const last = this.#published.get(key)
    this.#published.set(key, digest)
    // After a restart, the status and the local record tell what the previous leader published.
    const wasPublished = currentCondition(object, 'Published')?.status === 'True'
    const isForeign =
      last === undefined ? wasPublished && record?.earlierVersions?.includes(old) === false : old !== last
    if (old === digest || !isForeign) return
    const facts = { entry: `${entry.Kind}/${configEntryName(entry)}`, change: found ? 'changed' : 'deleted' }
    const problem = kubernetesError('ENTRY_OVERWRITTEN', facts)
    this.#dependencies.log.warn("overwrote another client's change of a config entry", facts)
    await reportTaskEvent(
      { resource: this.#kind, metadata: object.metadata },
      'publication',
      problem,
      this.#dependencies,
    )
  }
}
