/**
 * A datacenter with 5,000 services and 50,000 instances: long lists scroll as smoothly as short lists, with no extra
 * requests.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { TestBed } from '../support/federation.ts'
import { shows, TestBrowser } from './browser.ts'
import { longestTaskMs, scrollAll } from './tasks.ts'

const SERVICES = 5_000
const INSTANCES = 50_000
/** Instance count of the largest service. The other services share the rest. */
const OF_ONE = 5_009
const NODES = 500
/** Maximum number of operations in a transaction. */
const AT_ONCE = 128
/** Number of concurrent transactions. The store writes them in one batch. */
const TOGETHER = 8
/** Users notice a longer main-thread task. */
const MAX_TASK_MS = 50

const bed = new TestBed()
let browser: TestBrowser

before(async () => {
  const dc1 = await bed.make({ name: 'dc1' })
  dc1.startServer()
  await dc1.ready()
  const put = (path: string, body: unknown) => dc1.client.expect('PUT', path, { body })
  const node = (index: number) => `node-${index % NODES}`
  for (let index = 0; index < NODES; index++) {
    await put('/v1/catalog/register', { Node: node(index), Address: `10.0.${index >> 8}.${index & 255}` })
  }
  const instances = Array.from({ length: INSTANCES }, (_, index) => {
    const of = index < OF_ONE ? 0 : 1 + ((index - OF_ONE) % (SERVICES - 1))
    const Service = `service-${String(of).padStart(4, '0')}`
    return { Service: { Verb: 'set', Node: node(index), Service: { ID: `${Service}-${index}`, Service, Port: 80 } } }
  })
  const transactions = Array.from({ length: Math.ceil(INSTANCES / AT_ONCE) }, (_, index) =>
    instances.slice(index * AT_ONCE, (index + 1) * AT_ONCE),
  )
  const write = async () => {
    for (let body = transactions.pop(); body !== undefined; body = transactions.pop()) await put('/v1/txn', body)
  }
  await Promise.all(Array.from({ length: TOGETHER }, write))
  browser = await TestBrowser.start(`${dc1.host}:${dc1.ports.http}`)
})
after(async () => {
  await browser?.close()
  await bed.stop()
})

const EVERY_PAGE = ['/v1/catalog/datacenters', '/v1/internal/federation-status']
const LISTS = [
  {
    path: '/ui/dc1/services?sort=name',
    says: /^500\d services$/,
    last: 'service-4999',
    asks: ['/v1/internal/summary/services'],
  },
  {
    path: '/ui/dc1/services/service-0000',
    says: `${OF_ONE} instances`,
    last: 'service-0000-999',
    asks: ['/v1/internal/summary/instances/service-0000', '/v1/internal/summary/services'],
  },
]

for (const { path, says, last, asks } of LISTS) {
  test(`${path} scrolls without long tasks, and requests only the data that it shows`, async (t) => {
    const page = await browser.open('/ui/dc1/settings')
    const asked = new Set<string>()
    page.on('request', (request) => asked.add(new URL(request.url()).pathname))
    await page.goto(path)
    await shows(page, says)
    const ms = await longestTaskMs(page, () => scrollAll(page))
    t.diagnostic(`longest task while scrolling: ${ms.toFixed(1)} ms`)
    await shows(page, last)
    assert.ok(ms <= MAX_TASK_MS, `a task of ${ms} ms`)
    assert.ok((await page.locator('main .rows li').count()) < 100)
    assert.deepEqual([...asked].filter((name) => name.startsWith('/v1/')).sort(), [...EVERY_PAGE, ...asks].sort())
    assert.deepEqual(browser.errors, [])
  })
}
