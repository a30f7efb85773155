/**
 * Tests what `hanse k8s status` reports about Gateway API objects and missing CRDs.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createCondition, GATEWAY_CONTROLLER_NAME, kubernetesError } from '#kubernetes'
import { checkApiGatewayStatus } from './api-gateway-status.ts'

async function linesFor(objects: Readonly<Record<string, readonly object[]>>): Promise<readonly string[]> {
  const listTrimmed = async <T>([resource = '']: readonly string[]) => {
    const [plural = ''] = resource.split('.')
    if (plural in objects) return objects[plural] as T[]
    const reason = `error: the server doesn't have a resource type "${plural}"`
    throw kubernetesError('TOOL_FAILED', { program: 'kubectl', command: 'get', reason })
  }
  const findings = await checkApiGatewayStatus(
    { release: 'consul', apiGateways: { className: 'consul' } },
    { listTrimmed },
  )
  return findings.map(({ level, what, text }) => `${level} ${what}: ${text}`)
}

test('missing CRDs are reported in one line, as a warning only if no gateway can work without them', async () => {
  assert.match(
    (await linesFor({})).join('\n'),
    /^warning Gateway API: no CRD is installed for GatewayClass, Gateway, .*$/,
  )
  assert.deepEqual(
    await linesFor({ gatewayclasses: [], gateways: [], httproutes: [], tcproutes: [], backendtlspolicies: [] }),
    ['ok Gateway API: no CRD is installed for ListenerSet, GRPCRoute, TLSRoute, ReferenceGrant'],
  )
})

test("the faults of every kind are reported once, without those of other controllers' objects", async () => {
  const metadata = { name: 'a', namespace: 'shop' }
  const entry = (type: string, is: boolean, controllerName = GATEWAY_CONTROLLER_NAME) => ({
    ...{ controllerName, conditions: [createCondition(type, is, 'Reason', `${type} is ${is}`)] },
  })
  const listeners = [
    { name: 'b', ...entry('Conflicted', true) },
    { name: 'c', ...entry('Conflicted', false) },
  ]
  const lines = await linesFor({
    referencegrants: [],
    gatewayclasses: [{ metadata: { name: 'second' }, spec: { controllerName: GATEWAY_CONTROLLER_NAME } }],
    gateways: [{ metadata, spec: { gatewayClassName: 'second' }, status: { addresses: [{ value: '10.0.0.1' }] } }],
    listenersets: ['a', 'other'].map((name) => ({ metadata, spec: { parentRef: { name } }, status: { listeners } })),
    httproutes: [{ metadata, status: { parents: [entry('PartiallyInvalid', true), entry('PartiallyInvalid', true)] } }],
    grpcroutes: [{ metadata, status: { parents: [entry('Accepted', false, 'example.com/other')] } }],
    tlsroutes: [{ metadata, status: { parents: [entry('Accepted', false)] } }],
    tcproutes: [{ metadata, status: { parents: [entry('ResolvedRefs', false), entry('Accepted', true)] } }],
    backendtlspolicies: [{ metadata, status: { ancestors: [entry('Accepted', false)] } }],
  })
  assert.deepEqual(lines, [
    'ok Gateway shop/a: listening on 10.0.0.1',
    'problem ListenerSet shop/a, listener b: Conflicted is true',
    'problem HTTPRoute shop/a: PartiallyInvalid is true',
    'problem TCPRoute shop/a: ResolvedRefs is false',
    'problem TLSRoute shop/a: Accepted is false',
    'problem BackendTLSPolicy shop/a: Accepted is false',
  ])
})
