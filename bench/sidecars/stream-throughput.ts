/**
 * One HTTP/2 stream's throughput across a WAN link, which the windows limit, against the baseline release. Requires
 * root, Go and HANSE_ENVOY.
 */
import { fileURLToPath } from 'node:url'
import { MINUTE_MS } from '#base'
import { ENVOY_MEMORY_LIMIT_VARIABLE } from '#mesh'
import { runScenario } from '../../test/netns/scenario.ts'
import { baselineRelease } from '../support/baseline.ts'
import { type BenchResult, benchResult } from '../support/result.ts'

const DIRECTIONS = ['download', 'upload'] as const
const SCENARIO = fileURLToPath(new URL('stream-transfers.ts', import.meta.url))

const measure = async (variables: Record<string, string>): Promise<Record<(typeof DIRECTIONS)[number], number>> =>
  JSON.parse(await runScenario(SCENARIO, AbortSignal.timeout(10 * MINUTE_MS), variables))

export async function run(): Promise<readonly BenchResult[]> {
  const { program, defaults, version } = baselineRelease()
  const released = await measure({ HANSE_PROGRAM: program, ...(defaults && { HANSE_DEFAULTS: defaults }) })
  const own = await measure({})
  const limited = await measure({ [ENVOY_MEMORY_LIMIT_VARIABLE]: String(256 << 20) })
  return DIRECTIONS.flatMap((direction) => {
    const question = (more = '') => `One HTTP/2 ${direction} at a round trip of 80 ms${more}, against ${version}`
    return [
      benchResult(question(), 'Mbit/s', own[direction], released[direction], { ratioAtLeast: 0.9 }),
      benchResult(question(', with a memory limit'), 'Mbit/s', limited[direction], released[direction]),
    ]
  })
}
