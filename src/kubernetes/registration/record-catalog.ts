/**
 * Syncs KubernetesService records to the servers. Like the pods' instances, the records are cached between resyncs.
 */
import { errorMessageOf } from '#base'
import { clientError, type HttpClient } from '#client'
import { KubernetesService } from '#codec'
import { KUBERNETES_SERVICE_LIMITS } from '#mesh'
import { RECORD_APIS } from '../record-apis.ts'
import type { RejectedWrite } from './concurrent-writes.ts'

/** Maximum JSON size of one write batch, well below the servers' limit on a request body. */
const MAX_BATCH_CHARACTERS = 256 * 1024
/** The HTTP status for an invalid record. Other errors are not caused by a particular Service. */
const INVALID = 400

/** The changes to the records of one Service. They are written together, so that its ClusterIP always has an owner. */
interface Change {
  readonly key: string
  readonly records: readonly KubernetesService[]
  readonly deleted: readonly string[]
}

/** The state of one call of write(). */
interface Run {
  readonly pending: Set<string>
  readonly rejections: RejectedWrite<string>[]
  /**
   * The servers' error for each namespace that has reached its record limit. New records in such a namespace fail
   * without another request.
   */
  readonly full: Map<string, unknown>
}

const namespaceOf = (key: string): string => key.slice(0, key.indexOf('/'))

/** Returns the servers' reason if they rejected a write because there are too many records. */
export const extractRecordLimitMessage = (error: unknown): string | undefined =>
  /(?:the datacenter|namespace \S+) has reached the limit of \d+ records/.exec(errorMessageOf(error))?.[0]

/** Serializes records for comparison, treating an empty list and null as equal. The servers add `Cluster`. */
const textOf = (records: readonly KubernetesService[]): string =>
  JSON.stringify(
    records
      .toSorted((a, b) => (a.ID < b.ID ? -1 : 1))
      .map((record) => KubernetesService.toJson({ ...record, Cluster: '' })),
    (_, value) => (Array.isArray(value) && value.length === 0 ? null : value),
  )

export class ServiceRecordSync {
  /** The stored records, by the Service's `namespace/name`. Undefined while the records are not known. */
  #stored: Map<string, readonly KubernetesService[]> | undefined
  /** For each Service whose last write may or may not have succeeded, the record IDs that may exist on the servers. */
  readonly #uncertain = new Map<string, readonly string[]>()

  /** False until the records have been read. */
  get isKnown(): boolean {
    return this.#stored !== undefined
  }

  readonly recordsOf = (key: string): readonly KubernetesService[] => this.#stored?.get(key) ?? []

  /**
   * Refreshes the cache from the servers.
   * @returns the Services whose records differ from the cache
   * @throws the servers' errors
   */
  async read(client: HttpClient): Promise<readonly string[]> {
    const records = await client.get(RECORD_APIS.services)
    const before = this.#stored ?? new Map<string, readonly KubernetesService[]>()
    const now = Map.groupBy(records, ({ Namespace, Name }) => `${Namespace}/${Name}`)
    this.#stored = now
    this.#uncertain.clear()
    return [...new Set([...before.keys(), ...now.keys()])].filter(
      (key) => textOf(before.get(key) ?? []) !== textOf(now.get(key) ?? []),
    )
  }

  /**
   * Writes the records of Services, and removes each Service from `pending` once it is written.
   *
   * @returns the Services that the servers rejected
   * @throws errors from reaching the servers
   */
  async write(
    client: HttpClient,
    pending: Set<string>,
    wantedOf: (key: string) => readonly KubernetesService[],
  ): Promise<readonly RejectedWrite<string>[]> {
    if (!this.isKnown) return []
    const changes: Change[] = []
    for (const key of pending) {
      const [stored, records] = [this.recordsOf(key), wantedOf(key)]
      const ids = this.#uncertain.get(key) ?? stored.map(({ ID }) => ID)
      if (!this.#uncertain.has(key) && textOf(stored) === textOf(records)) pending.delete(key)
      else changes.push({ key, records, deleted: ids.filter((id) => !records.some(({ ID }) => ID === id)) })
    }
    const run: Run = { pending, rejections: [], full: new Map() }
    // Deletions come first, because Kubernetes reuses the ClusterIPs of deleted Services.
    for (const batch of batchesOf(changes.sort((a, b) => a.records.length - b.records.length)))
      await this.#putAccepted(client, batch, run)
    return run.rejections
  }

  /** Writes a batch. If the servers reject it, bisects the batch to isolate the invalid Services and write the rest. */
  async #putAccepted(client: HttpClient, changes: readonly Change[], run: Run): Promise<void> {
    const batch = changes.filter(({ key, records }) => {
      const error = records.length > this.recordsOf(key).length ? run.full.get(namespaceOf(key)) : undefined
      if (error !== undefined) run.rejections.push({ item: key, error })
      return error === undefined
    })
    if (batch.length === 0) return
    try {
      await this.#put(client, batch)
      for (const { key } of batch) run.pending.delete(key)
    } catch (error) {
      if (!clientError.is(error, 'API_STATUS')) throw error
      if (batch.length > 1 && error.facts['statusCode'] === INVALID) {
        const half = Math.ceil(batch.length / 2)
        for (const part of [batch.slice(0, half), batch.slice(half)]) await this.#putAccepted(client, part, run)
        return
      }
      for (const { key } of batch) {
        run.rejections.push({ item: key, error })
        if (extractRecordLimitMessage(error) !== undefined) run.full.set(namespaceOf(key), error)
      }
    }
  }

  async #put(client: HttpClient, batch: readonly Change[]): Promise<void> {
    for (const { key, records, deleted } of batch)
      this.#uncertain.set(key, [...deleted, ...records.map(({ ID }) => ID)])
    const Put = batch.flatMap(({ records }) => records.map((record) => KubernetesService.toJson(record)))
    const body = { Put, Delete: batch.flatMap(({ deleted }) => deleted) }
    await client.expect('PUT', RECORD_APIS.services.path, { body })
    for (const { key, records } of batch) {
      this.#uncertain.delete(key)
      if (records.length === 0) this.#stored?.delete(key)
      else this.#stored?.set(key, records)
    }
  }
}

function* batchesOf(changes: readonly Change[]): Iterable<readonly Change[]> {
  let batch: Change[] = []
  let [operations, characters] = [0, 0]
  for (const change of changes) {
    const [count, size] = [change.records.length + change.deleted.length, textOf(change.records).length]
    if (
      batch.length > 0 &&
      (operations + count > KUBERNETES_SERVICE_LIMITS.operations || characters + size > MAX_BATCH_CHARACTERS)
    ) {
      yield batch
      ;[batch, operations, characters] = [[], 0, 0]
    }
    batch.push(change)
    operations += count
    characters += size
  }
  if (batch.length > 0) yield batch
}
