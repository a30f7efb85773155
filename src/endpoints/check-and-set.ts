/**
 * Check-and-set for writes, which prevents lost updates. For example, saving a stale form cannot restore a permission
 * that was revoked while the form was open.
 */
import { endpointError } from './errors.ts'

interface Versioned {
  readonly ModifyIndex: number
}

/**
 * Compares the stored record's index with the expected index; 0 means that the record must not exist. Call it inside
 * the write transaction.
 *
 * @param what - describes the object, such as `role "ops"`
 * @throws HanseError CHANGED_MEANWHILE
 */
export function checkCasIndex(what: string, stored: Versioned | null | undefined, over: number): void {
  const index = stored?.ModifyIndex ?? 0
  if (index !== over) throw endpointError('CHANGED_MEANWHILE', { what, index, over })
}
