/**
 * Lists a node's lock sessions and lets the user destroy them, which releases their locks.
 */

import { useState } from 'preact/hooks'
import { Dialog } from '../parts/dialog.tsx'
import { CopyButton, Notice, QueryResultView } from '../parts/parts.tsx'
import { useOffer } from '../parts/permissions.tsx'
import { RowList } from '../parts/rows.tsx'
import { useLiveQuery } from '../server/live.ts'
import { apiPath, apiRequest } from '../server/request.ts'
import type { Session } from '../server/responses.ts'

export function NodeSessionList({ datacenter, node }: { readonly datacenter: string; readonly node: string }) {
  const live = useLiveQuery<readonly Session[]>(apiPath(datacenter, '/v1/session/node', node))
  const [ended, setEnded] = useState<Session>()
  const mayEnd = useOffer({ datacenter, right: 'session:write', on: node })
  const end = async () => {
    await apiRequest(apiPath(datacenter, '/v1/session/destroy', ended?.ID ?? ''), { method: 'PUT' })
  }
  return (
    <>
      <QueryResultView
        live={live}
        needs="session:read"
        isEmpty={(sessions) => sessions.length === 0}
        empty={
          <Notice title="No lock sessions on this node">
            <p>A session holds locks on keys, and releases them when one of the node's checks fails.</p>
          </Notice>
        }
      >
        {(sessions) => (
          <RowList label="Lock sessions" items={sessions} keyOf={({ ID }) => ID}>
            {(session) => (
              <div>
                <bdi class="name">{session.Name || session.ID}</bdi>
                <CopyButton text={session.ID} />
                <span class="notes soft">
                  {session.Behavior === 'delete'
                    ? 'deletes its keys when invalidated'
                    : 'releases its locks when invalidated'}
                  {session.TTL !== '' && `, expires ${session.TTL} after its last renewal`}
                </span>
                {mayEnd && (
                  <button
                    type="button"
                    class="small"
                    aria-label={`Invalidate session ${session.Name || session.ID}`}
                    onClick={() => setEnded(session)}
                  >
                    Invalidate
                  </button>
                )}
              </div>
            )}
          </RowList>
        )}
      </QueryResultView>
      {ended !== undefined && (
        <Dialog
          title="Invalidate this session?"
          confirmLabel="Invalidate"
          isDangerous
          onDone={end}
          onClose={() => setEnded(undefined)}
        >
          <p>Its locks are released, and other clients can acquire them.</p>
        </Dialog>
      )}
    </>
  )
}
