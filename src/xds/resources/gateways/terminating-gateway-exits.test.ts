/**
 * Tests how a terminating gateway checks the Host header of a request to a wildcard Destination.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { requestChoiceFilter } from './terminating-gateway-exits.ts'

const HOST = String.raw`re.extract(request.host, r'^([^:]+)', r'\1')`
const filterOf = (Address: string) => requestChoiceFilter({ Address, Port: 80, IsGuarded: true }, true)

test('a domain whose pattern Envoy would reject as too long is matched in lower case', () => {
  const long = `${'.abcdefghi'.repeat(9)}.com`
  const inline_string = String.raw`%CEL(${HOST}.endsWith('${long}') && ${HOST}.matches(r'^[\w.-]+$') ? ${HOST} : 'refused.invalid')%`
  const value = { format_string: { text_format_source: { inline_string } }, shared_with_upstream: 'TRANSITIVE' }
  assert.deepEqual(filterOf(`*${long}`), {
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

test('a gateway matches the domain in any case', () => {
  const [, pattern = ''] = /matches\(r'(.+?)'/.exec(JSON.stringify(filterOf('*.Example.com'))) ?? []
  const hosts = ['a.example.com', 'a.EXAMPLE.Com', 'a.example-com', 'anexample.com', 'a.example.com.test']
  assert.deepEqual(
    hosts.filter((host) => new RegExp(pattern).test(host)),
    hosts.slice(0, 2),
  )
})
