/**
 * The definition of a config entry kind: description, ACL requirements, normalization and validation. kinds.ts lists
 * all kinds.
 */
import type { ConfigEntry } from '#codec'

/**
 * The ACL resource that guards a config entry. For `service` and `intention`, the ACL rule for the entry's name
 * applies.
 */
export type EntryAclResource = 'service' | 'intention' | 'mesh'

/** A config entry kind. Its fields are defined by a schema in `#codec`, because they are also the wire format. */
export interface EntryKindDefinition<E extends ConfigEntry> {
  /** A one-sentence description for users. */
  readonly about: string
  /** A sample entry without its `Kind`. Absent for kinds that the servers write. */
  readonly example?: Readonly<Record<string, unknown>>
  /**
   * The ACL resource on which a token needs read access to read the entry. The value `anyone` requires no ACL
   * permission, and is used for entries that every proxy must read.
   */
  readonly read: EntryAclResource | 'anyone'
  /** The ACL resource on which a token needs write access to write the entry. */
  readonly write: EntryAclResource
  /**
   * The `kind` of the corresponding Kubernetes custom resource (CRD). If the resource is a singleton, `onlyName` is the
   * name that it must have.
   */
  readonly resource?: { readonly kind: string; readonly onlyName?: string }
  /**
   * The services that the entry routes traffic to. Writing the entry requires `service:read` on each of these services.
   */
  referencedServices?(entry: E): readonly (string | undefined)[]
  /** Fills in defaults for omitted fields. */
  normalize?(entry: E): E
  /** Validates the entry in isolation. A write is rejected with the first problem. */
  problems?(entry: E): Iterable<string>
}
