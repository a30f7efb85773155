/**
 * A process that competes for a lease in a failover test. While it holds the lease, it prints the machine's monotonic
 * time in milliseconds, which all processes share.
 *
 * Arguments: PREFIX SERVER ENDPOINT…. Output lines: `held TIME` every few milliseconds, and `wait TIME`.
 */
import { writeSync } from 'node:fs'
import { argv, hrtime } from 'node:process'
import { setTimeout as delay } from 'node:timers/promises'
import { openEngine } from './storm.ts'

export const DUTY_MS = 3_000
const SAY_MS = 10

export const machineMs = (): number => Number(hrtime.bigint() / 1_000_000n)

if (import.meta.main) {
  const [, , prefix = '', server = '', ...endpoints] = argv
  setInterval(() => {}, DUTY_MS)
  const engine = await openEngine(endpoints, prefix, server)
  const lease = engine.lease('duty', { ttlMs: DUTY_MS, holder: server })
  for (;;) {
    writeSync(1, `wait ${machineMs()}\n`)
    const duty = await lease.acquire()
    while (!duty.aborted) {
      writeSync(1, `held ${machineMs()}\n`)
      await delay(SAY_MS)
    }
  }
}
