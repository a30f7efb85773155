/**
 * Helpers for the engine contract tests: transaction builders, and a subscriber that mirrors the change stream.
 */
import assert from 'node:assert/strict'
import { errorCodeOf } from '#base'
import type { ChangeBatch, KeyValueRecord, LoadResult, StoredRecord, StoreEngine, Transaction } from '../engine.ts'

/**
 * An engine with an empty store. `reopen` closes it and reopens the same data; it is undefined if the engine is not
 * persistent.
 */
export interface EngineUnderTest {
  readonly engine: StoreEngine
  readonly reopen?: () => Promise<StoreEngine>
  readonly dispose: () => Promise<void>
}

/** Declares one test, which gets a fresh engine. */
export type Check = (criterion: string, body: (engine: StoreEngine, under: EngineUnderTest) => Promise<void>) => void

export const bytes = (text: string): Uint8Array => Buffer.from(text)
export const textOf = (value: Uint8Array | null): string | null => value && Buffer.from(value).toString()
export const put = (key: string, value: string, expect?: number) => ({ key, value: bytes(value), expect })
export const content = (key: string, value: string): KeyValueRecord => ({ key, value: bytes(value) })
export const drop = (key: string, expect?: number) => ({ key, value: null, expect })

export async function committed(engine: StoreEngine, transaction: Transaction): Promise<number> {
  const result = await engine.commit(transaction)
  assert.ok(result.ok, 'the transaction had a conflict')
  return result.revision
}

/** Wraps records as the input of replaceAll(). */
export async function* inBatches(
  ...batches: readonly (readonly KeyValueRecord[])[]
): AsyncGenerator<readonly KeyValueRecord[]> {
  yield* batches
}

export async function loaded(engine: StoreEngine): Promise<LoadResult & { records: StoredRecord[] }> {
  const records: StoredRecord[] = []
  return { ...(await engine.load((batch) => records.push(...batch))), records }
}

export const plain = (records: readonly StoredRecord[]) =>
  records.map(({ key, value, createRevision, modRevision }) => [key, textOf(value), createRevision, modRevision])

export function hasErrorCode(code: string) {
  return (error: unknown) => errorCodeOf(error) === code
}

/** A minimal subscriber that applies the change stream to a map, as the state does. */
export class StreamMirror {
  readonly batches: ChangeBatch[] = []
  readonly records = new Map<string, StoredRecord>()
  lost: unknown

  readonly onBatch = (batch: ChangeBatch): void => {
    assert.ok(batch.revision > (this.batches.at(-1)?.revision ?? -1), 'a batch came out of order')
    this.batches.push(batch)
    for (const { key, value, createRevision, modRevision } of batch.changes) {
      assert.equal(modRevision, batch.revision)
      if (value) this.records.set(key, { key, value, createRevision, modRevision })
      else this.records.delete(key)
    }
  }

  readonly onLost = (error: unknown): void => {
    this.lost = error
  }

  sorted(): StoredRecord[] {
    return [...this.records.values()].sort((a, b) => Buffer.compare(Buffer.from(a.key), Buffer.from(b.key)))
  }
}

export function follow(engine: StoreEngine, after: number): { follower: StreamMirror; stop: () => void } {
  const follower = new StreamMirror()
  const stop = engine.subscribe(after, follower.onBatch, follower.onLost)
  return { follower, stop }
}
