/**
 * Tests that settings which the built-in sidecar ignores are reported by their configured names.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LogSink, Metrics, systemClock, systemRandom } from '#base'
import { CompiledDiscoveryChain } from '#codec'
import type { BuiltInSidecarConfig } from '#mesh'
import { Sidecar } from './sidecar.ts'
import { freePort, sidecarConfigOf, spiffe } from './testing/sidecar-fixture.ts'
import { unsupportedSettings } from './unsupported.ts'

const plain = sidecarConfigOf({
  service: 'web',
  port: await freePort(),
  upstream: { port: await freePort(), to: 1, identity: spiffe('api') },
})

/** The config with its upstream changed to HTTP and given a route to this destination. */
function routed(Destination: object, change: Partial<BuiltInSidecarConfig['Upstreams'][0]> = {}): BuiltInSidecarConfig {
  const Nodes = {
    router: { Routes: [{ Definition: { Destination }, NextNode: 'api' }] },
    api: { LoadBalancer: { Policy: 'maglev' } },
  }
  const Chain = CompiledDiscoveryChain.fromJson({ StartNode: 'router', Nodes }, '', { unknownKeys: 'refuse' })
  return {
    ...plain,
    Upstreams: plain.Upstreams.map((upstream) => ({ ...upstream, Protocol: 'http', Chain, ...change })),
  }
}

test('unsupportedSettings() lists exactly the settings that the sidecar does not implement', () => {
  const Config = { protocol: 'http', local_request_timeout_ms: 5, envoy_public_listener_json: '{}' }
  assert.deepEqual(unsupportedSettings({ ...plain, Config, Unsupported: ['AccessLogs'] }), [
    'AccessLogs',
    'envoy_public_listener_json',
  ])
  const redirected = {
    ...plain,
    Transparent: { ...plain.Transparent, Port: 15_001 },
    Public: { ...plain.Public, Permissive: true },
  }
  assert.deepEqual(unsupportedSettings(redirected), ['Mode transparent', 'MutualTLSMode permissive'])
  const done = { PrefixRewrite: '/', NumRetries: 2, RetryOn: ['connect-failure'], RequestTimeout: '3s' }
  assert.deepEqual(unsupportedSettings(routed(done)), ['upstream "api": load balancing by maglev'])
  const unsupported = {
    IdleTimeout: '3s',
    RetryOn: ['5xx', 'cancelled'],
    RequestHeaders: { Set: { 'x-from': '%DOWNSTREAM_REMOTE_ADDRESS%', 'x-share': '100%', 'content-length': '1' } },
  }
  const limits = { MaxConnections: 1, MaxPendingRequests: 2, MaxConcurrentRequests: 3 }
  const settings = { Limits: limits, Config: { limits: {}, passive_health_check: {} } }
  assert.deepEqual(
    unsupportedSettings(routed(unsupported, settings)).map((text) => text.replace('upstream "api": ', '')),
    [
      'passive_health_check',
      'MaxPendingRequests',
      'load balancing by maglev',
      'IdleTimeout of a route',
      'RetryOn "cancelled"',
      'retries of requests that have a body',
      'modifying header "content-length"',
      'an Envoy variable in header "x-from"',
    ],
  )
})

test('a sidecar logs each setting that has no effect once, and again when it comes back', async () => {
  const lines: string[] = []
  const log = new LogSink({ level: 'warn', write: (line) => void lines.push(line) }).logger('proxy')
  const proxy = new Sidecar({ clock: systemClock, random: systemRandom, log, metrics: new Metrics() })
  const asking = { ...plain, Unsupported: ['AccessLogs'] }
  for (const proxyConfig of [asking, asking, plain, asking]) await proxy.apply(proxyConfig)
  proxy.close()
  assert.equal(lines.length, 2)
  assert.match(lines[0] ?? '', /a setting has no effect on the built-in sidecar.*AccessLogs/)
})
