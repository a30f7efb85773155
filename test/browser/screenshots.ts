/**
 * `npm run screenshots`: renews the pictures in docs/ui/ from the demo of `npm start`.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Page } from 'playwright-core'
import { HttpClient } from '#client'
import { root } from '../project/checkout.ts'
import { Programs } from '../support/programs.ts'
import { TestBrowser } from './browser.ts'
import { openShop } from './shop.ts'

/** The charts show five minutes, and the pages warn while the servers have collected less. */
const TRAFFIC_MS = 330_000

/** Waits for the element that `selector` finds. A palette makes the file a third as large. */
async function save(page: Page, name: string, selector: string): Promise<void> {
  await page.locator(selector).first().waitFor({ timeout: 120_000 })
  // The other parts of a page have requests of their own, and watches keep the network busy.
  await sleep(3_000)
  const file = join(root, 'docs/ui', `${name}.png`)
  execFileSync('pngquant', ['--nofs', '--strip', '--force', '--output', file, '-'], { input: await page.screenshot() })
  process.stdout.write(`${file}\n`)
  await page.context().close()
}

// Fails now, and not after the wait, if pngquant is missing.
execFileSync('pngquant', ['--version'])
const programs = new Programs()
const up = programs.start('npm start', [process.execPath, join(root, 'scripts/run.mjs'), 'up', '-demo-traffic'])
const printed = (pattern: RegExp) => pattern.exec(up.output)?.[1] ?? assert.fail(up.output)
const browsers: TestBrowser[] = []
try {
  await up.says('Ctrl-C stops everything', { timeoutMs: 120_000 })
  const [dc1 = '', dc2 = ''] = ['dc1', 'dc2'].map((name) => printed(new RegExp(`CONSUL_HTTP_ADDR=(\\S+) +# ${name}`)))
  const token = readFileSync(printed(/CONSUL_HTTP_TOKEN_FILE=(\S+)/), 'utf8').trim()
  const [primary, secondary] = [await TestBrowser.start(dc1), await TestBrowser.start(dc2)]
  browsers.push(primary, secondary)
  const open = (path: string) => primary.open(`/ui/dc1/${path}`, { token })
  process.stdout.write('Collecting traffic for five minutes\n')
  await sleep(TRAFFIC_MS)
  await save(await open('federation'), 'federation-light', '.map .calls')
  await save(await open('traffic?window=5m'), 'traffic', '.traffic-table tbody tr')
  await save(await open('services/shop-web/topology'), 'service', 'text=shop-payments')
  await save(await open('services/shop-orders/traffic?window=5m'), 'service-charts', 'text=Calls received')

  // The demo has no routing rules.
  const client = new HttpClient({ address: dc1, token })
  await openShop(client)
  client.close()
  await save(await open('services/catalogue/routing'), 'routing', '.step')

  // The demo stops if one of its processes exits, so the gateway hangs instead.
  const broken = await secondary.open('/ui/dc2/federation', { token })
  await broken.locator('.map').waitFor()
  const gateway = programs
    .running()
    .find((line) => line.includes('-gateway=mesh') && line.includes(`-http-addr ${dc1}`))
  const pid = Number.parseInt(gateway ?? assert.fail('the demo has no mesh gateway'), 10)
  process.kill(pid, 'SIGSTOP')
  await save(broken, 'broken', 'text=Suggested fix:').finally(() => process.kill(pid, 'SIGCONT'))
} finally {
  await Promise.all(browsers.map((browser) => browser.close()))
  await up.stop()
}
