/**
 * Says how much of a resource is in effect in its own cluster, from what the local task has stored. No I/O.
 */
import { foldCase } from '#base'
import { configEntryName } from '#codec'
import { API_WRITER } from '#mesh'
import { type ConfigEntryClaim, MIGRATE_ANNOTATION, takesOver } from './entry-claims.ts'
import type { LocalRecord } from './local-stores.ts'
import type { LocalRound, PublishFeedback } from './local-sync.ts'
import { keptEntryNote } from './replaced-entries.ts'
import { failed, NotSyncedError, succeeded, type Verdict } from './resource-status.ts'

/** Returns the error of a resource that another writer's entry hides. */
function hiddenError({ entry, hiddenBy }: LocalRecord, { object }: ConfigEntryClaim): NotSyncedError {
  const removal = `hanse config delete -local -kind ${entry.Kind} -name '${configEntryName(entry)}'`
  const remedy = takesOver(object)
    ? `remove ${MIGRATE_ANNOTATION} from the other`
    : `annotate this one with ${MIGRATE_ANNOTATION}: "true"`
  const message =
    hiddenBy === API_WRITER
      ? `an entry that was written with -local applies instead. To remove it, run ${removal}`
      : `the different resource in cluster "${hiddenBy}", which shares the servers, applies instead: make them identical, delete one, or ${remedy}`
  return new NotSyncedError('OverriddenError', message)
}

/** Returns the `Synced` verdict of a live resource whose entries are local entries. */
export function localVerdictOf(claim: ConfigEntryClaim, round: LocalRound, feedback: PublishFeedback): Verdict {
  // A rejected resource keeps the entries that it wrote earlier, because traffic may depend on them.
  if (claim.rejection !== undefined) return failed(new NotSyncedError('InvalidSpecError', claim.rejection))
  const keys = round.claims.entriesOf(claim).map((entry) => foldCase(configEntryName(entry)))
  for (const key of keys) if (round.errors.has(key)) return failed(round.errors.get(key))
  const duplicate = round.claims.findDuplicate(claim)
  if (duplicate !== undefined) return failed(new NotSyncedError('DuplicateError', duplicate))
  const records = keys.flatMap((key) => round.records.get(key) ?? [])
  if (records.length < keys.length) return failed(new Error('the servers do not list the local entry'))
  const hidden = records.find(({ hiddenBy }) => hiddenBy !== undefined)
  if (hidden) return failed(hiddenError(hidden, claim))
  const problems = new Set(records.flatMap(({ problems }) => problems))
  if (problems.size > 0) return failed(new NotSyncedError('OverriddenError', [...problems].join('; ')))
  const kept = [...round.flatNames].flatMap(([name, owner]) =>
    owner === claim ? keptEntryNote(name, feedback.flatNames.get(foldCase(name))) : [],
  )
  const warnings = new Set(records.flatMap(({ warnings = [] }) => warnings))
  return succeeded([...warnings, ...claim.warnings, ...kept])
}
