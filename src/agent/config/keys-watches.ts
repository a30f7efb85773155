/**
 * Configuration keys of a watch: the watched data, and the handler that runs after each change.
 *
 * Source: the public reference of watches.
 */
import { DEFAULT_HANDLER_TIMEOUT_MS } from '#watch'
import { type KeyTable, section, used } from './spec.ts'

export const WATCH_KEYS: KeyTable = {
  type: used('string', 'Watch type, as for `hanse watch -type`'),
  key: used('string', 'For type `key`: the key'),
  prefix: used('string', 'For type `keyprefix`: the key prefix'),
  name: used('string', 'For type `event`: only events with this name'),
  service: used('string', 'For types `service`, `checks` and `connect_leaf`: the service'),
  service_id: used('string', 'For type `agent_service`: the service ID'),
  tag: used('strings', 'For type `service`: only instances with these tags'),
  passingonly: used('bool', 'For type `service`: only instances with passing checks', { default: false }),
  state: used('string', 'For type `checks`: only checks in this state'),
  filter: used('string', 'For types `services`, `nodes`, `service` and `checks`: a filter expression'),
  datacenter: used('string', 'Datacenter to watch', { unset: 'datacenter' }),
  token: used('string', 'ACL token for the watch’s queries; if omitted, the agent’s default token', { secret: true }),
  handler_type: used('string', '`script` or `http`', { default: 'script' }),
  args: used('strings', 'Handler command and arguments, run without a shell'),
  handler: used('string', 'Legacy alternative to `args`: a command line for `sh -c`'),
  http_handler_config: section('Settings of the HTTP handler', {
    path: used('string', 'URL', { secret: true }),
    method: used('string', 'HTTP method', { default: 'POST' }),
    header: used('lists by name', 'HTTP headers to send', { secret: true }),
    timeout: used('duration', 'Request timeout', { default: DEFAULT_HANDLER_TIMEOUT_MS }),
    tls_skip_verify: used('bool', 'Skip TLS certificate verification', { default: false }),
  }),
}
