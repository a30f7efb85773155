/**
 * The pages of a federation or a mesh too large to start in a test, simulated by multiplying a real server's responses.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import type { Page } from 'playwright-core'
import type { FederationStatus } from '#client'
import { TrafficStats } from '#codec'
import { TestBed } from '../support/federation.ts'
import { assertUsable, button, shows, TestBrowser } from './browser.ts'

/** In the order in which the page lists them. */
const NAMES = [
  'dc1',
  'amsterdam',
  'dublin',
  'frankfurt',
  'london',
  'madrid',
  'milan',
  'paris',
  'stockholm',
  'vienna',
  'warsaw',
  'zurich-standby-of-vienna',
]

const bed = new TestBed()
let browser: TestBrowser

before(async () => {
  const dc1 = await bed.make({ name: 'dc1' })
  dc1.startServer()
  dc1.startGateway(await bed.address())
  await dc1.ready()
  browser = await TestBrowser.start(`${dc1.host}:${dc1.ports.http}`)
})
after(async () => {
  await browser?.close()
  await bed.stop()
})

/** Whether one datacenter cannot reach another. */
type IsBroken = (from: string, to: string) => boolean

/** Intercepts the page's API requests to simulate twelve datacenters. */
async function multiply(page: Page, isBroken: IsBroken): Promise<void> {
  await page.route('**/v1/catalog/datacenters', (route) => route.fulfill({ json: NAMES }))
  await page.route('**/v1/internal/federation-status*', async (route) => {
    const url = new URL(route.request().url())
    const from = url.searchParams.get('dc') ?? 'dc1'
    url.search = ''
    const response = await route.fetch({ url: url.href })
    const status = (await response.json()) as FederationStatus
    const [own = assert.fail('no datacenter')] = status.Datacenters
    const Datacenters = NAMES.map((Name) => {
      const isLost = isBroken(from, Name)
      const RPC = { ...own.RPC, OK: !isLost, LastError: isLost ? 'connection refused' : '' }
      return { ...own, Name, State: isLost ? 'unreachable' : 'ok', Local: Name === from, RPC, Problems: [] }
    })
    const [certificate = assert.fail('no certificate')] = status.Certificates
    const leafs = Array.from({ length: 500 }, (_, index) => {
      const left = {
        RemainingSeconds: 60 * (index + 1),
        NotAfter: new Date(Date.now() + 60_000 * (index + 1)).toISOString(),
      }
      return { ...certificate, ...left, Kind: 'leaf', Name: `spiffe://x/svc/service-${index}`, KeyID: `${index}` }
    })
    const Certificates = [...leafs, ...status.Certificates]
    const json = { ...status, Datacenter: from, Datacenters, Certificates, Problems: [] }
    await route.fulfill({ response, json })
  })
}

test('twelve datacenters with 500 leaf certificates each render as a map, a list with a keyboard filter, and a calendar', async () => {
  for (const [how, options] of Object.entries({ light: {}, dark: { isDark: true }, small: { isSmall: true } })) {
    const page = await browser.open('/ui/nothing', options)
    await multiply(page, (from, to) => from === 'london' && to === 'dublin')
    await page.goto('/ui/')
    const list = page.getByRole('list', { name: 'Links' })
    await list.getByRole('button').nth(65).waitFor()
    const broken = list
      .getByRole('listitem')
      .first()
      .getByRole('button', { name: /^Critical/ })
    assert.match(await broken.innerText(), /dublin\W+london/)
    await page.getByRole('heading', { name: 'london cannot reach dublin' }).waitFor()
    await page
      .getByRole('table', { name: /Between/ })
      .getByText('connection refused')
      .waitFor()
    if (how === 'light') {
      const place = page.locator('svg.map .place').nth(2)
      await place.click()
      assert.equal(await page.getByLabel('Links of').inputValue(), NAMES[2])
      await place.click()
      assert.equal(await page.getByLabel('Links of').inputValue(), '')
    }

    await page.getByLabel('Links of').focus()
    await page.keyboard.type('milan')
    await list.getByRole('button').nth(11).waitFor({ state: 'detached' })
    await page.keyboard.press('Tab')
    await page.keyboard.press('Tab')
    await page.keyboard.press('Enter')
    await page.getByRole('table', { name: 'Between amsterdam and milan' }).waitFor()
    assert.match(page.url(), /\?of=milan&link=/)
    assert.equal(await page.locator('svg.map').isVisible(), how !== 'small')

    const certificates = page.getByRole('region', { name: 'Certificates' })
    await certificates.getByText('6000').click()
    await certificates.getByText('service-0', { exact: true }).first().waitFor()
    await certificates.getByText('and 5900 that expire later').waitFor()
    await assertUsable(page, `twelve datacenters, ${how}`)
    // Intercepted requests that are still in flight fail when the page closes.
    await page.unrouteAll({ behavior: 'ignoreErrors' })
    await page.close()
  }
  await shows(await browser.open('/ui/'), 'the only datacenter')
  assert.deepEqual(browser.errors, [])
})

const VERDICTS: Readonly<Record<string, IsBroken>> = {
  'No datacenter can reach paris': (from, to) => from !== to && to === 'paris',
  '2 datacenters cannot reach paris': (from, to) => to === 'paris' && ['milan', 'london'].includes(from),
  'milan and paris cannot reach each other': (from, to) => [from, to].sort().join() === 'milan,paris',
  'milan is cut off from all other datacenters': (from, to) => from !== to && [from, to].includes('milan'),
  'milan is cut off from 2 datacenters': (from, to) => from === 'milan' && ['paris', 'london'].includes(to),
  '2 links between datacenters are broken': (from, to) => ['milan,paris', 'dc1,dublin'].includes([from, to].join()),
}

test('the headline of the overview page names the broken links', async () => {
  const page = await browser.open('/ui/nothing')
  let isBroken: IsBroken = () => false
  await multiply(page, (from, to) => isBroken(from, to))
  await page.goto('/ui/')
  await shows(page, 'The federation is healthy: all 12 datacenters are connected')
  for (const [words, next] of Object.entries(VERDICTS)) {
    isBroken = next
    await page.getByRole('heading', { name: words, exact: true }).waitFor()
  }
  await page.unrouteAll({ behavior: 'ignoreErrors' })
})

const numbered = (count: number) => Array.from({ length: count }, (_, index) => `caller-${index}`)

test("a popular service's topology compares no caller with every other", async () => {
  const callers = numbered(2_000)
  const page = await browser.open('/ui/nothing')
  await page.addInitScript(`{
    const { toLowerCase } = String.prototype
    globalThis.folded = 0
    String.prototype.toLowerCase = function () { folded++; return toLowerCase.call(this) }
  }`)
  const Figures = TrafficStats.toJson(TrafficStats.of({ Requests: 60, DurationMs: 60_000 }))
  const places = { SourceDatacenter: 'dc1', DestinationDatacenter: 'dc1' }
  const Edges = callers.map((Source) => ({ ...places, Source, Destination: 'auth', Figures }))
  const auth = callers.map((SourceName) => ({ SourceName, DestinationName: 'auth', Action: 'deny', Precedence: 9 }))
  await page.route('**/v1/internal/traffic?*', (route) => route.fulfill({ json: { Datacenters: [], Edges } }))
  await page.route('**/v1/connect/intentions/match?*', (route) => route.fulfill({ json: { auth } }))
  // Each response would render the page again.
  await page.route('**/v1/connect/intentions/check?*', () => {})
  await page.goto('/ui/dc1/services/auth/topology')
  await page.getByRole('button', { name: /caller-0\b.*: denied/ }).waitFor()
  await button(page, 'Show 1988 more').waitFor()
  const folded = Number(await page.evaluate('folded'))
  assert.ok(folded > callers.length && folded < callers.length ** 2 / 2, `${folded} names were compared`)
  await page.unrouteAll({ behavior: 'ignoreErrors' })
  await page.close()
})

test('the intentions page shows the first of many blocks, and few rows of a list that they push off the screen', async () => {
  const page = await browser.open('/ui/nothing')
  const json = numbered(256).map((SourceName) => ({ SourceName, DestinationName: '*' }))
  await page.route('**/v1/connect/intentions/blocks?*', (route) => route.fulfill({ json }))
  const intentions = numbered(2_000).map((SourceName) => ({ SourceName, DestinationName: 'auth', Action: 'allow' }))
  await page.route('**/v1/connect/intentions?*', (route) => route.fulfill({ json: intentions }))
  await page.goto('/ui/dc1/intentions')
  await shows(page, '2000 intentions')
  const blocks = page.getByRole('region', { name: 'Blocks' }).getByText('Blocked:')
  await button(page, 'Show 246 more').waitFor()
  assert.equal(await blocks.count(), 10)
  await button(page, 'Show 246 more').click()
  await blocks.nth(255).waitFor()
  await page.evaluate("scrollTo(0, 0); dispatchEvent(new Event('scroll')); new Promise(requestAnimationFrame)")
  const rows = await page.locator('main .rows li').count()
  assert.ok(rows > 0 && rows < 100, `${rows} rows`)
  assert.deepEqual(browser.errors, [])
  await page.unrouteAll({ behavior: 'ignoreErrors' })
  await page.close()
})
