/**
 * Writes the exports of this cluster to the Hanse servers.
 */
import { HanseError } from '#base'
import type { HttpClient } from '#client'
import { MultiClusterServices, ServiceExport } from '#codec'
import { exportIdOf, SERVICE_EXPORT_LIMITS } from '#mesh'
import { hasSameProperties, textOf } from './export-plan.ts'

export const MULTI_CLUSTER_SERVICES = { path: '/v1/internal/multi-cluster-services', kind: MultiClusterServices }

export interface ExportChanges {
  readonly puts: readonly ServiceExport[]
  readonly deletes: readonly string[]
  /** The new value of the servers' setting, if it has to change. */
  readonly enabled: boolean | undefined
  /** Whether more than endpoints have changed. */
  readonly isUrgent: boolean
}

/** @param wanted - undefined if the cluster does not take part */
export function exportChanges(
  servers: MultiClusterServices,
  wanted: readonly ServiceExport[] | undefined,
): ExportChanges {
  const stored = new Map(servers.Exports?.map((record) => [exportIdOf(record), record]))
  const changed = (wanted ?? []).flatMap((record) => {
    const before = stored.get(exportIdOf(record))
    const [old, text] = [before === undefined ? '' : textOf(before), textOf(record)]
    return old === text ? [] : [{ record, growth: text.length - old.length }]
  })
  // Shrinking exports come first, so that no batch exceeds the servers' limit on the total size.
  const puts = changed.sort((a, b) => a.growth - b.growth).map(({ record }) => record)
  const ids = new Set(wanted?.map(exportIdOf))
  const deletes = [...stored.keys()].filter((id) => !ids.has(id))
  const enabled = servers.Enabled === (wanted !== undefined) ? undefined : !servers.Enabled
  const hasNewProperties = puts.some((record) => !hasSameProperties(record, stored.get(exportIdOf(record))))
  return { puts, deletes, enabled, isUrgent: hasNewProperties || deletes.length > 0 || enabled !== undefined }
}

/** @throws the servers' errors */
export async function writeExports(client: HttpClient, { puts, deletes, enabled }: ExportChanges): Promise<void> {
  const { operations, requestBytes } = SERVICE_EXPORT_LIMITS
  const send = (body: object) => client.expect('PUT', MULTI_CLUSTER_SERVICES.path, { body })
  for (let at = 0; at < deletes.length; at += operations) await send({ Delete: deletes.slice(at, at + operations) })
  let [batch, bytes]: [unknown[], number] = [[], 0]
  for (const record of puts) {
    const size = textOf(record).length
    if (batch.length === operations || bytes + size > requestBytes) {
      await send({ Put: batch })
      ;[batch, bytes] = [[], 0]
    }
    batch.push(ServiceExport.toJson(record))
    bytes += size
  }
  // The setting comes last, so that servers that have lost their data never present a part of the exports as all.
  const Settings = enabled === undefined ? null : { Enabled: enabled }
  if (batch.length > 0 || Settings !== null) await send({ Put: batch, Settings })
}

/**
 * Withdraws the exports of a cluster in which Multi-Cluster Services have been turned off.
 * @param hasToken - false if the chart does not manage ACLs. Servers that enforce them have then accepted no export.
 * @throws the servers' errors
 */
export async function withdrawExports(client: HttpClient, hasToken: boolean): Promise<void> {
  const response = await client.getAllowingNotFound(MULTI_CLUSTER_SERVICES.path).catch((error: unknown) => {
    if (hasToken || !(error instanceof HanseError) || error.facts['statusCode'] !== 403) throw error
  })
  // Servers of an earlier release lack the route, and have nothing to withdraw.
  if (response === undefined || response.status === 404) return
  await writeExports(client, exportChanges(client.decode(MULTI_CLUSTER_SERVICES, response), undefined))
}
