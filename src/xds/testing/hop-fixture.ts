/**
 * Test fixture: removes the settings of the table of hops, where Consul's recordings leave Envoy's defaults.
 */

import { REFUSED_HEADER } from '#mesh'
import { HTTP_OPTIONS } from '../resources/cluster.ts'
import { REPLACEABLE, UNLIMITED } from '../resources/hops.ts'
import { REFUSAL_CONDITIONS } from '../resources/routes/hop-routes.ts'
import { msToProtoDuration } from '../resources/values.ts'

const FIELDS = new Set([
  'upstream_connection_options',
  'connection_keepalive',
  'enable_trailers',
  'http_filters',
  'initial_stream_window_size',
  'max_concurrent_streams',
  'max_session_keys',
  'max_headers_count',
  'max_response_headers_kb',
  'update_merge_window',
])

/** Returns a cluster without the settings of its hop. Configured limits remain. */
export const withoutServerSettings = <T extends object>(cluster: T): T =>
  JSON.parse(JSON.stringify(cluster), (key, value) => {
    if (FIELDS.has(key) || value === UNLIMITED) return undefined
    if (key === 'common_http_protocol_options' && Object.keys(value).join() === 'idle_timeout') return undefined
    if (key === 'common_lb_config' && Object.keys(value).length === 0) return undefined
    if (key === 'connect_timeout' && value === msToProtoDuration(REPLACEABLE.gatewayConnectTimeoutMs)) return '5s'
    if (key === 'circuit_breakers' && JSON.stringify(value) === '{"thresholds":[{}]}') return undefined
    const isHttp1 =
      key === 'typed_extension_protocol_options' && value[HTTP_OPTIONS]?.explicit_http_config?.http_protocol_options
    return isHttp1 ? undefined : value
  })

/** Returns a resource without the retries of refused requests. */
export const withoutRefusalRetries = <T extends object>(resource: T): T =>
  JSON.parse(JSON.stringify(resource), (key, value) => {
    if (key === 'retriable_headers' || (key.endsWith('_headers_to_remove') && value.includes(REFUSED_HEADER)))
      return undefined
    if (key === 'metadata' && value.filter_metadata?.hanse_marks) return undefined
    return key === 'retry_on' ? value.split(`,${REFUSAL_CONDITIONS}`)[0] : value
  })
