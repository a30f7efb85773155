/**
 * Constructor options of a client agent's endpoints.
 */

import type { Clock, Logger, Metrics, Random } from '#base'
import type { RemoteReadCacheLimits } from '#cache'
import type { AclSettingsAndTokens } from '../acl-settings.ts'
import type { AuditLog } from '../audit/audit-log.ts'
import type { QueryTimeouts } from '../timeouts.ts'
import type { ServerTransport } from './server-transport.ts'

/** The agent's configuration, and its connection to the servers. */
export interface ForwardingEndpointsOptions {
  readonly datacenter: string
  /** The configured primary. A Hanse server's value replaces it. */
  readonly primaryDatacenter: string
  readonly transport: ServerTransport
  /** The agent's own `acl` block. Hanse servers decide whether ACLs are enabled, and the default policies. */
  readonly acl: AclSettingsAndTokens
  /** Returns the token for internal calls without one: the agent token, or else the default token. */
  readonly agentToken: () => string
  /** The file that retains the servers' settings, so that they also apply after a restart during an outage. */
  readonly settingsFile?: string | undefined
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
  readonly metrics: Metrics
  /** `limits.kv_max_value_size`: maximum size of a KV value, in bytes. */
  readonly maxValueBytes?: number
  readonly bootstrapDefaults?: Readonly<Record<string, boolean>>
  readonly waits?: QueryTimeouts
  /** Unset if the audit log is off. */
  readonly audit?: AuditLog | undefined
  readonly cacheLimits?: Partial<RemoteReadCacheLimits>
}
