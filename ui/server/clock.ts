/**
 * A reactive clock, so that relative times such as "3 minutes ago" update while the page is visible.
 */
import { signal } from '@preact/signals'

const TICK_MS = 1_000
const tick = signal(Date.now())
setInterval(() => {
  if (!document.hidden) tick.value = Date.now()
}, TICK_MS)

/** The current Unix time in milliseconds. A component that reads it re-renders every second. */
export function reactiveNowMs(): number {
  return Math.max(tick.value, Date.now())
}
