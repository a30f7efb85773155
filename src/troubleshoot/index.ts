/**
 * troubleshoot/: diagnoses why a call between two services works or fails, and explains how a service's traffic is
 * routed. Gathers facts from all datacenters with the user's token, then evaluates them with pure functions.
 */

export { type ExplainedChain, explainChain } from './chain/explain-chain.ts'
export { type ExplainQuery, gatherChainFacts } from './chain/gather-chain.ts'
export { TroubleshootClient } from './client.ts'
export { type CallDiagnosis, diagnoseCall } from './diagnose-call.ts'
export type { ExplainedLine } from './explained-line.ts'
export type { CallQuery, Fetched } from './facts.ts'
export { gatherCallFacts } from './gather-call.ts'
export type { Hop, HopName, HopState } from './hop.ts'
