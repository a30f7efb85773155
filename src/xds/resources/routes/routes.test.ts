/**
 * Tests that unvalidated header values in stored or replicated entries cannot read the secrets of a caller's Envoy.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HeaderModifiers } from '#codec'
import { toEnvoyHeaderFields } from './routes.ts'

function sent(value: string): (string | undefined)[] {
  const changes = HeaderModifiers.of({ Add: { a: value }, Set: { b: value } })
  const route = toEnvoyHeaderFields({ RequestHeaders: changes, ResponseHeaders: changes })
  const all = [...(route.request_headers_to_add ?? []), ...(route.response_headers_to_add ?? [])]
  return [...new Set(all.map(({ header }) => header?.value))]
}

test('a header value that could read the environment, a file or a secret is sent as plain text', () => {
  for (const value of [
    '%ENVIRONMENT(CONSUL_HTTP_TOKEN)%',
    '%%%ENVIRONMENT(A):10%',
    '%PROTOCOL%%ENVIRONMENT(A)%',
    '%FILE_CONTENT(/token)%',
    '%SECRET(a)%',
    '%COALESCE({"operators":[{"command":"ENVIRONMENT","param":"A"}]})%',
    String.raw`%%UPSTREAM_METADATA(["\u0025ENVIRONMENT\u0028A\u0029\u0025"])%%`,
    String.raw`%DYNAMIC_METADATA(["a\u0029\u0025\u0025ENVIRONMENT\u0028A\u0029\u0025\u0025REQ(b"])%`,
  ]) {
    assert.deepEqual(sent(value), [value.replaceAll('%', '')])
  }
})

test('other variables and escaped text are sent unchanged', () => {
  for (const value of ['%DOWNSTREAM_REMOTE_ADDRESS%', '%REQ(X-ENVIRONMENT)%', '%%ENVIRONMENT(A)%%', 'a\\b 100%%']) {
    assert.deepEqual(sent(value), [value])
  }
})
