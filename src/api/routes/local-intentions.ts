/**
 * /v1/internal/local-intentions: the intentions that apply only to this datacenter's instances.
 */

import { ClusterRecordsRequest, configEntryToJson, LocalIntentionsRequest, ServiceIntentions } from '#codec'
import { configEntry } from '#endpoints'
import { decodeEntryJson } from '#mesh'
import { apiError } from '../errors.ts'
import { lazyJsonListContent } from '../http/read-plan.ts'
import { type ApiRequest, MAX_JSON_BODY_BYTES } from '../http/request.ts'
import { jsonResponse } from '../http/response.ts'
import { type Route, uncachedHandler } from '../http/route.ts'
import { accessWriteHandler } from './access-writes.ts'
import { clusterParameter } from './cluster-parameter.ts'
import { createReadHandler, type RouteContext } from './read-route.ts'

export function localIntentionsRoute(context: RouteContext): Route {
  const apply = async (Op: string, Entry: ServiceIntentions, request: ApiRequest) => {
    const args = LocalIntentionsRequest.of({
      Op,
      Entry,
      Datacenter: request.datacenter,
      Cluster: clusterParameter(request),
    })
    return jsonResponse(await context.endpoints.call(configEntry.applyLocalIntentions, args, request), request.pretty)
  }
  const GET = createReadHandler(context, {
    operation: configEntry.listLocalIntentions,
    format: 'local intentions',
    args: (request, target) => ClusterRecordsRequest.of({ ...target, Cluster: clusterParameter(request) }),
    present: ({ Entries }) => lazyJsonListContent(() => Entries, configEntryToJson),
  })
  const PUT = accessWriteHandler(context, 'Config entry', async (request, check) => {
    const body = await request.body(MAX_JSON_BODY_BYTES)
    const entry = decodeEntryJson(body.toString())
    if (entry.Kind !== 'service-intentions')
      throw apiError('BAD_PARAMETER', { text: 'Kind must be "service-intentions"' })
    await check(body, ServiceIntentions)
    return await apply('upsert', entry, request)
  })
  const DELETE = uncachedHandler((request) =>
    apply('delete', ServiceIntentions.of({ Name: request.query.get('name') ?? '' }), request),
  )
  return { pattern: '/v1/internal/local-intentions', methods: { GET, PUT, DELETE } }
}
