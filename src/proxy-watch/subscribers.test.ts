/**
 * Tests when a proxy counts as subscribed to its config on this server.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '#base'
import { MeshGatewayProxyConfig } from '#mesh'
import { ConfigProgress } from './config-progress.ts'
import { ProxySubscribers, SUBSCRIBER_TIMEOUT_MS } from './subscribers.ts'

const rulesetOf = (Service: string) =>
  MeshGatewayProxyConfig.fromJson({ Kind: 'mesh-gateway', Service }, '', { unknownKeys: 'skip' })

test('ProxySubscribers keeps a proxy between blocking queries, and drops it after a timeout or when it stops', () => {
  const clock = new ManualClock()
  const following = new ProxySubscribers(clock)
  const progress = new ConfigProgress({ clock, state: { index: 1 } })
  const ids = () =>
    following.list().map(({ id, proxyConfig }) => `${id} ${proxyConfig.Kind === 'mesh-gateway' && proxyConfig.Service}`)
  const first = following.track('gw', 'n1', { proxyConfig: rulesetOf('old') }, progress)
  const second = following.track('gw', 'n1', { proxyConfig: rulesetOf('new') }, progress)
  assert.deepEqual(ids(), ['gw new'])
  first()
  clock.advance(2 * SUBSCRIBER_TIMEOUT_MS)
  assert.deepEqual(ids(), ['gw new'])
  second()
  clock.advance(SUBSCRIBER_TIMEOUT_MS - 1)
  const third = following.track('gw', 'n1', { proxyConfig: rulesetOf('new') }, progress)
  clock.advance(SUBSCRIBER_TIMEOUT_MS)
  assert.deepEqual(ids(), ['gw new'])
  third()
  clock.advance(SUBSCRIBER_TIMEOUT_MS)
  assert.deepEqual(ids(), [])

  const late = following.track('gw', 'n1', { proxyConfig: rulesetOf('new') }, progress)
  following.remove('gw', 'n1')
  late()
  assert.deepEqual(ids(), [])
})
