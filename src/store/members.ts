/**
 * The operator's view of the storage engine's members: listing and removing them.
 *
 * A single-process engine has one member, which cannot be removed. If members are added and removed along with servers,
 * the component that manages them implements this interface.
 */

/** One member of the engine. */
export interface StoreMember {
  /** The name of the co-located server. Empty for a member that has not started. */
  readonly name: string
  /** Whether the member votes in the quorum. */
  readonly voter: boolean
}

/** Lists the storage engine's members, and removes the members of departed servers. */
export interface StoreMembers {
  /** Returns undefined if the servers do not manage members, because the engine is embedded or external. */
  list(): Promise<readonly StoreMember[] | undefined>
  /** Removes a departed server's member, if there is one. @throws the engine's error if it rejects the removal */
  remove(name: string): Promise<void>
}

/** The members of an engine that the servers do not manage. */
export const NO_MEMBERS: StoreMembers = { list: async () => undefined, remove: async () => undefined }
