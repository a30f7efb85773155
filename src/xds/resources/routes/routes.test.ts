/**
 * Tests how branches become Envoy routes, and that unvalidated header values cannot read the secrets of an Envoy.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HeaderModifiers } from '#codec'
import { type RouteBranch, resolveHeaderModifiers } from '#mesh'
import { renderForwarding, renderHostHeaders, renderRoute } from './routes.ts'

function sent(value: string): (string | undefined)[] {
  const changes = HeaderModifiers.of({ Add: { a: value }, Set: { b: value } })
  const route = renderHostHeaders(resolveHeaderModifiers({ RequestHeaders: changes, ResponseHeaders: changes }))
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

const branch = (name: string, weight: number, timeoutMs: number): RouteBranch => ({
  fraction: weight / 100,
  cluster: { name, weight },
  action: { forward: { timeoutMs } },
})

const split = (branches: readonly RouteBranch[], poolsBranches: boolean) =>
  renderRoute({ match: { path: { type: 'prefix', value: '/' } }, branches, poolsBranches }).map(({ match, route }) => {
    const clusters = route?.cluster ?? route?.weighted_clusters?.clusters?.map(({ name }) => name).join('+')
    return `${clusters} ${match?.runtime_fraction?.default_value?.numerator ?? 'rest'}`
  })

test('branches with different actions get routes with cumulative fractions', () => {
  const branches = [branch('a', 20, 1), branch('b', 30, 2), branch('c', 50, 1)]
  assert.deepEqual(split(branches, false), ['a 2000', 'b 5000', 'c rest'])
  assert.deepEqual(split([...branches, branch('unused', 0, 3)], true), ['a+c 7000', 'b rest'])
  assert.deepEqual(split([branch('a', 50, 1), branch('b', 50, 1)], false), ['a+b rest'])
})

test('fields keep the order of the model, and a disabled timeout differs from an absent one', () => {
  const action = renderForwarding({ idleTimeoutMs: 0, timeoutMs: undefined, mirrors: [], hostRewrite: 'a' })
  assert.equal(JSON.stringify(action), '{"idle_timeout":"0s","host_rewrite_literal":"a"}')
})
