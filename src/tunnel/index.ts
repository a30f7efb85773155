/**
 * tunnel/: the agent beside an Envoy mesh gateway that carries connections into datacenters which accept none.
 */
export { TunnelAgent } from './agent.ts'
export { watchTunnelConfig } from './config-feed.ts'
export type { TunnelAgentStatus, TunnelDependencies } from './context.ts'
export { reportTunnels } from './report.ts'
