/**
 * A hook for editing a record with optimistic concurrency: tracks the base version and the draft, and detects
 * conflicts.
 */
import { useState } from 'preact/hooks'
import { canonicalJson, EditConflictError, isJsonEqual, writeIfUnchanged } from '../server/overwrite.ts'
import { apiRequest } from '../server/request.ts'

interface EditOptions<R, D> {
  /** The record as currently loaded, or the initial values of a new record. */
  readonly record: R
  /** Extracts the editable fields. Equivalent records must give equal drafts. */
  readonly draftOf: (record: R) => D
  /** The record's API path in the datacenter that handles writes to the record. */
  readonly path: string
}

export interface RecordEditState<D> {
  readonly draft: D
  readonly change: (fields: Partial<D>) => void
  /** Whether another client has changed the record since editing began. */
  readonly hasConflict: boolean
  /**
   * Merges the other client's changes into the draft. If the user and the other client changed the same field, the
   * other client's value wins.
   */
  readonly mergeTheirs: () => Promise<void>
  /**
   * Saves the draft if the record still matches the base version.
   * @throws EditConflictError if the record has changed; RequestError
   */
  readonly save: (bodyOf: (draft: D) => object) => Promise<void>
}

export function useRecordEditor<R extends { readonly ModifyIndex?: number }, D extends object>({
  record,
  draftOf,
  path,
}: EditOptions<R, D>): RecordEditState<D> {
  const [base, setBase] = useState(() => draftOf(record))
  const [draft, setDraft] = useState(base)
  /**
   * Versions already shown or saved in this editor. They do not count as conflicts, because replication to this
   * datacenter may lag behind a save.
   */
  const [known, setKnown] = useState([canonicalJson(base)])
  const [isRejected, setRejected] = useState(false)
  const begin = (with_: D) => {
    setBase(with_)
    setKnown([...known, canonicalJson(with_)])
    setRejected(false)
  }
  return {
    draft,
    change: (fields) => setDraft({ ...draft, ...fields }),
    hasConflict: isRejected || !known.includes(canonicalJson(draftOf(record))),
    mergeTheirs: async () => {
      const theirs = draftOf(await (await apiRequest(path)).json())
      setDraft(merged(base, draft, theirs))
      begin(theirs)
    },
    save: async (bodyOf) => {
      try {
        const response = await writeIfUnchanged({ path, draftOf, shown: base, body: bodyOf(draft) })
        begin(typeof response === 'object' ? draftOf(response as R) : draft)
      } catch (thrown) {
        if (thrown instanceof EditConflictError) setRejected(true)
        throw thrown
      }
    },
  }
}

/**
 * Three-way merge: starts from `theirs`, and applies the changes in `mine` to the fields that `theirs` left unchanged.
 */
function merged<D extends object>(base: D, mine: D, theirs: D): D {
  const names = Object.keys({ ...theirs, ...mine }) as (keyof D)[]
  const kept = names.filter((name) => !isJsonEqual(mine[name], base[name]) && isJsonEqual(theirs[name], base[name]))
  return { ...theirs, ...Object.fromEntries(kept.map((name) => [name, mine[name]])) }
}
