/**
 * Serving of the web interface: pages, assets, and 404s when it is disabled.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import { Metrics, seededRandom, silentLogger, systemClock } from '#base'
import type { HttpServer } from './http/server.ts'
import { createHttpApi } from './http-api.ts'
import { emptyAgent, httpRequest, type TwoDatacenters, twoDatacenters } from './testing/fixture.ts'

/** Exports of the build script, which is untyped JavaScript. */
interface BuildScript {
  buildUi(): Promise<string[]>
}
const { buildUi }: BuildScript = await import(new URL('../../scripts/build-ui.mjs', import.meta.url).href)

let all: TwoDatacenters
const servers: HttpServer[] = []

before(async () => {
  await buildUi()
  all = await twoDatacenters()
})
after(async () => {
  for (const server of servers) await server.close()
  await all.close()
})

async function portWith(ui: boolean): Promise<number> {
  const base = { clock: systemClock, random: seededRandom(7), log: silentLogger, metrics: new Metrics() }
  const server = createHttpApi({ ...base, endpoints: all.dc2.endpoints, agent: emptyAgent(), ui })
  servers.push(server)
  return (await server.listen({ host: '127.0.0.1', port: 0 })).port
}

test('every path under /ui/ gets the page with the server metadata, gzipped if the client accepts it', async () => {
  const port = await portWith(true)
  const plain = await httpRequest(port, 'GET', '/ui/dc1/services/web%2F1')
  assert.equal(plain.headers['content-type'], 'text/html; charset=utf-8')
  const facts = /name="hanse" content="([^"]*)"/.exec(plain.body.toString())?.[1]?.replaceAll('&quot;', '"') ?? ''
  const { version, entryKinds, ...rest } = JSON.parse(facts)
  assert.match(version, /^\d+\.\d+\.\d+/)
  assert.deepEqual(rest, { datacenter: 'dc2', primaryDatacenter: 'dc1', accessControl: false })
  const example = { Kind: 'service-intentions', Name: 'web', Sources: [{ Name: 'shop', Action: 'allow' }] }
  assert.deepEqual(entryKinds['service-intentions'].example, example)
  assert.equal(entryKinds['service-intentions'].write, 'intention')
  const zipped = await httpRequest(port, 'GET', '/ui/', { headers: { 'Accept-Encoding': 'gzip' } })
  assert.deepEqual(gunzipSync(zipped.body), plain.body)
  assert.equal((await httpRequest(port, 'GET', '/')).headers.location, '/ui/')
  assert.equal((await httpRequest(port, 'GET', '/ui/assets/none.js')).status, 404)
  assert.equal((await httpRequest(port, 'GET', '/other')).status, 404)
  assert.match((await httpRequest(port, 'GET', '/robots.txt')).body.toString(), /^User-agent: \*\nDisallow: \/\n$/)
})

test('all UI paths return 404 when the UI is disabled', async () => {
  const port = await portWith(false)
  for (const path of ['/', '/ui', '/ui/', '/robots.txt'])
    assert.equal((await httpRequest(port, 'GET', path)).status, 404, path)
})
