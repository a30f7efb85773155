/**
 * Tests whom the proxy of `hanse k8s ui` admits, with a real server. test/browser/k8s-ui.test.ts has the browser's side.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import http from 'node:http'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { ManualClock, MINUTE_MS } from '#base'
import { contextCluster } from '../../../test/support/context-cluster.ts'
import { withClusterConnection } from '../cluster/cluster-connection.ts'
import { ClusterTools } from '../cluster/cluster-tools.ts'
import { serveUi } from './ui-proxy.ts'

async function startProxy(context: string) {
  const [stop, clock] = [new AbortController(), new ManualClock()]
  const listening = Promise.withResolvers<string>()
  const tools = new ClusterTools({ context, namespace: 'consul', signal: stop.signal })
  const options = { port: 0, label: context, onListening: listening.resolve, clock }
  const ended = withClusterConnection(tools, {}, (cluster) => serveUi(cluster, options))
  ended.catch(listening.reject)
  const { port, hash } = new URL(await listening.promise)
  const send = async (line: string, headers: http.OutgoingHttpHeaders = {}, body = '') => {
    const [method, path] = line.split(' ')
    const request = http.request({ host: '127.0.0.1', port, method, path, headers, agent: false }).end(body)
    const [response] = (await once(request, 'response')) as [http.IncomingMessage]
    return { status: response.statusCode, headers: response.headers, body: await text(response) }
  }
  const redeem = (headers = {}) => send('POST /sign-in', { 'X-Hanse-Code': hash.slice(1), ...headers })
  return { send, redeem, ended, clock, port, stop: () => stop.abort() }
}

test('the proxy of hanse k8s ui', async (t) => {
  const { root, logins } = await contextCluster(t)

  await t.test('admits only the session, hides and renews its token, and logs out', async (each) => {
    const { send, redeem, ended, clock, port, stop } = await startProxy('operator')
    each.after(stop)
    const foreign = [{ Host: `rebound.example:${port}` }, { Origin: 'http://127.0.0.1:1' }, { Origin: 'null' }]
    for (const headers of [...foreign, { 'X-Hanse-Code': 'guess' }]) assert.equal((await redeem(headers)).status, 403)
    const signedIn = await redeem()
    assert.equal(signedIn.headers['set-cookie'], undefined)
    const { secret } = JSON.parse(signedIn.body)
    const session = { 'X-Consul-Token': secret }
    await clock.advance(10 * MINUTE_MS)

    for (const headers of [{}, { 'X-Consul-Token': 'guess' }, ...foreign.map((one) => ({ ...session, ...one }))])
      assert.equal((await send('GET /v1/status/leader', headers)).status, 403)
    assert.equal((await send(`GET /v1/status/leader?token=${secret}`)).status, 403)
    for (const path of ['/ui/../v1/status/leader', '/ui/assets/..%2f..%2fv1/status/leader'])
      assert.match((await send(`GET ${path}`)).body, /^<!doctype html>/)

    const entry = JSON.stringify({
      Kind: 'service-intentions',
      Name: 'api',
      Sources: [{ Name: 'web', Action: 'deny' }],
    })
    assert.equal((await send('PUT /v1/config', session, entry)).status, 200)
    assert.equal((await send('PUT /v1/acl/token', session, '{}')).status, 403)
    const self = async () => JSON.parse((await send('GET /v1/acl/token/self', session)).body)
    const first = await self()
    assert.deepEqual([first.AccessorID, first.SecretID], [(await logins())[0]?.AccessorID, '<hidden>'])
    await root.expect('DELETE', `/v1/acl/token/${first.AccessorID}`)
    const second = await self()
    assert.deepEqual([second.AccessorID, second.SecretID], [(await logins())[0]?.AccessorID, '<hidden>'])

    stop()
    await ended
    assert.deepEqual(await logins(), [])
  })

  await t.test('ends when the link is used twice', async (each) => {
    const { redeem, ended, stop } = await startProxy('viewer')
    each.after(stop)
    assert.equal((await redeem()).status, 200)
    assert.match((await redeem()).body, /already used/)
    await assert.rejects(ended, /a second browser used the link/)
  })

  await t.test('ends when nobody uses the link', async (each) => {
    const { clock, ended, stop } = await startProxy('viewer')
    each.after(stop)
    await clock.advance(5 * MINUTE_MS)
    await assert.rejects(ended, /nobody opened the link/)
  })
})
