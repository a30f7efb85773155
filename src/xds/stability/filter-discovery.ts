/**
 * Moves the configuration of a network or listener filter out of its listener, into an ECDS resource. An update then
 * applies to new connections and drains nothing.
 *
 * Never use this for a filter that registers with Envoy's init manager, such as an HTTP connection manager with RDS.
 * Envoy 1.36 to 1.40 crash if such a filter is updated after its listener was updated in place.
 */
import { type AnyMessage, packAny } from '../messages.ts'
import type { ExtensionConfig } from '../resources/kinds.ts'
import { ADS_CONFIG_SOURCE } from '../resources/values.ts'

/** Returns the type URL of a filter's configuration, also if that is wrapped in a TypedStruct. */
export const configTypeOf = (config: AnyMessage | undefined): string =>
  String(config?.['type_url'] ?? config?.['@type'] ?? '')

/**
 * Returns the filter for the listener, and its ECDS resource.
 *
 * @param name - unique within the proxy, and the same in every version of the listener
 * @param type_urls - every type that the resource may ever have
 */
export function discoveredFilter(name: string, config: AnyMessage, type_urls = [configTypeOf(config)]) {
  const resource: ExtensionConfig = { name, typed_config: config }
  return { filter: { name, config_discovery: { config_source: ADS_CONFIG_SOURCE, type_urls } }, resource }
}

/** Envoy has no listener filter that does nothing. A disabled rate limit comes closest. */
export const NO_LISTENER_FILTER = packAny('envoy.extensions.filters.listener.local_ratelimit.v3.LocalRateLimit', {
  stat_prefix: 'unused',
  token_bucket: { max_tokens: 1, fill_interval: '3600s' },
  runtime_enabled: { default_value: false, runtime_key: 'hanse.unused' },
})
