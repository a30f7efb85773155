/**
 * /v1/snapshot: saves and restores a datacenter's snapshot. Both directions stream, with no size limit on the request.
 */
import { pipeline } from 'node:stream'
import { bodylessResponse, DEFAULT_ACL_POLICY_HEADER } from '../http/response.ts'
import { type Route, type StreamHandler, uncachedHandler } from '../http/route.ts'
import type { RouteContext } from './read-route.ts'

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
    await snapshots.restore(request, request.stream())
    return bodylessResponse(200)
  })
  return [{ pattern: '/v1/snapshot', methods: { GET: save, PUT: restore } }]
}
