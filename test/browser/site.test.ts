/**
 * The manual's site works from the file system, without a network, in wide and narrow windows.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { existsSync, globSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { after, test } from 'node:test'
import { chromium, type Page } from 'playwright-core'
import { root } from '../project/checkout.ts'
import { assertUsable, CHROMIUM, picture } from './browser.ts'

const site = mkdtempSync(join(tmpdir(), 'hanse-site-'))
execFileSync(process.execPath, [join(root, 'site/build.mjs'), '--out', site])
const browser = await chromium.launch(CHROMIUM)
const problems: string[] = []
after(async () => {
  await browser.close()
  rmSync(site, { recursive: true, force: true })
  assert.deepEqual(problems, [])
})

async function open(path: string, width: number, colorScheme: 'light' | 'dark' = 'light'): Promise<Page> {
  const page = await browser.newPage({ viewport: { width, height: 900 }, colorScheme, offline: true })
  page.on('pageerror', (error) => problems.push(`${path}: ${error.message}`))
  page.on('requestfailed', (request) => {
    // axe-core tries to read the style sheet in this way.
    if (request.resourceType() !== 'xhr') problems.push(`${path}: cannot load ${request.url()}`)
  })
  await page.goto(`file://${site}/${path}`)
  return page
}

test('every link and picture of the site exists, with its anchor', () => {
  const pages = new Map(globSync(`${site}/**/*.html`).map((path) => [path, readFileSync(path, 'utf8')]))
  assert.ok(pages.size > 100)
  const broken = [...pages].flatMap(([path, html]) =>
    [...html.matchAll(/<(?:a|img|link|script) [^>]*?(?:href|src)="(?![a-z]+:)([^"#]*)#?([^"]*)"/g)]
      .filter(([, file = '', anchor]) => {
        const target = file === '' ? path : join(dirname(path), file)
        return anchor ? !pages.get(target)?.includes(` id="${decodeURI(anchor)}"`) : !existsSync(target)
      })
      .map(([link]) => `${path}: ${link}`),
  )
  assert.deepEqual(broken, [])
})

test("a table's line breaks are not shown as text", () => {
  const html = readFileSync(join(site, 'docs/reference/requirements.html'), 'utf8')
  assert.match(html, /<td>.*<br>/)
  assert.doesNotMatch(html, /&lt;br&gt;/)
})

test('a search finds tasks and Helm values, and no page for contributors', async () => {
  const page = await open('index.html', 1400)
  const search = async (query: string, wanted: string) => {
    await page.getByRole('searchbox').fill(query)
    await page.locator(`#hits a[href*="${wanted}"]`).first().waitFor()
    assert.equal(
      await page.locator('#hits a:is([href*="decisions/"], [href*="internals/"], [href*="protocol/"])').count(),
      0,
    )
  }
  await search('meshGateway.wanAddress.source', 'charts/hanse/')
  await search('gossip', 'docs/reference/')
  await search('failover', 'guides/failover.html')
  await picture(page, 'site-search')
  await assertUsable(page, 'the results')
  await page.keyboard.press('Enter')
  await page.waitForURL(/guides\/failover\.html$/)
  assert.equal(await page.locator('#pages [aria-current]').getAttribute('href'), '../../docs/guides/failover.html')
  await page.close()
})

test('pages are accessible and fit wide and narrow windows, where a menu leads to the others', async () => {
  for (const [width, colorScheme] of [
    [1400, 'light'],
    [390, 'dark'],
  ] as const) {
    for (const path of ['index', 'docs/guides/failover', 'docs/reference/requirements']) {
      const page = await open(`${path}.html`, width, colorScheme)
      await picture(page, `site-${path.replaceAll('/', '-')}-${width}`)
      await assertUsable(page, `${path} at ${width} pixels`)
      await page.close()
    }
  }
  const page = await open('index.html', 390)
  await page.getByRole('button', { name: 'Menu' }).click()
  await page.locator('#pages a[href$="one-cluster.html"]').click()
  await page.getByRole('heading', { level: 1, name: /one cluster/i }).waitFor()
  await page.close()
})
