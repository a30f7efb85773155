/**
 * rulesets/: watches the inputs of each proxy in the catalog and keeps its proxy config up to date.
 */
export type { RulesetFollower } from './following.ts'
export type { RulesetAnswer } from './kept-ruleset.ts'
export { type NamedProxy, type ProxyName, type RulesetOptions, Rulesets } from './rulesets.ts'
