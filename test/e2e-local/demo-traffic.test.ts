/**
 * The demo prints what the manual shows, and has traffic: built-in sidecars in two datacenters report it, and only for their own services.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { after, before, test } from 'node:test'
import { shellQuote } from '#base'
import { HttpClient, TRAFFIC_SUMMARY_RESOURCE } from '#client'
import { eventually } from '../support/eventually.ts'
import { Page, type Shell } from '../support/pages.ts'
import { type Program, Programs } from '../support/programs.ts'

const ROOT = join(import.meta.dirname, '../..')
const START: string = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')).scripts.start

const programs = new Programs()
let up: Program
/** The page's second terminal. */
let terminal: Shell
let operator: HttpClient
/** Has the token of hello-dc1 and its sidecar. */
let hello: HttpClient

before(async () => {
  up = programs.start('npm start', ['sh', '-c', `cd ${shellQuote(ROOT)} && ${START}`], { group: true })
  await up.says('Ctrl-C stops everything', { timeoutMs: 90_000 })
  const [, address = ''] = /CONSUL_HTTP_ADDR=(\S+)/.exec(up.output) ?? []
  const [, tokenFile = ''] = /CONSUL_HTTP_TOKEN_FILE=(\S+)/.exec(up.output) ?? []
  const clientWith = (file: string) => new HttpClient({ address, token: readFileSync(file, 'utf8').trim() })
  const env = { CONSUL_HTTP_ADDR: address, CONSUL_HTTP_TOKEN_FILE: tokenFile }
  terminal = {
    async try(command) {
      const { code, output } = await programs.hanse(command.split(' ').slice(1), env)
      return { status: code, output }
    },
  }
  operator = clientWith(tokenFile)
  hello = clientWith(join(dirname(tokenFile), 'demo-service.token'))
})

after(async () => {
  operator?.close()
  hello?.close()
  await programs.stop()
})

const report = (proxy: string, body: object | string) =>
  hello.request('PUT', `/v1/internal/proxy-traffic/${proxy}`, { body }).then(({ status }) => status)

test('the demo has HTTP, TCP and denied calls between datacenters', async () => {
  await eventually(
    'the primary shows the traffic',
    async () => {
      const { Edges } = await operator.get(TRAFFIC_SUMMARY_RESOURCE)
      const figures = (from: string, to: string) =>
        Edges?.find(({ Source, Destination }) => Source === from && Destination === to)?.Figures ??
        assert.fail(`no edge from ${from} to ${to}`)
      assert.ok((figures('shop-orders', 'shop-payments').P50Ms ?? 0) >= 55)
      assert.ok(figures('shop-web', 'shop-stock').Requests > 0)
      assert.ok(figures('shop-web', 'shop-payments').Denied > 0)
      assert.ok(figures('hello-dc2', 'hello-dc1').BytesReceived > 0)
    },
    { timeoutMs: 40_000 },
  )
})

test("a sidecar's token cannot report for another service, and bad reports are rejected", async () => {
  const own = 'hello-dc1-sidecar-proxy'
  const sample = { Peer: 'reported', Requests: 1 }
  assert.equal(await report('shop-web-sidecar-proxy', { Samples: [sample] }), 403)
  assert.equal(await report('hello-dc1', { Samples: [sample] }), 404)
  assert.equal(await report(own, { Samples: [{ ...sample, Source: 'shop-web' }] }), 400)
  assert.equal(await report(own, { Samples: Array(2001).fill(sample) }), 400)
  assert.equal(await report(own, { Samples: [{ Peer: 'x'.repeat(1 << 20) }] }), 413)
  const { Edges } = await operator.get(TRAFFIC_SUMMARY_RESOURCE)
  assert.equal(
    Edges?.some(({ Destination }) => Destination === 'reported'),
    false,
  )
  assert.equal(await report(own, {}), 200)
  assert.equal(await report(own, { Samples: [sample] }), 200)
  await eventually('the own report counts', async () => {
    const edge = (await operator.get(TRAFFIC_SUMMARY_RESOURCE)).Edges?.find(
      ({ Destination }) => Destination === 'reported',
    )
    assert.equal(edge?.Source, 'hello-dc1')
  })
})

test("the manual's page shows the demo's output and traffic, and allows the denied call", async () => {
  const page = new Page('docs/get-started/demo.md')
  const demo = page.example('demo')
  // `npm start` runs this command.
  assert.equal(demo.command, 'hanse demo')
  demo.assertPrinted(up.output)
  await page.until('traffic', terminal, { isUnordered: true })
  await page.run('allow', terminal)
  await eventually(
    'the allowed calls succeed',
    async () => {
      const { Edges } = await operator.get(TRAFFIC_SUMMARY_RESOURCE)
      const edge = Edges?.find(({ Source, Destination }) => Source === 'shop-web' && Destination === 'shop-payments')
      assert.ok((edge?.Figures.P50Ms ?? 0) >= 55)
    },
    { timeoutMs: 40_000 },
  )
})

test('the demo ends with the federation', async () => {
  up.interruptGroup()
  assert.deepEqual(await up.ended, { code: 0, signal: null })
  assert.doesNotMatch(up.output, /warning/i)
})
