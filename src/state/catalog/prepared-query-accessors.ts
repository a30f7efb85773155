/**
 * Read (ReadTx) and write (WriteTx) accessors for prepared queries. A query bound to a session is deleted with that
 * session. A guard key (slots.ts) enforces this rule across servers, in the same way as for KV locks.
 */
import { foldCase } from '#base'
import type { PreparedQuery } from '#codec'
import { stateError } from '../errors.ts'
import { sessionRecordKey } from '../kv/session-declarations.ts'
import type { WritePlan } from '../plan.ts'
import type { Tables } from '../tables.ts'
import type { WatchTopic } from '../watches.ts'
import { isNamedQueryOrTemplate, preparedQueryKey } from './prepared-query-declarations.ts'

/** Looks up prepared queries by ID or by case-insensitive name. */
export interface PreparedQueriesReader {
  get(id: string): PreparedQuery | undefined
  /** Returns the query or template with exactly this name. The catch-all template has the name ''. */
  byName(name: string): PreparedQuery | undefined
  /** Sorted by ID. */
  all(): readonly PreparedQuery[]
}

export interface PreparedQueryReaders {
  readonly preparedQueries: PreparedQueriesReader
}

export interface PreparedQueryWriters {
  /**
   * Creates or updates a prepared query.
   * @throws STATE_SESSION_INVALID; STATE_NAME_TAKEN when another query has the same name
   */
  putPreparedQuery(query: PreparedQuery): boolean
  deletePreparedQuery(id: string): boolean
}

export function createPreparedQueryReaders(source: {
  tables(): Tables
  see(topic: WatchTopic): void
}): PreparedQueryReaders {
  return {
    preparedQueries: {
      get(id) {
        const { preparedQueries } = source.tables()
        source.see(preparedQueries.recordTopic(preparedQueryKey(id)))
        return preparedQueries.get(preparedQueryKey(id))?.value
      },
      byName(name) {
        const { preparedQueries } = source.tables()
        source.see(preparedQueries.bucketTopic('name', foldCase(name)))
        return preparedQueries.bucket('name', foldCase(name))?.map(({ value }) => value)[0]
      },
      all() {
        const { preparedQueries } = source.tables()
        source.see(preparedQueries.allTopic())
        return preparedQueries.rows.map(({ value }) => value)
      },
    },
  }
}

const queriesGuard = (session: string): string => `queries:${session}`

export function createPreparedQueryWriters(plan: WritePlan): PreparedQueryWriters {
  return {
    putPreparedQuery(query) {
      const { preparedQueries, sessions } = plan.tables()
      const key = preparedQueryKey(query.ID)
      if (query.Session !== '') {
        const session = sessionRecordKey(query.Session)
        plan.see(sessions.recordTopic(session))
        if (sessions.get(session) === undefined) throw stateError('STATE_SESSION_INVALID', { session: query.Session })
        plan.touchGuard(queriesGuard(session))
      }
      if (isNamedQueryOrTemplate(query)) {
        const name = foldCase(query.Name)
        const others = preparedQueries.bucket('name', name)?.map((row) => row.key) ?? []
        if (others.some((other) => other !== key)) throw stateError('STATE_NAME_TAKEN', { name: query.Name })
        // Prevents two servers from concurrently giving the same name to two queries.
        if (others.length === 0) plan.takeGuard(`${preparedQueries.name}:${name}`)
      }
      return plan.put(preparedQueries, key, query)
    },
    deletePreparedQuery: (id) => plan.delete(plan.tables().preparedQueries, preparedQueryKey(id)),
  }
}

/** Deletes the prepared queries bound to a session. Call it before deleting the session. */
export function deleteQueriesOfSession(plan: WritePlan, session: string): void {
  const { preparedQueries } = plan.tables()
  plan.relyOnGuard(queriesGuard(session))
  for (const { key } of [...(preparedQueries.bucket('session', session) ?? [])]) plan.delete(preparedQueries, key, true)
}
