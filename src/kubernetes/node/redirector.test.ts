/**
 * Tests the redirector with invalid and excessive requests, which any client that reaches the node can send.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { type TestContext, test } from 'node:test'
import { silentLogger } from '#base'
import { eventually } from '../../../test/support/eventually.ts'
import { INJECTED_METADATA_KEYS } from '../injection/annotations.ts'
import { CALLER_IP_FLAG, INIT_CONTAINER_NAME } from '../injection/injected-pod.ts'
import { type RedirectorDependencies, redirectPodTraffic, runRedirector } from './redirector.ts'

/** Starts a redirector and returns a function that sends it a request. */
async function redirector(context: TestContext, get: RedirectorDependencies['api']['get'] = async () => undefined) {
  const free = createServer().listen(0, '127.0.0.1')
  await once(free, 'listening')
  const { port } = free.address() as AddressInfo
  free.close()
  const ended = new AbortController()
  const nothing = { node: 'n1', networkOf: () => undefined, redirect: async () => ({}), log: silentLogger }
  const running = runRedirector({ host: '127.0.0.1', port }, { api: { get }, ...nothing }, ended.signal)
  context.after(async () => {
    ended.abort()
    await running
  })
  const ask = async (method: string, path: string) => {
    const asked = request({ method, port, path, host: '127.0.0.1', agent: false })
    const [answer] = await once(asked.end(), 'response')
    return answer.resume().statusCode
  }
  await eventually('it listens', async () => assert.equal(await ask('GET', '/healthz'), 200))
  return ask
}

test('a request with an invalid URL gets a response', { timeout: 10_000 }, async (context) => {
  const ask = await redirector(context)
  assert.equal(await ask('GET', '//'), 404)
})

test('a pod that floods the redirector does not block other pods from starting', {
  timeout: 10_000,
}, async (context) => {
  const slow = Promise.withResolvers<undefined>()
  const ask = await redirector(context, (_, name) => (name === 'slow' ? slow.promise : Promise.resolve(undefined)))
  const many = Array.from({ length: 100 }, () => ask('POST', '/redirect?pod=default/slow'))
  await Promise.any(many)
  assert.equal(await ask('POST', '/redirect?pod=default/web'), 404)
  slow.resolve(undefined)
  assert.deepEqual(
    (await Promise.all(many)).filter((status) => status !== 503),
    [404],
  )
})

test("the rules for callers' addresses get the IPs of the pod's status, once that is current", async () => {
  const command = ['-proxy-uid=5995', CALLER_IP_FLAG, '-refuse-unavailable=true', '-preserve-caller-ip=10.0.0.9']
  const pod = {
    metadata: { name: 'web', uid: 'u', annotations: { [INJECTED_METADATA_KEYS.transparentProxyStatus]: 'enabled' } },
    spec: { nodeName: 'n1', initContainers: [{ name: INIT_CONTAINER_NAME, command }] },
    status: { podIPs: [{ ip: '10.0.0.1' }, { ip: 'fd00::1' }] },
  }
  const installed: string[] = []
  const dependencies: RedirectorDependencies = {
    api: { get: async () => pod as never },
    node: 'n1',
    networkOf: () => ({ path: '/net', close: () => undefined }),
    async redirect(_, flags) {
      installed.push(...flags.slice(1))
      return { 'preserve-caller-ip': '' }
    },
    log: silentLogger,
  }
  await assert.rejects(redirectPodTraffic('default/web', dependencies, '10.0.0.2,fd00::2'), { code: 'POD_NOT_HERE' })
  const results = await redirectPodTraffic('default/web', dependencies, '10.0.0.1,fd00::1')
  assert.deepEqual(results, { 'preserve-caller-ip': '' })
  assert.deepEqual(installed, ['-proxy-uid=5995', '-preserve-caller-ip=10.0.0.1,fd00::1', '-refuse-unavailable=true'])
})
