/**
 * Reports configuration mismatches between nodes, each at most once a minute, so that the operator knows which setting
 * to change.
 */
import { BoundedMap } from '#base'
import type { ConfigMismatchEvent } from '../api.ts'
import type { PoolCoreRuntime } from './runtime.ts'

/** Minimum interval between reports of the same mismatch. */
export const MISMATCH_REPORT_INTERVAL_MS = 60_000
/** Maximum number of mismatches tracked. The oldest is evicted, and may then be reported again. */
export const MAX_TRACKED_CONFIG_MISMATCHES = 1000
/**
 * A name conflict is reported once another node has claimed this node's name this many times, even though this node
 * refuted each claim. Fewer claims may be only stale gossip.
 */
const NAME_CONFLICT_THRESHOLD = 3

export class ConfigMismatchReporter {
  readonly #runtime: PoolCoreRuntime
  readonly #reported = new BoundedMap<string, number>({ maxEntries: MAX_TRACKED_CONFIG_MISMATCHES })
  #claims: number[] = []

  constructor(runtime: PoolCoreRuntime) {
    this.#runtime = runtime
  }

  report(finding: Omit<ConfigMismatchEvent, 'type'>): void {
    const now = this.#runtime.nowMs
    const key = `${finding.kind}/${finding.node ?? ''}/${finding.address ?? ''}`
    const before = this.#reported.get(key)
    if (before !== undefined && now - before < MISMATCH_REPORT_INTERVAL_MS) return
    this.#reported.set(key, now)
    this.#runtime.count('hanse.gossip.mismatch')
    const { kind, node, address, detail } = finding
    this.#runtime.log('warn', detail, { kind, node, address })
    this.#runtime.emit({ kind: 'event', event: { type: 'mismatch', ...finding } })
  }

  /**
   * Records that another address claimed this node's name. Returns true if the claims have repeated often enough to
   * indicate a real name conflict.
   */
  recordNameClaim(): boolean {
    const now = this.#runtime.nowMs
    this.#claims = [...this.#claims.filter((at) => now - at < MISMATCH_REPORT_INTERVAL_MS), now].slice(
      -NAME_CONFLICT_THRESHOLD,
    )
    return this.#claims.length >= NAME_CONFLICT_THRESHOLD
  }
}
