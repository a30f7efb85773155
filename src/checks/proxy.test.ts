/**
 * Tests which targets the proxy variables apply to, and when a check falls back to the proxy.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import http from 'node:http'
import { test } from 'node:test'
import { ManualClock } from '#base'
import { proxyFor } from '#net'
import { probeHttp } from './http.ts'
import { listening, mockLookup, runProbe } from './testing/probe-fixture.ts'

test('proxyFor() skips loopback and the names, ports and networks in NO_PROXY', () => {
  const env = { http_proxy: 'proxy.test:3128', no_proxy: 'a.test, .b.test,c.test:81,,10.0.0.0/8,fd00::1' }
  const proxyOf = (host: string) => proxyFor({ host, port: 80 }, 'http', env)?.host
  for (const host of ['localhost', 'A.test', 'x.a.test', 'x.b.test', '10.1.1.1', 'fd00::1'])
    assert.equal(proxyOf(host), undefined, host)
  for (const host of ['xa.test', 'b.test', 'c.test', '192.0.2.1']) assert.equal(proxyOf(host), 'proxy.test:3128', host)
  assert.equal(proxyFor({ host: 'b.test', port: 443 }, 'https', env), undefined)
})

const responding = (code: number) => http.createServer((_, response) => response.writeHead(code).end())

for (const [code, connects, status] of [
  [502, true, 'passing'],
  [200, false, 'passing'],
  [429, false, 'warning'],
] as const) {
  test(`a target that connects ${connects ? 'late' : 'never'} is ${status} if the proxy responds with ${code}`, async (t) => {
    const lookup = Promise.withResolvers<string[]>()
    const proxy = responding(code)
    const env = { HTTP_PROXY: await listening(t, proxy) }
    const HTTP = `http://${(await listening(t, responding(200))).replace('127.0.0.1', 'web.test')}`
    mockLookup(t, () => lookup.promise)
    const clock = new ManualClock()
    const answered = once(proxy, 'connection').then(([socket]) => once(socket, 'close'))
    const result = runProbe(probeHttp, { HTTP }, { env, clock })
    await clock.advance(5_000)
    await answered
    // One more round trip, by which the probe has read the proxy's response.
    await runProbe(probeHttp, { HTTP: `http://${env.HTTP_PROXY}` })
    if (connects) lookup.resolve(['127.0.0.1'])
    else if (status !== 'passing') await clock.advance(5_000)
    assert.equal((await result).status, status)
    assert.match((await result).output, connects ? /^HTTP GET/ : /i\/o timeout; through the proxy/)
  })
}

test('a refusal from this machine is final, and the output keeps any other direct error', async (t) => {
  const env = { HTTP_PROXY: await listening(t, responding(200)) }
  const closed = responding(200)
  const [, port] = (await listening(t, closed)).split(':')
  closed.close()
  mockLookup(t, (name) => (name === 'own.test' ? ['127.0.0.1'] : Promise.reject(new Error('no such host'))))
  const output = async (host: string) => (await runProbe(probeHttp, { HTTP: `http://${host}:${port}` }, { env })).output
  for (const host of ['own.test', '0.0.0.0', '[::]', '[::ffff:127.0.0.1]'])
    assert.match(await output(host), /^Get .*refused$/)
  assert.match(await output('far.test'), /no such host; through the proxy .* 200 OK/)
})
