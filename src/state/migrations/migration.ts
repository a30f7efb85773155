/**
 * The `Migration` interface, which converts records from one schema version to the next. migrations.ts lists the
 * migrations.
 */
import type { KeyWrite, StoredRecord } from '#store'

/** The change from one schema to the next. */
export interface Migration {
  /** The target schema version. */
  readonly schema: number
  /**
   * Whether the migration needs the record under this key as input, even if that record is already in the new schema.
   */
  concerns(key: string): boolean
  /** Whether the record under this key has an earlier schema and must not be loaded into a table. */
  isOld(key: string): boolean
  /**
   * Computes the migration's ordered writes from the records that concerns() selected.
   * @param indexBase - added to a record's revisions to get its indexes
   */
  rewrite(records: readonly StoredRecord[], indexBase: number): MigrationPlan
}

/** A migration's writes, and the records that had to be renamed. */
export interface MigrationPlan {
  /** The steps, in order. Each step deletes a record and writes its replacement in one transaction. */
  readonly steps: readonly (readonly KeyWrite[])[]
  readonly renamed: readonly RenamedRecord[]
}

/**
 * A record that a migration renamed, because its name collides with another record's name under the new schema's naming
 * rules.
 */
export interface RenamedRecord {
  readonly what: string
  readonly from: string
  readonly to: string
}
