/**
 * Tests what `hanse k8s preflight` reports about the Gateway API.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { GATEWAY_CONTROLLER_NAME, kubernetesError } from '#kubernetes'
import { checkGatewayApi } from './gateway-api-check.ts'

async function linesFor(controllerName: string | undefined, enabled = true, release = 'consul'): Promise<string> {
  const listTrimmed = async <T>() => {
    if (controllerName)
      return [{ metadata: { name: 'consul', labels: { app: 'consul', release } }, spec: { controllerName } }] as T[]
    const reason = `error: the server doesn't have a resource type "gatewayclasses"`
    throw kubernetesError('TOOL_FAILED', { program: 'kubectl', command: 'get', reason })
  }
  const findings = await checkGatewayApi(
    { release: 'consul', apiGateways: { enabled, className: 'consul' } },
    { listTrimmed },
  )
  return findings.map(({ level, text }) => `${level}: ${text}`).join('\n')
}

test("missing CRDs and another product's GatewayClass are warnings, if API gateways are enabled", async () => {
  assert.match(await linesFor(undefined), /^warning: the CRDs are not installed/)
  assert.match(await linesFor('example.com/other'), /^warning: GatewayClass "consul" belongs to .* example.com\/other/)
  assert.equal(await linesFor(GATEWAY_CONTROLLER_NAME), '')
  assert.match(await linesFor(GATEWAY_CONTROLLER_NAME, true, 'second'), /belongs to the release "second"/)
  assert.equal(await linesFor(undefined, false), '')
})
