/**
 * Lists and removes the members of the storage cluster (etcd members), for the operator API.
 *
 * A single-process engine has one member, which cannot be removed. When each Hanse server runs a member, the component
 * that manages those members implements this interface.
 */

/** One member of the storage cluster, such as an etcd member. */
export interface StoreMember {
  /** The name of the Hanse server that runs this member. Empty for a member that has not started. */
  readonly name: string
  /** Whether the member votes in the quorum. */
  readonly voter: boolean
}

/** Lists the storage engine's members, and removes the members of departed servers. */
export interface StoreMembership {
  /** Returns undefined if the servers do not manage members, because the engine is embedded or external. */
  list(): Promise<readonly StoreMember[] | undefined>
  /** Removes a departed server's member, if there is one. @throws the engine's error if it rejects the removal */
  remove(name: string): Promise<void>
}

/** The no-op implementation, for an embedded or external engine whose members Hanse does not manage. */
export const NOOP_STORE_MEMBERSHIP: StoreMembership = { list: async () => undefined, remove: async () => undefined }
