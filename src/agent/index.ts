/**
 * agent/: loads the configuration, manages this agent's services and checks, and assembles a server or a client
 * agent from its components.
 */
export type { Agent } from './agent.ts'
export { AgentTokens } from './agent-tokens.ts'
export type { RunningAgent } from './assembly.ts'
export { parseCloudEntry } from './cloud-join/entry.ts'
export { lookUpAddresses } from './cloud-join/lookup.ts'
export { splitFlagsAndPositionals } from './config/flags.ts'
export {
  findRepetitionsInConfig,
  type LoadedConfig,
  loadConfig,
} from './config/load.ts'
export type { AuditLogConfig, LogRotation } from './config/runtime.ts'
export { hasOnlyServicesAndChecks, readServiceFiles } from './config/service-file.ts'
export { watchFiles } from './config/watch-files.ts'
export { checkRequiredBinaries, readConfiguredFiles } from './configured-files.ts'
export { findConfiguredCertificateProblems } from './loaded-certificates.ts'
export { isNewDataDirectory } from './node-id.ts'
export { startAgent, startServer } from './start-agent.ts'
export { openDataDirectory } from './store/data-directory.ts'
export { hasServerData, rejectConsulDataDirectory } from './store/data-kinds.ts'
export { recordedSwitches, rejectOmittedSwitches } from './switch-record.ts'
export type { DryRunResult } from './takeover/dry-run.ts'
export { checkUnprotectedServer } from './unprotected.ts'

/** Loads the DNS proxy of a Kubernetes cluster with external servers. */
export const loadDnsProxy = () => import('./client/dns-proxy.ts')
/** Loads the dry run of a client agent's checks. */
export const loadDryRun = () => import('./takeover/dry-run.ts')
/** Loads the code that rebuilds a server from a backup, which includes the state tables. */
export const loadRebuild = () => import('./rebuild/rebuild.ts')
/** For benchmarks. With a static export from a server's module, every agent would load the whole server first. */
export const loadProxyStateMonitor = () => import('./core/proxy-state-monitor.ts')
