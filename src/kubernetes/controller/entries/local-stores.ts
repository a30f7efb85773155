/**
 * A cluster's records in its own servers: local entries, and the stored overlays that those replace. No request leaves
 * the datacenter.
 */
import { errorMessageOf } from '#base'
import { clientError, type HttpClient, nonNullList } from '#client'
import { type ConfigEntry, configEntryName, configEntryToJson, LocalEntryStatus } from '#codec'
import { API_WRITER, decodeEntryValue, normalizeEntry, SOURCE_DATACENTER_META_KEY } from '#mesh'
import type { CustomResourceKind } from '../../definitions/custom-resources.ts'
import { ownerNameOf } from '../../definitions/entry-owners.ts'
import { RECORD_APIS } from '../../record-apis.ts'
import { isSameEntry, type LocalAndPrimaryDatacenters } from './entry-copies.ts'
import { entryKeyOf, sendDeletion } from './federation-entries.ts'

const PATH = '/v1/internal/local-entries'

/** A cluster, which need not know the primary's name. */
export type LocalPlace = Omit<LocalAndPrimaryDatacenters, 'primaryDatacenter'>

/** What a cluster stores of one entry. */
export interface LocalWrite {
  readonly entry: ConfigEntry
  readonly isPublished: boolean
  readonly takesOver: boolean
}

/** A stored entry, and how much of it is in effect. */
export interface LocalRecord extends LocalWrite {
  readonly index: number
  /** Whether it is the tombstone of a deleted resource. */
  readonly isWithdrawn: boolean
  /** The writer whose different entry applies instead: a cluster, named as an owner, or `API_WRITER`. */
  readonly hiddenBy: string | undefined
  readonly problems: readonly string[]
  /** Unlike problems, these leave the resource synced. */
  readonly warnings?: readonly string[]
  /** The digests of the cluster's earlier versions. */
  readonly earlierVersions?: readonly string[] | null
}

/** A cluster's records of one kind, by case-folded name. */
export type LocalRecords = ReadonlyMap<string, LocalRecord>

export interface LocalStore {
  list(): Promise<LocalRecords>
  isCurrent(stored: LocalRecord, write: LocalWrite): boolean
  /** @throws the servers' errors, which say what remains in effect */
  put(write: LocalWrite, stored: LocalRecord | undefined): Promise<void>
  /** Ends the effect of an entry that no resource defines any longer. */
  withdraw(entry: ConfigEntry): Promise<void>
  /** @returns false if the deletion must be repeated later */
  delete(entry: ConfigEntry): Promise<boolean>
}

const statusCodeOf = (error: unknown) => (clientError.is(error, 'API_STATUS') ? error.facts['statusCode'] : undefined)

/** The request that lists a cluster's local entries of a kind. It can block. */
export const localEntriesQuery = ({ entryKind }: Pick<CustomResourceKind, 'entryKind'>, { cluster }: LocalPlace) => ({
  path: `${PATH}/${entryKind}`,
  query: cluster ? { cluster } : {},
})

export function localEntryStore(
  kind: Pick<CustomResourceKind, 'entryKind'>,
  place: LocalPlace,
  client: HttpClient,
): LocalStore {
  const { path, query } = localEntriesQuery(kind, place)
  const recordOf = ({ Entry, Cluster, EnforcedCluster, ...status }: LocalEntryStatus): LocalRecord => {
    const isHidden = status.IsHidden || (status.IsWithdrawn && EnforcedCluster !== Cluster)
    const enforced = EnforcedCluster === API_WRITER ? API_WRITER : ownerNameOf({ ...place, cluster: EnforcedCluster })
    return {
      entry: normalizeEntry(Entry),
      isPublished: status.IsPublished,
      takesOver: status.TakesOver,
      index: status.ModifyIndex,
      isWithdrawn: status.IsWithdrawn,
      hiddenBy: isHidden ? enforced : undefined,
      problems: status.Problems ?? [],
      warnings: status.Warnings ?? [],
      earlierVersions: status.EarlierVersions,
    }
  }
  return {
    async list() {
      const records = (await client.get({ path, kind: nonNullList(LocalEntryStatus) }, { query })).map(recordOf)
      return new Map(records.map((each) => [entryKeyOf(each.entry), each]))
    },
    isCurrent: (stored, { entry, isPublished, takesOver }) =>
      !stored.isWithdrawn &&
      stored.isPublished === isPublished &&
      stored.takesOver === takesOver &&
      isSameEntry(stored.entry, entry),
    async put({ entry, isPublished, takesOver }, stored) {
      const flags = { ...(isPublished && { published: true }), ...(takesOver && { 'take-over': true }) }
      try {
        await client.expect('PUT', PATH, { query: { ...query, ...flags }, body: configEntryToJson(entry) })
      } catch (error) {
        const isRejected = statusCodeOf(error) !== undefined && statusCodeOf(error) !== 403
        if (!isRejected || stored === undefined || stored.isWithdrawn) throw error
        const exception =
          entry.Kind === 'service-intentions'
            ? ', except for the sources that this version denies, omits or changes'
            : ''
        throw new Error(`${errorMessageOf(error)}; the last accepted version stays in effect${exception}`, {
          cause: error,
        })
      }
    },
    async withdraw(entry) {
      const Meta = { ...entry.Meta, [SOURCE_DATACENTER_META_KEY]: ownerNameOf(place) }
      const body = { Kind: entry.Kind, Name: configEntryName(entry), Meta }
      await client.expect('PUT', PATH, { query: { ...query, withdraw: true }, body })
    },
    delete: (entry) => sendDeletion(client, path, entry, query),
  }
}

/**
 * The ServiceIntentions of an invited cluster that were stored without local entries. They stay in effect until deleted.
 *
 * @param client - adds the cluster's name to each request that has none
 */
export function overlayStore(client: HttpClient) {
  const api = RECORD_APIS.localIntentions
  return {
    list: async (): Promise<readonly ConfigEntry[]> =>
      (await client.get(api)).map((json) => normalizeEntry(decodeEntryValue(json))),
    async withdraw(entry: ConfigEntry): Promise<void> {
      await client.expect('DELETE', api.path, { query: { name: configEntryName(entry) } })
    },
  }
}
