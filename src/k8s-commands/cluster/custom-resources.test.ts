/**
 * Tests that the commands read the custom resources of a release, and what a missing CRD means.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CUSTOM_RESOURCE_KINDS, kubernetesError } from '#kubernetes'
import { checkApiGatewayStatus } from '../status/api-gateway-status.ts'
import { ClusterTools } from './cluster-tools.ts'
import { listCustomResources } from './custom-resources.ts'

const NOT_FOUND = 'Error from server (NotFound): the server could not find the requested resource'
const WITHOUT_CRDS = { gatewaypolicies: NOT_FOUND, routeauthfilters: NOT_FOUND }

/** A cluster in which each list is empty, unless `lists` has its objects or kubectl's error. */
function clusterWith(lists: Readonly<Record<string, string | readonly object[]>>): ClusterTools {
  const tools = new ClusterTools({ context: 'dc1', namespace: 'consul', signal: new AbortController().signal })
  tools.kubectl = async (args) => {
    const [, items = []] = Object.entries(lists).find(([plural]) => args.join().includes(`/${plural}?`)) ?? []
    if (typeof items !== 'string') return JSON.stringify({ items })
    throw kubernetesError('TOOL_FAILED', { program: 'kubectl', command: 'get', reason: items })
  }
  return tools
}

const named = (name: string) => ({ metadata: { name, namespace: 'shop' } })

test('a list of custom resources fails if a kind cannot be read', async () => {
  const list = (lists: object) =>
    listCustomResources(clusterWith({ meshes: [named('mesh')], ...lists }), CUSTOM_RESOURCE_KINDS)
  assert.deepEqual(await list({ jwtproviders: [named('login')] }), [named('mesh'), named('login')])
  await assert.rejects(list({ jwtproviders: NOT_FOUND }), /NotFound/)
  await assert.rejects(list({ jwtproviders: 'Error from server (Forbidden)' }), /Forbidden/)
})

test('the status reports GatewayPolicies and RouteAuthFilters that fail, and does not require their CRDs', async () => {
  const check = async (lists: Parameters<typeof clusterWith>[0]) =>
    (await checkApiGatewayStatus({ release: 'consul', apiGateways: { className: 'consul' } }, clusterWith(lists))).map(
      ({ level, what, text }) => `${level}: ${what}: ${text}`,
    )
  const accepted = (status: string, message: string) => ({
    ...named('login'),
    status: { conditions: [{ type: 'Accepted', status, message }] },
  })
  const gatewaypolicies = [accepted('True', ''), accepted('False', 'no Gateway')]
  assert.deepEqual(await check({ gatewaypolicies, routeauthfilters: [accepted('False', 'invalid')] }), [
    'problem: GatewayPolicy shop/login: no Gateway',
    'problem: RouteAuthFilter shop/login: invalid',
  ])
  assert.deepEqual(await check(WITHOUT_CRDS), [])
})
