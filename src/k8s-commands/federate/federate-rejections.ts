/**
 * Warns of the release's rejected pods while `hanse k8s federate` waits for them. Preflight cannot see the quotas that a
 * namespace gets once it exists.
 */
import { sleep } from '#base'
import { checkFailedCreates } from '../admission/failed-creates.ts'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import { readReleaseSettings } from '../cluster/releases.ts'
import type { FederateDependencies } from './federate-load-balancer.ts'
import { describeFinding } from './federate-preflight.ts'

const INTERVAL_MS = 15_000

/** Returns the result of `step`. */
export async function warnOfRejectedPodsDuring<T>(
  step: Promise<T>,
  release: string,
  clusters: readonly ClusterTools[],
  { clock, warn }: FederateDependencies,
): Promise<T> {
  const ended = new AbortController()
  const watch = async (tools: ClusterTools) => {
    const reported = new Set<string>()
    let earlier: readonly string[] = []
    for (;;) {
      await sleep(clock, INTERVAL_MS, ended.signal)
      const findings = await readReleaseSettings(release, tools)
        .then((settings) => checkFailedCreates(settings, tools, false))
        .catch(() => [])
      // A rejection can be brief, as while a new quota has no status.
      for (const finding of findings.filter(({ what }) => earlier.includes(what) && !reported.has(what))) {
        reported.add(finding.what)
        warn(`Warning: ${describeFinding(finding, tools)}`)
      }
      earlier = findings.map(({ what }) => what)
    }
  }
  // A watch rejects only when the step has ended.
  const watches = Promise.allSettled(clusters.map(watch))
  try {
    return await step
  } finally {
    ended.abort()
    await watches
  }
}
