/**
 * Tests that the servers accept what the chart makes of `global.traffic`. Needs Helm, but no cluster.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { loadConfig } from '#agent'
import { render } from './rendering.ts'

async function serverJson(traffic: object): Promise<string> {
  const rendered = await render({ global: { traffic } })
  return rendered.find(({ metadata }) => metadata.name.endsWith('-server-config'))?.data?.['server.json'] ?? ''
}

const configOf = (hcl: string) => loadConfig({ args: ['-hcl', hcl, '-bind', '127.0.0.1'] }).config

test('without the values, the configuration has no traffic section', async () => {
  const json = await serverJson({ enabled: null, accessLogs: null, tracing: { otlpEndpoint: null } })
  assert.doesNotMatch(json, /traffic/)
  assert.equal(configOf(json).collectsTraffic, true)
})

test('one value turns on tracing or access logs, and one turns off collection', async () => {
  const tracing = { otlpEndpoint: 'http://otel.observability/' }
  const config = configOf(await serverJson({ enabled: false, accessLogs: true, tracing }))
  assert.equal(config.collectsTraffic, false)
  assert.deepEqual(config.proxyTelemetry, {
    accessLogs: true,
    tracing: { collector: { host: 'otel.observability', port: 4317 }, samplingPercent: 10 },
  })
  for (const samplingPercent of [0, 0.5]) {
    const json = await serverJson({ tracing: { otlpEndpoint: '[fd00::1]:14317', samplingPercent } })
    assert.deepEqual(configOf(json).proxyTelemetry.tracing, {
      collector: { host: 'fd00::1', port: 14_317 },
      samplingPercent,
    })
  }
})

test('the chart and the servers reject a wrong endpoint or sampling rate', async () => {
  for (const [otlpEndpoint, samplingPercent, reason] of [
    ['https://otel:4317', 1, /OTLP\/gRPC receiver without TLS/],
    ['otel:4318/v1/traces', 1, /OTLP\/gRPC receiver without TLS/],
    ['otel:70000', 1, /OTLP\/gRPC receiver without TLS/],
    ['otel:4317', 101, /0 (to|and) 100/],
  ] as const) {
    await assert.rejects(serverJson({ tracing: { otlpEndpoint, samplingPercent } }), reason)
    const tracing = { otlp_endpoint: otlpEndpoint, sampling_percent: samplingPercent }
    assert.throws(() => configOf(JSON.stringify({ server: true, data_dir: '/data', traffic: { tracing } })), reason)
  }
})
