/** Access control of a server: its settings as the endpoints ask for them, and what the leader sets up and looks after. */
import { messageOf } from '#base'
import { type AclPort, type DownPolicy, reapExpiredTokens, seedAcls } from '#endpoints'
import type { Federation } from '#federation'
import type { State } from '#state'
import { type AgentTokens, takeBootstrapReset } from '../agent-tokens.ts'
import type { CoreDependencies, CoreOptions } from './options.ts'

/** What access control is made from. */
export interface AccessParts {
  readonly tokens: AgentTokens
  /** That of the data directory; empty where there is none. */
  readonly recoveryToken: string
  readonly federation: Federation
}

export function aclPort({ config, dataDir }: CoreOptions, { tokens, recoveryToken, federation }: AccessParts): AclPort {
  const { acl, datacenter, primaryDatacenter } = config
  return {
    enabled: acl.enabled,
    defaultPolicy: acl.defaultPolicy === 'deny' ? 'deny' : 'allow',
    downPolicy: DOWN_POLICIES.find((known) => known === acl.downPolicy) ?? 'extend-cache',
    intentionPolicy: acl.intentionPolicy,
    tokenTtlMs: acl.tokenTtlMs,
    keyListPolicy: acl.enableKeyListPolicy,
    replicatesTokens: datacenter !== primaryDatacenter && acl.enableTokenReplication,
    replicationToken: () => tokens.get('replication'),
    recovery() {
      const all = [tokens.get('agent_recovery'), recoveryToken]
      const ofFiles = tokens.isConfigured('agent_recovery') ? all : [recoveryToken]
      return { tokens: all, ofFiles, node: config.nodeName }
    },
    takeBootstrapReset: () => takeBootstrapReset(dataDir),
    replicationStatus: () => federation.aclReplicationStatus(acl.enabled),
  }
}

const DOWN_POLICIES: readonly DownPolicy[] = ['allow', 'deny', 'extend-cache', 'async-cache']

/** A duty of the leader: writes the builtin policies and tokens, then removes expired tokens. @returns what stops it */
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
  // A snapshot may be from before there was access control here.
  const forget = state.onRestored(() => {
    seed().catch((error: unknown) => log.error('access control could not be set up', { error: messageOf(error) }))
  })
  const stopReaping = reapExpiredTokens(state, { clock, log }, { primary })
  return () => {
    forget()
    stopReaping()
  }
}
