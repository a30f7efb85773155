/**
 * Tests how a terminating gateway checks the Host header of a request to a wildcard Destination.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { resolveEnvoyFeatures } from '#mesh'
import { requestChoiceFilter } from './terminating-gateway-exits.ts'

const filterOf = (bootstrap: { readonly retries?: boolean }, Address = '*.Example.com') =>
  requestChoiceFilter(
    { Address, Port: 80, IsGuarded: true },
    true,
    resolveEnvoyFeatures({ version: '1.40.0', stableListeners: true, longPolls: true, ...bootstrap }),
  )

const HOST = String.raw`re.extract(request.host, r'^([^:]+)', r'\1')`

test('a gateway with an earlier bootstrap keeps the filter of 0.5.0, because a change would drain its connections', () => {
  const inline_string = String.raw`%CEL(${HOST}.endsWith('.example.com') && ${HOST}.matches(r'^[\w.-]+$') ? ${HOST} : 'refused.invalid')%`
  const value = { format_string: { text_format_source: { inline_string } }, shared_with_upstream: 'TRANSITIVE' }
  assert.deepEqual(filterOf({}), {
    name: 'envoy.filters.http.set_filter_state',
    typed_config: {
      '@type': 'type.googleapis.com/envoy.extensions.filters.http.set_filter_state.v3.Config',
      on_request_headers: [
        { object_key: 'hanse.destination_host', factory_key: 'envoy.hashable_string', ...value },
        { object_key: 'envoy.network.upstream_subject_alt_names', ...value },
        { object_key: 'envoy.network.upstream_server_name', ...value },
      ],
    },
  })
})

test('a current gateway matches the domain in any case, unless Envoy would reject so long a pattern', () => {
  const [, pattern = ''] = /matches\(r'(.+?)'/.exec(JSON.stringify(filterOf({ retries: true }))) ?? []
  const hosts = ['a.example.com', 'a.EXAMPLE.Com', 'a.example-com', 'anexample.com', 'a.example.com.test']
  assert.deepEqual(
    hosts.filter((host) => new RegExp(pattern).test(host)),
    hosts.slice(0, 2),
  )
  const long = `*${'.abcdefghi'.repeat(9)}.com`
  assert.deepEqual(filterOf({ retries: true }, long), filterOf({}, long))
})
