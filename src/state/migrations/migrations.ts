/**
 * Runs the migrations that convert an earlier release's records to the current schema.
 *
 * Old records are rewritten when the store is loaded, before any request is served. This can take several transactions
 * and can be interrupted, so old records are recognized by their keys, regardless of the header. The store and schema
 * versions are raised first, so that servers of the previous release fail with a version error. A lease lets one server
 * migrate at a time. Losing the lease is safe, because every write is a compare-and-set on the record that was read.
 *
 * To add a migration, create a file in this directory, add it to MIGRATIONS, and increment STORE_VERSION.
 */
import { type KeyWrite, MAX_TRANSACTION_BYTES, MAX_TRANSACTION_KEYS, type StoredRecord } from '#store'
import type { Migration, MigrationPlan } from './migration.ts'
import { sigmaCaseFoldingMigration } from './migration-final-sigma.ts'

const MIGRATIONS: readonly Migration[] = [sigmaCaseFoldingMigration]
/** Space reserved in each transaction for the header, which the first transaction also writes. */
const HEADER_RESERVE_BYTES = 1_024

/** Whether the record under this key has an earlier schema. */
export const hasOldSchema = (key: string): boolean => MIGRATIONS.some((migration) => migration.isOld(key))

/** Collects the records that migrations need during a load. */
export class MigrationInputCollector {
  readonly #found = new Map<Migration, StoredRecord[]>()
  readonly #needed = new Set<Migration>()

  /** Examines a record. @returns whether it has an earlier schema */
  take(record: StoredRecord): boolean {
    let isOld = false
    for (const migration of MIGRATIONS) {
      if (!migration.concerns(record.key)) continue
      const found = this.#found.get(migration)
      if (found) found.push(record)
      else this.#found.set(migration, [record])
      if (!migration.isOld(record.key)) continue
      this.#needed.add(migration)
      isOld = true
    }
    return isOld
  }

  /**
   * Returns the writes of the first pending migration, or undefined if no migration is pending. The caller must reload
   * the store after committing the writes.
   */
  rewritten(indexBase: number): MigrationPlan | undefined {
    const first = MIGRATIONS.find((migration) => this.#needed.has(migration))
    return first?.rewrite(this.#found.get(first) ?? [], indexBase)
  }
}

/**
 * Packs migration steps into as few transactions as possible, leaving room in each transaction for the header record.
 */
export function packStepsIntoTransactions(steps: MigrationPlan['steps']): KeyWrite[][] {
  const transactions: KeyWrite[][] = []
  let bytes = 0
  for (const step of steps) {
    const size = step.reduce((sum, { key, value }) => sum + Buffer.byteLength(key) + (value?.byteLength ?? 0), 0)
    const last = transactions.at(-1)
    if (
      last &&
      last.length + step.length < MAX_TRANSACTION_KEYS &&
      bytes + size <= MAX_TRANSACTION_BYTES - HEADER_RESERVE_BYTES
    ) {
      last.push(...step)
      bytes += size
    } else {
      transactions.push([...step])
      bytes = size
    }
  }
  return transactions
}
