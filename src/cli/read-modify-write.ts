/**
 * Read-modify-write with check-and-set. Each record is read from the datacenter that handles its writes. Reading a
 * lagging replica instead could make the update restore something that another client has just removed.
 */
import { HanseError } from '#base'
import { AGENT_SELF_RESOURCE, clientError, type QueryParams } from '#client'
import { ACLReplicationStatus } from '#codec'
import type { AgentApi } from './agent-api.ts'

/** HTTP status of a failed check-and-set. Servers that do not support `?cas=` never return this status. */
const STATUS_CAS_CONFLICT = 409
const MAX_TRIES = 5
const REPLICATION = { path: '/v1/acl/replication', kind: ACLReplicationStatus } as const

/**
 * Query parameters for a non-stale read. They override the command's `-stale` flag, which is meant only for reads whose
 * result is printed.
 */
export const NON_STALE_READ_PARAMS: QueryParams = { stale: false }

/**
 * Returns the query for a non-stale read from the primary, where all policies, roles, global tokens and intentions are
 * written.
 */
export async function primaryDatacenterReadParams(agent: AgentApi): Promise<QueryParams> {
  const doing = 'Error finding the primary datacenter'
  // Try two endpoints to find the primary datacenter. /v1/agent/self needs agent:read. /v1/acl/replication needs no ACL
  // permission, and works in secondaries with ACLs enabled.
  const ways = [
    async () => (await agent.get(doing, AGENT_SELF_RESOURCE, NON_STALE_READ_PARAMS)).Config.PrimaryDatacenter,
    async () => (await agent.get(doing, REPLICATION, NON_STALE_READ_PARAMS)).SourceDatacenter,
  ]
  for (const way of ways) {
    const dc = await way().catch(() => '')
    if (dc !== '') return { ...NON_STALE_READ_PARAMS, dc }
  }
  return NON_STALE_READ_PARAMS
}

/**
 * Runs a read-modify-write and retries it on a check-and-set conflict.
 *
 * @param change - reads the record and writes it with `cas: ModifyIndex`
 */
export async function retryOnCasConflict<T>(change: () => Promise<T>): Promise<T> {
  for (let tries = 1; ; tries++) {
    try {
      return await change()
    } catch (thrown) {
      if (tries === MAX_TRIES || !isCasConflict(thrown)) throw thrown
    }
  }
}

function isCasConflict(thrown: unknown): boolean {
  const cause = thrown instanceof HanseError ? thrown.cause : undefined
  return clientError.is(cause, 'API_STATUS') && cause.facts['statusCode'] === STATUS_CAS_CONFLICT
}
