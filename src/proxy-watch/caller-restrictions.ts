/**
 * Watches the issuer policy, the blocks, the callers whose identity has changed and the exports to peers, once for all
 * proxies of a server. Most changes of the trust record and of the federation states affect none of them, and must not
 * rebuild every proxy config.
 */
import type { IntentionBlock } from '#codec'
import { readPeerExports, readRenamedCallers } from '#endpoints'
import type { PeerExports, ProxyIssuerPolicy, RenamedCaller } from '#mesh'
import type { ReadTx } from '#state'
import { readIssuerPolicy } from './issuer-policy.ts'
import type { WatchRef } from './shared-watches.ts'
import type { WatchFactory } from './watch-factory.ts'
import { DistinctStateWatch } from './watches.ts'

interface CallerRestrictions {
  readonly policy: ProxyIssuerPolicy | null
  readonly blocks: readonly IntentionBlock[]
  readonly renamed: readonly RenamedCaller[]
  readonly exports: readonly PeerExports[]
}

/** Changes are urgent: a restriction must reach the destination no later than a new certificate reaches the caller. */
export function useCallerRestrictions(factory: WatchFactory): WatchRef<DistinctStateWatch<CallerRestrictions>> {
  const [{ state }, { datacenter }] = [factory.dependencies, factory.here]
  const read = (tx: ReadTx) => ({
    policy: readIssuerPolicy(state, tx, datacenter),
    blocks: tx.intentionBlocks.all(),
    renamed: readRenamedCallers(tx, datacenter),
    exports: readPeerExports(tx),
  })
  return factory.serverWatch('caller restrictions', (notify) => new DistinctStateWatch(state, read, () => notify(true)))
}
