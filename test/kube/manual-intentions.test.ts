/**
 * Runs the manual's pages on intentions, observed traffic and diagnosis.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Page } from '../support/pages.ts'
import { CALL, withHello } from './hello.ts'

const hello = withHello()

const untilRestored = () => hello().until('the client calls the server again', CALL)

// First, because the later tests' denied calls would stay in its tables for a minute.
test('the traffic tables show the calls', async () => {
  const page = new Page('docs/guides/observe-traffic.md')
  await page.run('calls', hello())
  await page.until('services', hello())
  await page.until('edges', hello())
  await page.until('pods', hello())
})

test('the proxies are listed, and acknowledge all changes', async () => {
  const page = new Page('docs/operations/proxies.md')
  await page.until('list', hello())
  await page.run('wait', hello())
})

// The next three tests do not retry a call, because `-wait` promises that the change is in effect.
test('a caller is denied, and allowed again', async () => {
  const page = new Page('docs/guides/intentions.md')
  await page.run('call', hello())
  hello().write('deny.yaml', page.text('deny.yaml'))
  await page.run('deny', hello())
  await page.run('denied-call', hello())
  hello().write('allow.yaml', page.text('allow.yaml'))
  await page.run('allow', hello())
  await page.run('undo', hello())
})

test('a caller may make only some HTTP requests', async () => {
  const page = new Page('docs/guides/http-intentions.md')
  hello().write('permissions.yaml', page.text('permissions.yaml'))
  await page.run('apply', hello())
  await page.run('allowed', hello())
  await page.run('denied', hello())
  await page.run('undo', hello())
  await hello().until('every path is allowed again', `${CALL}/index.html`)
})

test('a block outranks an allow until it is lifted', async () => {
  const page = new Page('docs/guides/block-a-caller.md')
  try {
    await page.run('block', hello())
    await page.run('call', hello())
    await page.run('list', hello())
  } finally {
    await page.run('unblock', hello())
  }
  await untilRestored()
})

test('the trace names the cause of a failing call, and its fix works', async () => {
  const page = new Page('docs/operations/troubleshooting.md')
  await page.run('break', hello())
  try {
    await page.until('failing-call', hello())
    const trace = await page.until('trace', hello(), { mayFail: true })
    const words = (text: string) => text.split(/[\s\\]+/).toSorted()
    assert.deepEqual(words(/^ +\$ (.*)$/m.exec(trace)?.[1] ?? ''), words(page.command('fix')))
    await page.run('fix', hello())
    await page.until('working-call', hello())
    await page.until('trace-again', hello())
    await page.until('live', hello())
  } finally {
    await page.run('undo', hello())
  }
})

test('a sidecar logs each request', async () => {
  const page = new Page('docs/guides/access-logs.md')
  try {
    await page.run('enable', hello())
    await page.run('call', hello())
    await page.until('read', hello())
  } finally {
    await page.run('undo', hello())
  }
})

test('the status is healthy, and the check finds a pod without a sidecar', async () => {
  const page = new Page('docs/operations/check-health.md')
  await page.until('status', hello())
  try {
    await page.run('break', hello())
    await page.until('check', hello(), { mayFail: true })
  } finally {
    await page.run('undo', hello())
  }
})

test('objects of the release can be exempted from the comparison', async () => {
  const change = (command: string) => `${command} --dry-run=server`
  await new Page('docs/reference/problems.md').run('exempt', hello(), { change })
})
