/**
 * Copies a joining datacenter's policy or role to the primary, or finds an existing copy there.
 */
import { foldCase } from '#base'

export interface NamedAclObject {
  readonly ID: string
  readonly Name: string
}

interface Hashed extends NamedAclObject {
  readonly Hash: Uint8Array | null
}

/** An index of the primary's policies or roles. Names are case-insensitive. */
export interface AclObjectIndex<S> {
  /** The primary's objects by ID, as they were before any local object was copied there. */
  readonly byId: ReadonlyMap<string, S>
  /** The primary's objects by name, including those that this migration has written. */
  readonly byName: Map<string, S>
}

/** Indexes the primary's policies or roles by ID and name. */
export function indexAclObjects<S extends NamedAclObject>(objects: readonly S[] | null): AclObjectIndex<S> {
  return {
    byId: new Map(objects?.map((object) => [object.ID, object])),
    byName: new Map(objects?.map((object) => [foldCase(object.Name), object])),
  }
}

/** Options for copying a policy or role to the primary. */
interface CopyOptions<T, S> {
  readonly datacenter: string
  readonly all: AclObjectIndex<S>
  /** The object as it should be in the primary, without an ID. */
  readonly made: T
  readonly hashOf: (object: T) => Buffer
  /**
   * Whether a local binding rule may grant this object to logins by name. Those logins will get the primary's object of
   * that name.
   */
  readonly isBound: boolean
  /**
   * Whether a token or role that is about to be copied to the primary links to this object. Such a token or role must
   * not gain permissions in other datacenters.
   */
  readonly isNewlyLinked: boolean
  /**
   * Returns the local object with its datacenter scope and links replaced by those of `namesake`, the primary's object
   * of the same name. If the result has the same hash as `namesake`, both objects grant the same permissions in this
   * datacenter.
   */
  readonly alike: (namesake: S) => T
  readonly write: (made: T) => Promise<S>
}

/** The primary's counterpart of a local policy or role. */
interface PrimaryCopy {
  readonly id: string
  /** Whether the primary's counterpart gives tokens the same permissions as the local object does. */
  readonly isSame: boolean
}

/**
 * Finds a local policy or role in the primary, or writes it there.
 *
 * If the primary has a different object with the same name, the copy's name gets the datacenter name as a suffix. The
 * primary's object is not reused even if its rules are equal, because it also applies in datacenters where this
 * datacenter's tokens have no permissions.
 */
export async function findOrCreateInPrimary<T extends NamedAclObject, S extends Hashed>(
  own: T,
  { datacenter, all, made, hashOf, isBound, alike, write, isNewlyLinked }: CopyOptions<T, S>,
): Promise<PrimaryCopy> {
  const isHash = (hash: Uint8Array | null, object: T) => hash !== null && hashOf(object).equals(hash)
  // The primary has an object with the same ID if the local object was replicated from the primary earlier. The
  // primary's object may have been changed or renamed since. Local tokens keep linking to that ID.
  const known = all.byId.get(own.ID)
  let isSame = known === undefined || [own, made].some((one) => isHash(known.Hash, { ...one, Name: known.Name }))
  for (let at = 0; ; at++) {
    const name = [own.Name, `${own.Name}-${datacenter}`][at] ?? `${own.Name}-${datacenter}-${at}`
    const ours = { ...made, Name: name }
    const namesake = all.byName.get(foldCase(name))
    if (namesake === undefined) {
      const written = await write(ours)
      all.byName.set(foldCase(name), written)
      return { id: written.ID, isSame }
    }
    if (isHash(namesake.Hash, ours)) return { id: namesake.ID, isSame }
    if (namesake === known && !isNewlyLinked) return { id: known.ID, isSame }
    if (namesake !== known && at === 0 && isBound && !isHash(namesake.Hash, alike(namesake))) isSame = false
  }
}
