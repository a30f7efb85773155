/**
 * Configuration keys of a watch: the watched data, and the handler that runs after each change.
 *
 * Source: the public reference of watches.
 */
import { DEFAULT_HANDLER_TIMEOUT_MS } from '#watch'
import { type ConfigKeyTable, supportedKey, supportedSection } from './spec.ts'

export const WATCH_CONFIG_KEYS: ConfigKeyTable = {
  type: supportedKey('string', 'Watch type, as for `hanse watch -type`'),
  key: supportedKey('string', 'For type `key`: the key'),
  prefix: supportedKey('string', 'For type `keyprefix`: the key prefix'),
  name: supportedKey('string', 'For type `event`: only events with this name'),
  service: supportedKey('string', 'For types `service`, `checks` and `connect_leaf`: the service'),
  service_id: supportedKey('string', 'For type `agent_service`: the service ID'),
  tag: supportedKey('strings', 'For type `service`: only instances with these tags'),
  passingonly: supportedKey('bool', 'For type `service`: only instances with passing checks', { default: false }),
  state: supportedKey('string', 'For type `checks`: only checks in this state'),
  filter: supportedKey('string', 'For types `services`, `nodes`, `service` and `checks`: a filter expression'),
  datacenter: supportedKey('string', 'Datacenter to watch', { unset: 'datacenter' }),
  token: supportedKey('string', 'ACL token for the watch’s queries; if omitted, the agent’s default token', {
    secret: true,
  }),
  handler_type: supportedKey('string', '`script` or `http`', { default: 'script' }),
  args: supportedKey('strings', 'Handler command and arguments, run without a shell'),
  handler: supportedKey('string', 'Legacy alternative to `args`: a command line for `sh -c`'),
  http_handler_config: supportedSection('Settings of the HTTP handler', {
    path: supportedKey('string', 'URL', { secret: true }),
    method: supportedKey('string', 'HTTP method', { default: 'POST' }),
    header: supportedKey('lists by name', 'HTTP headers to send', { secret: true }),
    timeout: supportedKey('duration', 'Request timeout', { default: DEFAULT_HANDLER_TIMEOUT_MS }),
    tls_skip_verify: supportedKey('bool', 'Skip TLS certificate verification', { default: false }),
  }),
}
