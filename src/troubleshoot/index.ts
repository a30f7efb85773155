/**
 * troubleshoot/: diagnoses why a call between two services works or fails, and explains how a service's traffic is
 * routed. Gathers facts from all datacenters with the user's token, then evaluates them with pure functions.
 */

export { type ChainExplanation, explainChain } from './chain/explain-chain.ts'
export { type ChainExplanationQuery, gatherChainFacts } from './chain/gather-chain.ts'
export { TroubleshootClient } from './client.ts'
export { type CallDiagnosis, diagnoseCall } from './diagnose-call.ts'
export type { ExplanationLine } from './explained-line.ts'
export type { CallDiagnosisQuery, FetchResult } from './facts.ts'
export { checkFailovers } from './failover/check-failovers.ts'
export { gatherCallFacts } from './gather-call.ts'
export type { HopDiagnosis, HopName, HopState } from './hop.ts'
export { diagnoseCallFromPeer } from './peers/call-from-peer.ts'
export { parsePeerService } from './peers/peer-names.ts'
