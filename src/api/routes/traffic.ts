/**
 * /v1/internal/traffic: the observed traffic between services, in all datacenters.
 *
 * Every server reports on the whole federation, so `?dc=` has no effect. `?datacenter=` filters the results instead of
 * routing the request.
 */
import { NAMESPACE_SEPARATOR, NS_PER_MS, parseDuration, qualifiedName } from '#base'
import { TrafficQueryRequest, TrafficSeries, TrafficSummary } from '#codec'
import { traffic } from '#endpoints'
import { apiError } from '../errors.ts'
import type { ApiRequest } from '../http/request.ts'
import { jsonResponse } from '../http/response.ts'
import { type Route, uncachedHandler } from '../http/route.ts'
import type { RouteContext } from './read-route.ts'

const DEFAULT_WINDOW = '1m'
const RFC_3339 = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)$/

export function trafficMetricsRoutes({ endpoints }: RouteContext): Route[] {
  const summary = uncachedHandler(async (request) => {
    const reply = await endpoints.call(traffic.summary, queryOf(request), request)
    return jsonResponse(TrafficSummary.toJson(reply), request.pretty)
  })
  const series = uncachedHandler(async (request) => {
    if (!request.query.get('service')) throw apiError('BAD_PARAMETER', { text: 'Missing parameter "service"' })
    const reply = await endpoints.call(traffic.series, queryOf(request), request)
    return jsonResponse(TrafficSeries.toJson(reply), request.pretty)
  })
  return [
    { pattern: '/v1/internal/traffic', methods: { GET: summary } },
    { pattern: '/v1/internal/traffic/series', methods: { GET: series } },
  ]
}

/** Parses the query parameters of a traffic request. @throws HanseError BAD_PARAMETER */
function queryOf({ query }: ApiRequest): TrafficQueryRequest {
  const windowNs = parseDuration(query.get('window') || DEFAULT_WINDOW)
  if (windowNs === undefined || windowNs < 0) {
    throw apiError('BAD_PARAMETER', { text: 'Invalid value for ?window: it must be a duration, such as 5m' })
  }
  const group = query.get('group') ?? ''
  if (group !== '' && group !== 'datacenter') {
    throw apiError('BAD_PARAMETER', { text: 'Invalid value for ?group: it must be "datacenter"' })
  }
  const Namespace = query.get('namespace') ?? ''
  const service = query.get('service') ?? ''
  const needsNamespace = service !== '' && !service.includes(NAMESPACE_SEPARATOR)
  return TrafficQueryRequest.of({
    Service: needsNamespace ? qualifiedName(Namespace.toLowerCase(), service) : service,
    Namespace,
    InDatacenter: query.get('datacenter') ?? '',
    WindowMs: Math.round(windowNs / NS_PER_MS),
    EndMs: endOf(query.get('end') ?? ''),
    IsGroupedByDatacenter: group !== '',
    WantsInstances: query.has('pods') && query.get('pods') !== 'false',
  })
}

/**
 * Parses `?end=` into Unix milliseconds. Returns 0, which means now, if the parameter is empty.
 * @throws HanseError BAD_PARAMETER
 */
function endOf(text: string): number {
  if (text === '') return 0
  const ms = /^\d{1,15}$/.test(text) ? Number(text) : RFC_3339.test(text) ? Date.parse(text) : Number.NaN
  if (ms > 0) return ms
  throw apiError('BAD_PARAMETER', {
    text: 'Invalid value for ?end: it must be a time, in milliseconds since the epoch or in RFC 3339 format',
  })
}
