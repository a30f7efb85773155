/**
 * Checks what the route table's copy of the intentions adds to the listener's.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { resolveEnvoyFeatures } from '#mesh'
import { EnvoyMessageCodec } from '../messages.ts'
import { renderResources } from '../pipeline.ts'
import { proxyConfigOf, readScenario } from '../testing/scenario-fixture.ts'

const ALLOW_REST = { Action: 'allow', HTTP: { PathPrefix: '/' } }

test('only the route table denies a method in every spelling, so that a server upgrade changes no listener', async () => {
  const recorded = readScenario('inbound-l7-permissions')
  const Sources = [{ Name: 'web', Permissions: [{ Action: 'deny', HTTP: { Methods: ['PUT'] } }, ALLOW_REST] }]
  const body = { Kind: 'service-intentions', Name: 'front', Sources }
  const config = await proxyConfigOf({ ...recorded, inputs: [...recorded.inputs, { api: 'PUT /v1/config', body }] })
  const { listeners, routes } = renderResources(config, {
    envoy: resolveEnvoyFeatures({ version: '1.36.4', stableListeners: true }),
    messages: await EnvoyMessageCodec.load(),
    onProblem: ({ reason }) => assert.fail(reason),
  })
  const patternsIn = (resources: unknown) => [...new Set(JSON.stringify(resources).match(/[^"]*PUT[^"]*/g))]
  assert.deepEqual([patternsIn(listeners), patternsIn(routes)], [['PUT'], ['(?i)PUT']])
})
