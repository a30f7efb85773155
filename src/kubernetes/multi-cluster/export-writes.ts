/**
 * Writes the exports of this cluster to the Hanse servers.
 */
import { HanseError } from '#base'
import type { HttpClient } from '#client'
import { type MultiClusterServices, ServiceExport } from '#codec'
import { SERVICE_EXPORT_LIMITS, serviceExportId } from '#mesh'
import { RECORD_APIS } from '../record-apis.ts'
import { isEqualIgnoringEndpoints, serializeExport } from './export-plan.ts'

export interface ServiceExportChanges {
  readonly puts: readonly ServiceExport[]
  readonly deletes: readonly string[]
  /** Whether to enable or disable Multi-Cluster Services on the servers; undefined for no change. */
  readonly enabled: boolean | undefined
  /** Whether anything other than endpoints has changed. Endpoint-only changes are rate-limited. */
  readonly isUrgent: boolean
}

/**
 * Diffs the desired exports against the stored exports.
 * @param wanted - undefined if Multi-Cluster Services are disabled in this cluster
 */
export function diffServiceExports(
  servers: MultiClusterServices,
  wanted: readonly ServiceExport[] | undefined,
): ServiceExportChanges {
  const stored = new Map(servers.Exports?.map((record) => [serviceExportId(record), record]))
  const changed = (wanted ?? []).flatMap((record) => {
    const before = stored.get(serviceExportId(record))
    const [old, text] = [before === undefined ? '' : serializeExport(before), serializeExport(record)]
    return old === text ? [] : [{ record, growth: text.length - old.length }]
  })
  // Write the exports that get smaller first, so that the total size stays within the servers' limit after every batch.
  const puts = changed.sort((a, b) => a.growth - b.growth).map(({ record }) => record)
  const ids = new Set(wanted?.map(serviceExportId))
  const deletes = [...stored.keys()].filter((id) => !ids.has(id))
  const enabled = servers.Enabled === (wanted !== undefined) ? undefined : !servers.Enabled
  const hasNewProperties = puts.some((record) => !isEqualIgnoringEndpoints(record, stored.get(serviceExportId(record))))
  return { puts, deletes, enabled, isUrgent: hasNewProperties || deletes.length > 0 || enabled !== undefined }
}

/** Sends export changes to the servers in batches. @throws the servers' errors */
export async function writeServiceExports(
  client: HttpClient,
  { puts, deletes, enabled }: ServiceExportChanges,
): Promise<void> {
  const { operations, requestBytes } = SERVICE_EXPORT_LIMITS
  const send = (body: object) => client.expect('PUT', RECORD_APIS.multiClusterServices.path, { body })
  for (let at = 0; at < deletes.length; at += operations) await send({ Delete: deletes.slice(at, at + operations) })
  let [batch, bytes]: [unknown[], number] = [[], 0]
  for (const record of puts) {
    const size = serializeExport(record).length
    if (batch.length === operations || bytes + size > requestBytes) {
      await send({ Put: batch })
      ;[batch, bytes] = [[], 0]
    }
    batch.push(ServiceExport.toJson(record))
    bytes += size
  }
  // Send `Enabled` only with the last batch. If it were sent earlier, servers recovering from data loss would report an
  // incomplete list of exports as complete.
  const Settings = enabled === undefined ? null : { Enabled: enabled }
  if (batch.length > 0 || Settings !== null) await send({ Put: batch, Settings })
}

/**
 * Withdraws the exports of a cluster in which Multi-Cluster Services have been turned off.
 * @param hasToken - false if the chart does not manage ACLs. A 403 is then ignored, because servers that enforce ACLs
 *   cannot have accepted any export from this controller.
 * @throws the servers' errors
 */
export async function withdrawServiceExports(client: HttpClient, hasToken: boolean): Promise<void> {
  const stored = await client.get(RECORD_APIS.multiClusterServices).catch((error: unknown) => {
    if (hasToken || !(error instanceof HanseError) || error.facts['statusCode'] !== 403) throw error
  })
  if (stored) await writeServiceExports(client, diffServiceExports(stored, undefined))
}
