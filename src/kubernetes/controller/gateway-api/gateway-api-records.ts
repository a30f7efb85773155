/**
 * Syncs KubernetesGateway and KubernetesRoute records to the servers. The records are cached between resyncs.
 */

import { foldCase } from '#base'
import { clientError, type HttpClient } from '#client'
import { KubernetesGateway, KubernetesRoute } from '#codec'
import { GATEWAY_API_LIMITS } from '#mesh'
import { sourceGeneration } from '../../gateway-api/last-good.ts'
import { withFailingRules } from '../../gateway-api/route-access.ts'
import type { StoredRecords } from '../../gateway-api/unknown-kinds.ts'
import { RECORD_APIS } from '../../record-apis.ts'

/** Maximum JSON size of one write batch, well below the servers' limit on a request body. */
const MAX_BATCH_CHARACTERS = 256 * 1024
/** HTTP status codes that mean a record is invalid or too large. Other errors are not caused by the record. */
const REJECTED: readonly unknown[] = [400, 413]

export interface DesiredGatewayApiRecords {
  readonly gateways: readonly KubernetesGateway[]
  readonly routes: readonly KubernetesRoute[]
}

type Table = 'Gateways' | 'Routes'

interface Change {
  readonly table: Table
  readonly key: string
  /** The record to write; undefined for a deletion. */
  readonly json?: unknown
  readonly text: string
  readonly record?: KubernetesGateway | KubernetesRoute
}

/** Serializes a record for comparison, treating an empty list and null as equal. */
const textOf = (json: unknown): string =>
  JSON.stringify(json, (_, value) => (Array.isArray(value) && value.length === 0 ? null : value))

/**
 * Serializes a gateway for comparison, without private keys, which the servers never return. Comparing certificates is
 * enough, because a new key requires a new certificate.
 */
const gatewayText = (gateway: KubernetesGateway): string => {
  const Certificates = (gateway.Certificates ?? []).map((each) => (each.AreFiles ? each : { ...each, PrivateKey: '' }))
  return textOf(KubernetesGateway.toJson({ ...gateway, Certificates }))
}

function routePutOf(route: KubernetesRoute): Change {
  const json = KubernetesRoute.toJson(route)
  return { table: 'Routes', key: route.ID, json, text: textOf(json), record: route }
}

const isRejection = (error: unknown): error is Error =>
  clientError.is(error, 'API_STATUS') && REJECTED.includes(error.facts['statusCode'])

const putsOf = ({ gateways, routes }: DesiredGatewayApiRecords): readonly Change[] => [
  // Write route records before gateway records. As soon as a gateway has a record, the gateway stops using this
  // controller's config entries, so its route records must already exist.
  ...routes.map(routePutOf),
  ...gateways.map((gateway): Change => {
    const json = KubernetesGateway.toJson(gateway)
    return {
      table: 'Gateways',
      key: foldCase(gateway.Service),
      json,
      text: gatewayText(gateway),
      record: gateway,
    }
  }),
]

export class GatewayApiRecordSync {
  /** The stored records, serialized. Undefined before the first read(). */
  #stored: Record<Table, Map<string, string>> | undefined
  #isStale = true
  #mayRetry = false
  /** The records that the servers rejected, by table and key. They are not sent again before the next read(). */
  readonly #rejected = new Map<string, { readonly text: string; readonly error: Error }>()

  readonly #records = { gateways: new Map<string, KubernetesGateway>(), routes: new Map<string, KubernetesRoute>() }
  /** The rejected edits of routes that have a last good spec, by ID. They are tried again after the next read(). */
  readonly #rejectedEdits = new Map<string, { readonly source: string; readonly reason: string }>()
  #revision = 0

  readonly gatewaySourceOf = (service: string) => this.#records.gateways.get(foldCase(service))?.Source || undefined
  readonly routeSourceOf = (id: string) => this.#records.routes.get(id)?.Source || undefined

  /** Returns the servers' reason if they rejected the edit of a route with this `Source`. */
  editRejectionOf(id: string, source: string): string | undefined {
    const rejected = this.#rejectedEdits.get(id)
    return rejected?.source === source ? rejected.reason : undefined
  }

  /** The records as last read or written. */
  get records(): StoredRecords {
    return this.#records
  }

  /** Changes whenever the servers have applied a write or rejected an edit. */
  get revision(): number {
    return this.#revision
  }

  /** Whether the servers have stored or rejected a route's record, or deleted it if `route` is undefined. */
  isSettled(id: string, route: KubernetesRoute | undefined): boolean {
    if (this.#stored === undefined || (route && this.rejectionOf(route) !== undefined)) return true
    return this.#stored.Routes.get(id) === (route && textOf(KubernetesRoute.toJson(route)))
  }

  /** Whether the cache may be wrong, so that read() must precede write(). */
  get isStale(): boolean {
    return this.#isStale
  }

  hasGateway(service: string): boolean {
    return this.#stored?.Gateways.has(foldCase(service)) === true
  }

  /** Whether the servers have exactly this record. */
  isStored(gateway: KubernetesGateway): boolean {
    return this.#stored?.Gateways.get(foldCase(gateway.Service)) === gatewayText(gateway)
  }

  /** Returns the servers' reason if they rejected this route. */
  rejectionOf(route: KubernetesRoute): string | undefined {
    const rejected = this.#rejected.get(`Routes/${route.ID}`)
    return rejected && rejected.text === textOf(KubernetesRoute.toJson(route)) ? rejected.error.message : undefined
  }

  /**
   * Refreshes the cache from the servers.
   * @throws the servers' errors
   */
  async read(client: HttpClient): Promise<void> {
    const found = await client.get(RECORD_APIS.gatewayApi)
    const stored = { Gateways: new Map<string, string>(), Routes: new Map<string, string>() }
    this.#records.gateways.clear()
    this.#records.routes.clear()
    this.#rejectedEdits.clear()
    const records = { gateways: found.Gateways ?? [], routes: found.Routes ?? [] }
    for (const put of putsOf(records)) {
      stored[put.table].set(put.key, put.text)
      this.#remember(put)
    }
    this.#stored = stored
    this.#isStale = false
    this.#mayRetry = true
  }

  /**
   * Writes the wanted records and deletes all others. A record that the servers reject does not stop the others.
   *
   * @throws the servers' errors, including the rejection of a gateway; see rejectionOf() for routes
   */
  async write(client: HttpClient, wanted: DesiredGatewayApiRecords): Promise<void> {
    const stored = this.#stored
    if (stored === undefined) return
    const puts = new Map(putsOf(wanted).map((put) => [idOf(put), put]))
    for (const [id, { text }] of this.#rejected) if (puts.get(id)?.text !== text) this.#rejected.delete(id)
    const changed = [...puts.values()].filter(
      (put) => stored[put.table].get(put.key) !== put.text && (this.#mayRetry || !this.#rejected.has(idOf(put))),
    )
    const deletions = (['Gateways', 'Routes'] as const).flatMap((table) =>
      [...stored[table].keys()].map((key) => ({ table, key, text: '' })).filter((each) => !puts.has(idOf(each))),
    )
    this.#mayRetry = false
    // Mark the cache as stale while writing, because the servers may or may not have applied a request that fails.
    this.#isStale = true
    for (const batch of batchesOf([...changed, ...deletions])) await this.#applyAccepted(client, batch)
    this.#isStale = false
    for (const [id, { error }] of this.#rejected) if (id.startsWith('Gateways/')) throw error
  }

  /** Applies a batch. If the servers reject it, bisects the batch to isolate the invalid records and apply the rest. */
  async #applyAccepted(client: HttpClient, batch: readonly Change[]): Promise<void> {
    try {
      await this.#apply(client, batch)
      for (const change of batch) this.#rejected.delete(idOf(change))
    } catch (error) {
      if (!isRejection(error)) throw error
      const half = Math.ceil(batch.length / 2)
      if (batch.length > 1) {
        for (const part of [batch.slice(0, half), batch.slice(half)]) await this.#applyAccepted(client, part)
        return
      }
      for (const { table, key, text, json, record } of batch) {
        const source = record?.Source
        if (json === undefined) throw error
        if (table === 'Routes' && source && this.#canFallBack(key, source)) {
          this.#rejectedEdits.set(key, { source, reason: error.message })
          this.#revision++
          continue
        }
        this.#rejected.set(`${table}/${key}`, { text, error })
        if (record && 'ID' in record) await this.#withdraw(client, record)
      }
    }
  }

  /**
   * Removes a rejected route's previous record, because it may have a backend that is no longer permitted. A protected
   * route leaves failing rules, its own or else the previous ones, so that no other route serves its requests.
   */
  async #withdraw(client: HttpClient, route: KubernetesRoute): Promise<void> {
    const previous = this.#records.routes.get(route.ID)
    const versions = route.Rules?.some(({ Access }) => Access) ? [route, ...(previous ? [previous] : [])] : []
    for (const version of versions) {
      const put = routePutOf({ ...withFailingRules(version), Source: '' })
      try {
        if (this.#stored?.Routes.get(route.ID) !== put.text) await this.#apply(client, [put])
        return
      } catch (error) {
        if (!isRejection(error)) throw error
      }
    }
    if (previous) await this.#apply(client, [{ table: 'Routes', key: route.ID, text: '' }])
  }

  /** Whether a rejected record is an edit, rather than the last good spec that was planned in place of one. */
  #canFallBack(id: string, source: string): boolean {
    const good = this.routeSourceOf(id)
    return good !== undefined && sourceGeneration(good) !== sourceGeneration(source)
  }

  async #apply(client: HttpClient, batch: readonly Change[]): Promise<void> {
    await client.expect('PUT', RECORD_APIS.gatewayApi.path, { body: bodyOf(batch) })
    this.#revision++
    for (const change of batch) {
      const { table, key, json, text } = change
      this.#remember(change)
      if (json === undefined) this.#stored?.[table].delete(key)
      else this.#stored?.[table].set(key, text)
    }
  }

  #remember({ table, key, record }: Change): void {
    const { gateways, routes } = this.#records
    if (record === undefined) (table === 'Routes' ? routes : gateways).delete(key)
    else if ('ID' in record) routes.set(key, record)
    else gateways.set(key, record)
  }
}

function bodyOf(batch: readonly Change[]): object {
  const lists = Map.groupBy(batch, ({ table, json }) => (json === undefined ? 'Delete' : 'Put') + table)
  return Object.fromEntries([...lists].map(([name, all]) => [name, all.map(({ json, key }) => json ?? key)]))
}

const idOf = ({ table, key }: Change): string => `${table}/${key}`

function* batchesOf(changes: readonly Change[]): Iterable<readonly Change[]> {
  let batch: Change[] = []
  let characters = 0
  for (const change of changes) {
    const size = JSON.stringify(change.json ?? change.key).length
    if (
      batch.length === GATEWAY_API_LIMITS.operations ||
      (batch.length > 0 && characters + size > MAX_BATCH_CHARACTERS)
    ) {
      yield batch
      batch = []
      characters = 0
    }
    batch.push(change)
    characters += size
  }
  if (batch.length > 0) yield batch
}
