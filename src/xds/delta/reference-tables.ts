/**
 * Chooses the shared table against which a stream's first request of each type is decoded (table-matcher.ts).
 *
 * That request often arrives before the stream has any resources, so the table may be another proxy's. It serves only
 * as a dictionary for what the client itself has sent, and none of its resources is sent to that client.
 */
import type { ResourceKind } from '../resources/kinds.ts'
import type { DeltaStream } from './delta-stream.ts'
import { LayeredTable, type ResourceTable } from './resource-table.ts'

/** Listeners and secrets are few, and a stream needs their reported versions. */
const MATCHED_KINDS: readonly ResourceKind[] = ['clusters', 'endpoints', 'extensionConfigs', 'routes']
/** A smaller table is not worth an index. */
const MIN_MATCHED_SIZE = 128

function sharedLayerOf(table: ResourceTable | undefined): ResourceTable | undefined {
  if (table instanceof LayeredTable) return sharedLayerOf(table.base)
  return table && table.size >= MIN_MATCHED_SIZE ? table : undefined
}

/** The large shared tables that a server's streams used last. */
export class ReferenceTables {
  readonly #recent = new Map<ResourceKind, ResourceTable>()

  remember({ desired }: DeltaStream): void {
    for (const kind of MATCHED_KINDS) {
      const table = sharedLayerOf(desired?.[kind])
      if (table) this.#recent.set(kind, table)
    }
  }

  /** Returns the table for the next request of a stream, which is undefined before its very first request. */
  tableFor(kind: ResourceKind, stream?: DeltaStream): ResourceTable | undefined {
    if (!MATCHED_KINDS.includes(kind) || stream?.hasSubscription(kind)) return undefined
    return stream?.desired ? sharedLayerOf(stream.desired[kind]) : this.#recent.get(kind)
  }
}
