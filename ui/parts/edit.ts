/**
 * A hook for editing a record with optimistic concurrency: tracks the base version and the draft, and detects
 * conflicts.
 */
import { useState } from 'preact/hooks'
import { isSame, OvertakenError, overwrite, textFor } from '../server/overwrite.ts'
import { ask } from '../server/request.ts'

interface EditOptions<R, D> {
  /** The record as currently loaded, or the initial values of a new one. */
  readonly record: R
  /** Extracts the editable fields. Equivalent records must give equal drafts. */
  readonly draftOf: (record: R) => D
  /** The record's API path in the datacenter that owns it. */
  readonly path: string
}

export interface Edit<D> {
  readonly draft: D
  readonly change: (fields: Partial<D>) => void
  /** Whether another client has changed the record since editing began. */
  readonly isOvertaken: boolean
  /** Merges the other client's changes into the draft. On a conflicting field, their value wins. */
  readonly take: () => Promise<void>
  /**
   * Saves the draft if the record still matches the base version.
   * @throws OvertakenError if it has changed; RequestError
   */
  readonly save: (bodyOf: (draft: D) => object) => Promise<void>
}

export function useEdit<R extends { readonly ModifyIndex?: number }, D extends object>({
  record,
  draftOf,
  path,
}: EditOptions<R, D>): Edit<D> {
  const [begun, setBegun] = useState(() => draftOf(record))
  const [draft, setDraft] = useState(begun)
  /** Versions already shown or saved here, since replication to this datacenter may lag behind a save. */
  const [known, setKnown] = useState([textFor(begun)])
  const [isRefused, setRefused] = useState(false)
  const begin = (with_: D) => {
    setBegun(with_)
    setKnown([...known, textFor(with_)])
    setRefused(false)
  }
  return {
    draft,
    change: (fields) => setDraft({ ...draft, ...fields }),
    isOvertaken: isRefused || !known.includes(textFor(draftOf(record))),
    take: async () => {
      const theirs = draftOf(await (await ask(path)).json())
      setDraft(merged(begun, draft, theirs))
      begin(theirs)
    },
    save: async (bodyOf) => {
      try {
        const answer = await overwrite({ path, draftOf, shown: begun, body: bodyOf(draft) })
        begin(typeof answer === 'object' ? draftOf(answer as R) : draft)
      } catch (thrown) {
        if (thrown instanceof OvertakenError) setRefused(true)
        throw thrown
      }
    },
  }
}

/** Three-way merge: starts from `theirs` and applies the local changes to fields that they did not change. */
function merged<D extends object>(begun: D, mine: D, theirs: D): D {
  const names = Object.keys({ ...theirs, ...mine }) as (keyof D)[]
  const kept = names.filter((name) => !isSame(mine[name], begun[name]) && isSame(theirs[name], begun[name]))
  return { ...theirs, ...Object.fromEntries(kept.map((name) => [name, mine[name]])) }
}
