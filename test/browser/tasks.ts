/**
 * Measures how long a page blocks the browser's main thread: the longest task during an action.
 */
import assert from 'node:assert/strict'
import type { Page } from 'playwright-core'

/** A Chromium trace event. Times are in microseconds. */
interface TraceEvent {
  readonly name: string
  readonly pid: number
  readonly tid: number
  readonly dur?: number
  /** Thread CPU time, which does not depend on the load of the machine. */
  readonly tdur?: number
  readonly args?: { readonly name?: string }
}

/**
 * Runs an action and measures the page's longest task during that action.
 * @returns the task's CPU time in milliseconds
 */
export async function longestTaskMs(page: Page, act: () => Promise<unknown>): Promise<number> {
  const browser = page.context().browser() ?? assert.fail('the page has no browser')
  await browser.startTracing(page, { categories: ['toplevel'] })
  await act()
  const { traceEvents } = JSON.parse((await browser.stopTracing()).toString()) as { traceEvents: TraceEvent[] }
  const threadOf = ({ pid, tid }: TraceEvent) => `${pid} ${tid}`
  const pages = new Set(traceEvents.filter(({ args }) => args?.name === 'CrRendererMain').map(threadOf))
  const tasks = traceEvents.filter((event) => event.name.endsWith('RunTask') && pages.has(threadOf(event)))
  assert.ok(tasks.length > 0, 'the trace has no tasks')
  return Math.max(...tasks.map(({ tdur = 0 }) => tdur)) / 1_000
}

/** Scrolls as fast as a user can, then jumps to the end. */
export async function scrollAll(page: Page): Promise<void> {
  await page.evaluate(`(async () => {
    for (let top = 0; top < 20_000; top += 300) {
      scrollTo(0, top)
      await new Promise(requestAnimationFrame)
    }
    scrollTo(0, document.body.scrollHeight)
    await new Promise(requestAnimationFrame)
  })()`)
}
