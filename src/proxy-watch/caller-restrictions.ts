/**
 * Watches the issuer policy, the blocks, the callers whose identity has changed and the exports to peers, once for all
 * proxies of a server. Most changes of the trust record and of the federation states affect none of them, and must not
 * rebuild every proxy config.
 */
import { isDeepStrictEqual } from 'node:util'
import type { IntentionBlock } from '#codec'
import { readPeerExports, readRenamedCallers } from '#endpoints'
import { type PeerExports, type ProxyConfig, type ProxyIssuerPolicy, type RenamedCaller, withBlocks } from '#mesh'
import type { ReadTx, State } from '#state'
import { readIssuerPolicy } from './issuer-policy.ts'
import type { WatchRef } from './shared-watches.ts'
import type { WatchFactory } from './watch-factory.ts'
import { DistinctStateWatch, type WatchHandle } from './watches.ts'

interface CallerRestrictions {
  readonly policy: ProxyIssuerPolicy | null
  readonly blocks: readonly IntentionBlock[]
  readonly renamed: readonly RenamedCaller[]
  readonly exports: readonly PeerExports[]
}

/** Returns the blocks that were set or lifted, or undefined if another restriction has changed too. */
function changedBlocksOf(before: CallerRestrictions | undefined, now: CallerRestrictions) {
  if (!before || !isDeepStrictEqual({ ...before, blocks: [] }, { ...now, blocks: [] })) return undefined
  return [...new Set(before.blocks).symmetricDifference(new Set(now.blocks))]
}

class CallerRestrictionsWatch implements WatchHandle {
  /** Set while a change is reported that consists only of these blocks. */
  changedBlocks: readonly IntentionBlock[] | undefined
  readonly #watch: DistinctStateWatch<CallerRestrictions>
  #last: CallerRestrictions | undefined

  constructor(state: State, datacenter: string, onChange: () => void) {
    const read = (tx: ReadTx) => ({
      policy: readIssuerPolicy(state, tx, datacenter),
      blocks: tx.intentionBlocks.all(),
      renamed: readRenamedCallers(tx, datacenter),
      exports: readPeerExports(tx),
    })
    this.#watch = new DistinctStateWatch(state, read, () => {
      try {
        this.changedBlocks = changedBlocksOf(this.#last, this.get())
      } finally {
        onChange()
        this.changedBlocks = undefined
      }
    })
  }

  get(): CallerRestrictions {
    this.#last = this.#watch.get()
    return this.#last
  }

  end(): void {
    this.#watch.end()
  }
}

/**
 * Changes are urgent: a restriction must reach the destination no later than a new certificate reaches the caller. A
 * block wakes only the proxies that enforce it, which would otherwise queue among all others.
 *
 * @param current - returns the proxy's config, unless that must be built again anyway
 */
export function useCallerRestrictions(
  factory: WatchFactory,
  current: () => ProxyConfig | undefined,
): WatchRef<CallerRestrictionsWatch> {
  const [{ state }, { datacenter }] = [factory.dependencies, factory.here]
  const onChange = () => {
    const [blocks, config] = [use.part.changedBlocks, current()]
    if (!blocks || !config || withBlocks(config, blocks) !== config) factory.notify(true)
  }
  const use: WatchRef<CallerRestrictionsWatch> = factory
    .withOnChange(onChange)
    .serverWatch('caller restrictions', (notify) => new CallerRestrictionsWatch(state, datacenter, notify))
  return use
}
