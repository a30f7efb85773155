/**
 * Among the custom resources of one kind, decides which resource owns each config entry, and which resource wrote a
 * stored entry. No I/O.
 */

import { foldCase } from '#base'
import { type ConfigEntry, configEntryName } from '#codec'
import { SOURCE_RESOURCE_META_KEY } from '#mesh'
import type { KubeObject } from '../../api/kube-api.ts'
import {
  CONSUL_API_GROUP,
  type CustomResourceKind,
  type CustomResourceObject,
  configEntryNameForResource,
  isClusterScoped,
} from '../../definitions/custom-resources.ts'
import { buildDesiredConfigEntries, type DesiredConfigEntries, resourceKey } from '../../definitions/desired-entries.ts'
import type { ServiceNaming } from '../../definitions/naming.ts'
import { readableRestrictionsOf } from './invalid-resources.ts'

export const FINALIZER = `finalizers.${CONSUL_API_GROUP}`
export const MIGRATE_ANNOTATION = `${CONSUL_API_GROUP}/migrate-entry`

/** A custom resource and the config entries that it defines. */
export interface ConfigEntryClaim extends DesiredConfigEntries {
  readonly object: CustomResourceObject
}

export const isMarkedForDeletion = ({ metadata }: KubeObject): boolean => metadata.deletionTimestamp !== undefined
/** Whether a resource has the controller's finalizer. */
export const hasFinalizer = ({ metadata }: KubeObject): boolean => metadata.finalizers?.includes(FINALIZER) === true

/** Whether a resource asks to replace the entry of another cluster or tool. */
export const takesOver = ({ metadata }: KubeObject): boolean => metadata.annotations?.[MIGRATE_ANNOTATION] === 'true'

/** Sorts custom resources oldest first, and puts terminating resources at the end. */
function byAge(a: CustomResourceObject, b: CustomResourceObject): number {
  if (isMarkedForDeletion(a) !== isMarkedForDeletion(b)) return isMarkedForDeletion(a) ? 1 : -1
  const keyOf = (object: CustomResourceObject) =>
    `${object.metadata.creationTimestamp ?? ''} ${Number(!hasFinalizer(object))} ${resourceKey({ object })}`
  return keyOf(a) < keyOf(b) ? -1 : 1
}

/** Matches the resources of one kind with their config entries. */
export class ConfigEntryOwnership {
  /** All claims, oldest resource first. Terminating resources are sorted to the end. */
  readonly all: readonly ConfigEntryClaim[]
  readonly #owners = new Map<string, ConfigEntryClaim>()
  readonly #byKey = new Map<string, ConfigEntryClaim>()
  readonly #byFlatName = new Map<string, ConfigEntryClaim>()
  readonly #keepsOrphans: boolean
  readonly #kind: CustomResourceKind
  readonly #datacenter: string
  readonly #naming: ServiceNaming

  constructor(
    kind: CustomResourceKind,
    objects: readonly CustomResourceObject[],
    datacenter: string,
    naming: ServiceNaming,
    keepsOrphans = false,
  ) {
    this.#keepsOrphans = keepsOrphans
    this.#kind = kind
    this.#datacenter = datacenter
    this.#naming = naming
    this.all = objects
      .toSorted(byAge)
      .map((object) => ({ object, ...buildDesiredConfigEntries({ kind, object }, datacenter, naming) }))
    const live = this.all.filter(({ object }) => !isMarkedForDeletion(object))
    for (const claim of this.all) this.#byKey.set(resourceKey(claim), claim)
    // A rejected resource retains the entry that it wrote earlier. Attribute the entry's flat (unqualified) name to the
    // rejected resource, so that a valid resource with the same flat name does not delete that entry.
    for (const claim of [...live.filter(({ rejection }) => rejection !== undefined), ...this.all].reverse()) {
      if (hasFinalizer(claim.object))
        this.#byFlatName.set(foldCase(configEntryNameForResource(kind, claim.object)), claim)
    }
    const wanted = live.flatMap((claim) => claim.entries.map((desired) => ({ claim, ...desired })))
    // The oldest resource wins, except that a service in the `default` namespace always wins over a flat-name alias of
    // a service in another namespace.
    for (const { claim, name, entry } of wanted.sort((a, b) => Number(a.isAlias) - Number(b.isAlias))) {
      // A resource that was synced once still owns its entry, even if a later Hanse version rejects its spec.
      if (entry === undefined && !hasFinalizer(claim.object)) continue
      if (!this.#owners.has(foldCase(name))) this.#owners.set(foldCase(name), claim)
    }
  }

  /** The resource that may write the entry with this name. */
  ownerOf(name: string): ConfigEntryClaim | undefined {
    return this.#owners.get(foldCase(name))
  }

  /** Whether a resource stays unpublished. */
  isClusterScoped({ object }: ConfigEntryClaim): boolean {
    return isClusterScoped(object, this.#kind, this.#naming)
  }

  /** The valid entries that a resource may write. */
  entriesOf(claim: ConfigEntryClaim): readonly ConfigEntry[] {
    return claim.entries.flatMap(({ name, entry }) => (entry && this.ownerOf(name) === claim ? entry : []))
  }

  /** What an invalid resource restricts in one of its entries, unless another resource owns that. */
  restrictionsOf(claim: ConfigEntryClaim, name: string): ConfigEntry | undefined {
    if ((this.ownerOf(name) ?? claim) !== claim || isMarkedForDeletion(claim.object)) return undefined
    return readableRestrictionsOf({ kind: this.#kind, object: claim.object }, name, this.#datacenter, this.#naming)
  }

  /** Says which older resource defines one of a resource's entries, if one does. */
  findDuplicate(claim: ConfigEntryClaim): string | undefined {
    const owner = claim.entries
      .filter(({ entry, isAlias }) => entry !== undefined && !(isAlias && claim.entries.length > 1))
      .map(({ name }) => this.ownerOf(name))
      .find((each) => each !== undefined && each !== claim)
    return owner && `the older ${this.#kind.kind} "${resourceKey(owner)}" defines the same config entry`
  }

  /**
   * Finds the stored entries that no resource owns any longer, and groups them by the resource that wrote them. The key
   * is undefined if that resource no longer exists; with `keepsOrphans`, such entries are left out.
   */
  abandoned(stored: readonly ConfigEntry[]): ReadonlyMap<ConfigEntryClaim | undefined, readonly ConfigEntry[]> {
    const unowned = stored.filter((entry) => this.ownerOf(configEntryName(entry)) === undefined)
    const byWriter = Map.groupBy(unowned, (entry) => {
      const key = entry.Meta?.[SOURCE_RESOURCE_META_KEY]
      const name = foldCase(configEntryName(entry))
      if (key === undefined) return this.#byFlatName.get(name)
      // If the original writer no longer exists, fall back to a terminating resource that defines the same entry. That
      // resource may have been deleted before it could overwrite the entry, and must still clean it up.
      const isSuccessor = ({ entries }: ConfigEntryClaim) => entries.some((desired) => foldCase(desired.name) === name)
      return this.#byKey.get(key) ?? this.all.find((claim) => isMarkedForDeletion(claim.object) && isSuccessor(claim))
    })
    if (this.#keepsOrphans) byWriter.delete(undefined)
    return byWriter
  }
}
