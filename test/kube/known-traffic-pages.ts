/**
 * Checks in Chromium that the web UI shows the load of known-traffic.ts. Set `HANSE_PICTURES` to keep screenshots.
 */
import assert from 'node:assert/strict'
import type { Locator, Page } from 'playwright-core'
import { assertUsable, follow, picture, TestBrowser } from '../browser/browser.ts'
import { eventually } from '../support/eventually.ts'
import { Installation } from './installation.ts'
import { DENIED_CALLS, type KnownTraffic } from './known-traffic.ts'

const reads = (locator: Locator, expected: readonly RegExp[]) =>
  eventually(
    `the page shows ${expected.join(', ')}`,
    async () => {
      // Only `innerText` separates cells, and SVG elements lack it.
      const [inner, contents] = await Promise.all([locator.allInnerTexts(), locator.allTextContents()])
      const texts = contents.map((text, index) => (inner[index] ?? text).replace(/\s+/g, ' ').trim())
      for (const pattern of expected)
        assert.ok(
          texts.some((text) => pattern.test(text)),
          `${pattern}: ${texts.join('\n')}`,
        )
    },
    { timeoutMs: 30_000, pollMs: 200 },
  )

async function inspect(page: Page, name: string): Promise<void> {
  for (const colorScheme of ['light', 'dark'] as const) {
    await page.emulateMedia({ colorScheme, reducedMotion: 'reduce' })
    await picture(page, `kube-${name}-${colorScheme}`)
    await assertUsable(page, `${name}, ${colorScheme}`)
  }
}

async function checkPages(page: Page, traffic: KnownTraffic): Promise<void> {
  const [web, orders, stock, vault] = ['web', 'orders', 'stock', 'vault'].map((each) => traffic.shown(`market/${each}`))
  const [payments, ledger] = ['payments', 'ledger'].map((each) => traffic.shown(`bank/${each}`))
  const patterns = (...sources: readonly string[]) => sources.map((each) => new RegExp(each))
  const median = (edge: string) => {
    const ms = traffic.medians.get(edge) ?? Number.NaN
    return ms < 999.5 ? `${Math.round(ms)} ms` : `${(ms / 1_000).toFixed(1)} s`
  }

  // The map and the topology have the figures of the last minute, which may hold only a part of the load.
  await reads(page.locator('.map .calls'), [/^[\d.]+ req\/s, [\d.]+% errors$/])
  await reads(page.getByRole('row', { name: /^Gateway traffic/ }).getByRole('cell'), [/ sent, .* [1-9]\d* open conn/])
  await inspect(page, 'map')

  await follow(page, `/ui/dc1/services/${traffic.named('market/web')}/topology`)
  await reads(
    page.getByRole('region', { name: 'Calls', exact: true }).getByRole('listitem'),
    patterns(
      `${orders} .*allowed$`,
      `${payments} dc2 .*allowed$`,
      `${stock} .*allowed$`,
      `${ledger} dc2 .*allowed$`,
      `${vault} .*denied$`,
    ),
  )
  await inspect(page, 'topology')

  await follow(page, '/ui/dc1/traffic?window=15m')
  await reads(
    page.locator('.traffic-table tbody tr'),
    patterns(
      `^${web} dc1 ${orders} dc1 [\\d.]+ req/s 5% ${median('market/web market/orders')} `,
      `^${web} dc1 ${payments} dc2 [\\d.]+ req/s 20% ${median('market/web bank/payments')} `,
      `^${payments} dc2 ${orders} dc1 [\\d.]+ req/s 10% ${median('bank/payments market/orders')} `,
      `^${web} dc1 ${stock} dc1 30 conn`,
      `^${web} dc1 ${ledger} dc2 30 conn`,
      `^${web} dc1 ${vault} dc1 .* ${DENIED_CALLS} .*Allow`,
    ),
  )
  await inspect(page, 'traffic')

  await follow(page, `/ui/dc1/services/${traffic.named('market/orders')}/traffic?window=15m`)
  const figures = page.getByRole('region', { name: 'Calls received' }).locator('dd')
  await reads(figures, [/ req\/s$/, /^7\.5%$/, /^[345]\d\d ms$/, /^(1\.[89]|2\.\d) s$/])
  await inspect(page, 'charts')

  await follow(page, `/ui/dc1/services/${traffic.named('market/orders')}/instances`)
  const pods = traffic.market
    .sh("get pods --selector app=orders --output jsonpath='{.items[*].metadata.name}'")
    .split(' ')
  await reads(page.locator('.rows a'), patterns(...pods.map((pod) => `market/${pod} on `)))
  await inspect(page, 'pods')
}

/** Opens the UI through its Service. Call it within a minute of the load. */
export async function checkTrafficPages(traffic: KnownTraffic): Promise<void> {
  const { clusters } = traffic
  const dc1 = new Installation(clusters, 'dc1')
  const pid = clusters.sh(`${dc1.kubectl('port-forward service/consul-ui :443')} > forward.log 2>&1 & echo $!`)
  let browser: TestBrowser | undefined
  try {
    const address = await clusters.until('the port is forwarded', "grep -m 1 -o '127.0.0.1:[0-9]*' forward.log")
    browser = await TestBrowser.start(address.trim(), 'https')
    const token = dc1.secrets().get('consul-bootstrap-acl-token/token') ?? ''
    await checkPages(await browser.open('/ui/', { token }), traffic)
    assert.deepEqual(browser.errors, [])
  } finally {
    await browser?.close()
    clusters.sh(`kill ${pid}`)
  }
}
