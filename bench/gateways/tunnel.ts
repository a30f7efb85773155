/**
 * What a tunnel to an outbound-only datacenter costs, for calls across a WAN link and for an idle hub. Requires root, Go
 * and HANSE_ENVOY. Each part runs in network and mount namespaces of its own, and prints its results as JSON.
 */
import { fileURLToPath } from 'node:url'
import { MINUTE_MS } from '#base'
import { runScenario } from '../../test/netns/scenario.ts'
import type { BenchResult } from '../support/result.ts'

async function runPart(file: string): Promise<readonly BenchResult[]> {
  return JSON.parse(
    await runScenario(fileURLToPath(new URL(file, import.meta.url)), AbortSignal.timeout(10 * MINUTE_MS)),
  )
}

export async function run(): Promise<readonly BenchResult[]> {
  return [...(await runPart('tunnel-calls.ts')), ...(await runPart('tunnel-hub.ts'))]
}
