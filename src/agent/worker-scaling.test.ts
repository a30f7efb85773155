/**
 * Tests that worker threads scale with the load, within CPU and memory limits.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock, silentLogger } from '#base'
import {
  startWorkerScaling,
  WORKER_IDLE_TIMEOUT_MS,
  WORKER_MEMORY_BYTES,
  WORKER_SCALING_INTERVAL_MS,
} from './worker-scaling.ts'

const MIB = 1024 * 1024

async function scaled(wanted: number | undefined, given: { ownMiB: number; limitMiB?: number; cores?: number }) {
  const machine = { limitMiB: Number.POSITIVE_INFINITY, cores: 32, busy: 1, ...given }
  const clock = new ManualClock()
  const http = { cachedResponseCount: 0 }
  /** The allocator retains the memory of threads that have exited. */
  let peak = 0
  const readers = {
    count: 0,
    servedCount: 0,
    sharedBytes: 0,
    get threads() {
      return this.count
    },
    async start(more: number) {
      this.count += more
      peak = Math.max(peak, this.count)
    },
    stop() {
      this.count = 0
    },
  }
  const resources = {
    cores: () => machine.cores,
    memoryLimitBytes: () => machine.limitMiB * MIB,
    residentBytes: () => machine.ownMiB * MIB + peak * WORKER_MEMORY_BYTES,
    busyShare: () => machine.busy,
  }
  await startWorkerScaling(readers, wanted, { clock, log: silentLogger, http, dns: { answeredAtOnce: 0 }, resources })
  /** @returns the number of worker threads after that load */
  const load = async (perS: number, forMs = WORKER_IDLE_TIMEOUT_MS) => {
    for (let ms = 0; ms < forMs; ms += WORKER_SCALING_INTERVAL_MS) {
      const servedCount = (perS * WORKER_SCALING_INTERVAL_MS) / 1_000
      if (readers.count > 0) readers.servedCount += servedCount
      else http.cachedResponseCount += servedCount
      await clock.advance(WORKER_SCALING_INTERVAL_MS)
      await new Promise(setImmediate)
    }
    return readers.count
  }
  return { machine, readers, resources, load }
}

test('worker threads start when cached reads keep the server busy, and stop when the load ends', async () => {
  const { machine, load } = await scaled(undefined, { ownMiB: 1_000, cores: 4 })
  assert.equal(await load(100), 0)
  machine.busy = 0.1
  assert.equal(await load(20_000), 0)
  machine.busy = 0.9
  assert.equal(await load(20_000), 3)
  machine.busy = 0.1
  assert.equal(await load(20_000, 2 * WORKER_IDLE_TIMEOUT_MS), 3)
  assert.equal(await load(0, WORKER_IDLE_TIMEOUT_MS - WORKER_SCALING_INTERVAL_MS), 3)
  assert.equal(await load(0, WORKER_SCALING_INTERVAL_MS), 0)
  machine.busy = 0.9
  assert.equal(await load(20_000), 3)
})

test("worker threads add at most half of the server's memory, also after stopping and restarting", async () => {
  for (const wanted of [15, undefined]) {
    const { machine, resources, load } = await scaled(wanted, { ownMiB: 110 })
    for (const [ownMiB, count] of [
      [110, 4],
      [200, 8],
      [200, 8],
      [400, 15],
    ] as const) {
      machine.ownMiB = ownMiB
      assert.equal(await load(20_000), count)
      assert.ok(resources.residentBytes() <= 1.5 * ownMiB * MIB)
      assert.equal(await load(0), 0)
    }
  }
})

test('configured worker threads run from the start, and stay below the memory limit', async () => {
  assert.equal((await scaled(3, { ownMiB: 110, cores: 1 })).readers.count, 3)
  assert.equal(await (await scaled(15, { ownMiB: 160, limitMiB: 256 })).load(20_000), 2)
  assert.equal(await (await scaled(15, { ownMiB: 200, limitMiB: 256 })).load(20_000), 0)
})
