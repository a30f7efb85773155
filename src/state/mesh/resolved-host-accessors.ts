/**
 * Reads and writes the addresses of Destinations' host names.
 */
import type { ResolvedHost, ResolvedHostId } from '#codec'
import type { WritePlan } from '../plan.ts'
import { rowValues } from '../table.ts'
import type { ReadSource } from '../tables.ts'
import { resolvedHostKey } from './resolved-host-declarations.ts'

export interface ResolvedHostReaders {
  readonly resolvedHosts: {
    get(id: ResolvedHostId): ResolvedHost | undefined
    all(): readonly ResolvedHost[]
  }
}

export interface ResolvedHostWriters {
  putResolvedHost(record: ResolvedHost): boolean
  deleteResolvedHost(id: ResolvedHostId): boolean
}

export function createResolvedHostReaders(source: ReadSource): ResolvedHostReaders {
  return {
    resolvedHosts: {
      get(id) {
        const { resolvedHosts } = source.tables()
        source.see(resolvedHosts.recordTopic(resolvedHostKey(id)))
        return resolvedHosts.get(resolvedHostKey(id))?.value
      },
      all() {
        const { resolvedHosts } = source.tables()
        source.see(resolvedHosts.allTopic())
        return rowValues(resolvedHosts.rows)
      },
    },
  }
}

export function createResolvedHostWriters(plan: WritePlan): ResolvedHostWriters {
  return {
    putResolvedHost: (record) => plan.put(plan.tables().resolvedHosts, resolvedHostKey(record), record),
    deleteResolvedHost: (id) => plan.delete(plan.tables().resolvedHosts, resolvedHostKey(id)),
  }
}
