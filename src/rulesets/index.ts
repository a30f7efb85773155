/**
 * rulesets/: watches the inputs of each proxy in the catalog and keeps its proxy config up to date.
 */
export type { ProxySubscriber } from './following.ts'
export type { ProxyConfigSnapshot } from './kept-ruleset.ts'
export { type NamedProxy, type ProxyConfigOptions, ProxyConfigWatcher, type ProxyName } from './rulesets.ts'
