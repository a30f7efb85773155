/**
 * Operators have the package and no checkout, so the manual must not rely on the checkout's chart.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { projectFiles, root } from './checkout.ts'

const FOR_USERS = /^(?:README\.md|charts\/|examples\/|docs\/(?!internals\/|decisions\/))/
/** The chart's directory as a relative path. Links to files in it, and references to a registry, do not match. */
const CHECKOUT_CHART = /(?<![\w./])(?:\.\/)?charts\/hanse(?!\/\w)/

test('no page for users names the chart of a checkout', () => {
  const pages = projectFiles().filter((path) => FOR_USERS.test(path))
  assert.ok(pages.includes('docs/operations/upgrade.md'))
  assert.match('helm upgrade consul ./charts/hanse --wait', CHECKOUT_CHART)
  const found = pages.filter((path) => CHECKOUT_CHART.test(readFileSync(join(root, path), 'utf8')))
  assert.deepEqual(found, [], 'use "hanse k8s upgrade", or "$(hanse k8s chart)"')
})
