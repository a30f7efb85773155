/**
 * A server's ACL wiring: the settings that the RPC endpoints need, and the leader task that seeds ACLs and reaps
 * expired tokens.
 */
import { messageOf } from '#base'
import { type AclPort, type DownPolicy, reapExpiredTokens, seedAcls } from '#endpoints'
import type { Federation } from '#federation'
import type { State } from '#state'
import { type AgentTokens, consumeAclBootstrapResetFile } from '../agent-tokens.ts'
import type { CoreDependencies, CoreOptions } from './options.ts'

/** Dependencies of `aclPort()`, which supplies the ACL settings to the RPC endpoints. */
export interface AclPortDependencies {
  readonly tokens: AgentTokens
  /** The recovery token from the data directory, or '' if there is none. */
  readonly recoveryToken: string
  readonly federation: Federation
}

export function aclPort(
  { config, dataDir }: CoreOptions,
  { tokens, recoveryToken, federation }: AclPortDependencies,
): AclPort {
  const { acl, datacenter } = config
  return {
    enabled: acl.enabled,
    defaultPolicy: acl.defaultPolicy === 'deny' ? 'deny' : 'allow',
    downPolicy: DOWN_POLICIES.find((known) => known === acl.downPolicy) ?? 'extend-cache',
    intentionPolicy: acl.intentionPolicy,
    tokenTtlMs: acl.tokenTtlMs,
    keyListPolicy: acl.enableKeyListPolicy,
    get replicatesTokens() {
      return datacenter !== config.primaryDatacenter && acl.enableTokenReplication
    },
    replicationToken: () => tokens.get('replication'),
    recovery() {
      const all = [tokens.get('agent_recovery'), recoveryToken]
      const ofFiles = tokens.isConfigured('agent_recovery') ? all : [recoveryToken]
      return { tokens: all, ofFiles, node: config.nodeName }
    },
    takeBootstrapReset: () => consumeAclBootstrapResetFile(dataDir),
    replicationStatus: () => federation.aclReplicationStatus(acl.enabled),
  }
}

const DOWN_POLICIES: readonly DownPolicy[] = ['allow', 'deny', 'extend-cache', 'async-cache']

/**
 * Leader task that writes the built-in policies and tokens, then reaps expired tokens. @returns a function that stops
 * the task
 */
export async function startAcls(
  { config }: CoreOptions,
  dependencies: CoreDependencies,
  state: State,
): Promise<() => void> {
  const { clock, logSink } = dependencies
  const primary = config.datacenter === config.primaryDatacenter
  const initialManagement = config.acl.tokens['initial_management'] ?? ''
  const log = logSink.logger('agent.acl')
  const seed = () => seedAcls(state, dependencies, { primary, initialManagement })
  await seed()
  // Write the built-in policies and tokens again after a snapshot restore, because the snapshot may have been taken
  // before ACLs were enabled in this datacenter.
  const forget = state.onRestored(() => {
    seed().catch((error: unknown) => log.error('failed to initialize ACLs', { error: messageOf(error) }))
  })
  const stopReaping = reapExpiredTokens(state, { clock, log }, { primary })
  return () => {
    forget()
    stopReaping()
  }
}
