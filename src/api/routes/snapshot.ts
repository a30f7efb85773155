/**
 * /v1/snapshot: saves and restores a datacenter's snapshot. Both directions stream, with no size limit on the request.
 */
import { pipeline } from 'node:stream'
import { RESTORE_REPORT_HEADER, RestoreReport } from '#codec'
import { bodylessResponse, DEFAULT_ACL_POLICY_HEADER, jsonResponse } from '../http/response.ts'
import { type Route, type StreamHandler, uncachedHandler } from '../http/route.ts'
import type { RouteContext } from './read-route.ts'

/** A mistyped value selects the harmless variant. */
const modeOf = (query: URLSearchParams) => ({
  dryRun: query.has('dry-run') && query.get('dry-run') !== 'false',
  rollbackTrust: ['', 'true', '1'].includes(query.get('rollback-trust') ?? 'false'),
  rollbackTokens: ['', 'true', '1'].includes(query.get('rollback-tokens') ?? 'false'),
  takeoverRun: query.get('takeover-run') ?? undefined,
  dropPeerings: ['', 'true', '1'].includes(query.get('drop-peerings') ?? 'false'),
})

/** Leaves room for base64 and the other headers within the 8 KB that proxies and clients commonly accept. */
const MAX_SKIPPED_BYTES = 4096

function fitForHeader(report: RestoreReport): RestoreReport {
  if (!report.Import?.Skipped) return report
  const all = report.Import.Skipped
  let bytes = 0
  const Skipped = all.filter((line) => {
    bytes += Buffer.byteLength(JSON.stringify(line))
    return bytes <= MAX_SKIPPED_BYTES
  })
  if (Skipped.length < all.length) Skipped.push('and more, which `hanse snapshot inspect` lists')
  return { ...report, Import: { ...report.Import, Skipped } }
}

export function snapshotRoutes({ endpoints: { snapshots, acl } }: RouteContext): Route[] {
  const save: StreamHandler = {
    kind: 'stream',
    run: async (request, response) => {
      const { index, archive } = await snapshots.save(request)
      response.writeHead(200, [
        'Vary',
        'Accept-Encoding',
        DEFAULT_ACL_POLICY_HEADER,
        acl.defaultPolicy,
        'X-Consul-Index',
        String(index),
        'X-Consul-Knownleader',
        'true',
        'X-Consul-Lastcontact',
        '0',
        'X-Consul-Query-Backend',
        'blocking-query',
        'Content-Type',
        'application/x-gzip',
      ])
      // If the stream is aborted, the response lacks its final chunk, so the client detects the truncation and rejects
      // the archive.
      pipeline(archive, response, () => {})
    },
  }
  const restore = uncachedHandler(async (request) => {
    const report = await snapshots.restore(request, request.stream(), modeOf(request.query))
    if (report === null || !(report.Kept?.length || report.Trust === 'newer' || report.Import))
      return bodylessResponse(200)
    const json = Buffer.from(JSON.stringify(RestoreReport.toJson(fitForHeader(report))))
    return bodylessResponse(200, [RESTORE_REPORT_HEADER, json.toString('base64')])
  })
  const restoreWithReport = uncachedHandler(async (request) => {
    const report = await snapshots.restore(request, request.stream(), modeOf(request.query))
    return jsonResponse(RestoreReport.toJson(report ?? RestoreReport.of()), request.pretty)
  })
  return [
    { pattern: '/v1/snapshot', methods: { GET: save, PUT: restore } },
    { pattern: '/v1/snapshot/restore', methods: { PUT: restoreWithReport } },
  ]
}
