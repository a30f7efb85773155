/**
 * proxy-watch/: watches the inputs of each proxy in the catalog and keeps its proxy config up to date.
 */

export { authorizeAdditionalProxies, withAdditionalProxies } from './additional-proxies.ts'
export type { ProxyConfigSnapshot } from './cached-config.ts'
export type { ConfigProgress } from './config-progress.ts'
export { readTunnelTopology } from './datacenter-gateways.ts'
export type { InputIndexes } from './input-indexes.ts'
export { readIssuerPolicy } from './issuer-policy.ts'
export { isCallerRegistered } from './known-callers.ts'
export { mayRelayTo, readNodeAddresses } from './peer-relays.ts'
export {
  gatewaySubscriberId,
  type ProxyConfigOptions,
  ProxyConfigWatcher,
  type ProxyRef,
  type RegisteredProxyRef,
} from './proxy-config-watcher.ts'
export type { ProxySubscriber } from './subscribers.ts'
export type { TrustLedgerSession } from './trust-ledger.ts'
export { ProxyTrustReporter } from './trust-report.ts'
