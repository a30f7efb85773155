/**
 * Watches a single etcd key. Callers must also be able to poll the key, because the stream may break or stall.
 */
import { ETCD_EVENT_DELETE, type EtcdKeyValue, type EtcdWatchReply } from '#codec'
import type { EtcdClient } from './client.ts'
import { watchRpc } from './methods.ts'

export interface KeyWatchHandlers {
  /** Called once the watch is established. */
  readonly onBegin: () => void
  /** Called with the key's new state, or undefined if it was deleted. */
  readonly onChange: (kv: EtcdKeyValue | undefined) => void
  /** Called once when the stream breaks. No further callbacks follow. */
  readonly onBreak: () => void
}

/**
 * Reports every change to a key after a revision.
 *
 * @returns a function that cancels the watch
 */
export function watchKey(client: EtcdClient, key: string, after: number, handlers: KeyWatchHandlers): () => void {
  const { stream } = client.stream(watchRpc)
  let over = false
  const end = () => {
    over = true
    stream.cancel()
  }
  const broke = () => {
    if (over) return
    end()
    handlers.onBreak()
  }
  stream.on('data', ({ header, events, canceled }: EtcdWatchReply) => {
    if (over) return
    try {
      if (header) client.check(header)
    } catch {
      // A different etcd cluster responded. Treat the stream as broken; the next etcd request will report the error.
      return broke()
    }
    if (canceled) return broke()
    handlers.onBegin()
    for (const { type, kv } of events ?? [])
      handlers.onChange(type === ETCD_EVENT_DELETE ? undefined : (kv ?? undefined))
  })
  stream.on('error', broke)
  stream.on('end', broke)
  stream.write({ create: { key, rangeEnd: '', startRevision: after + 1, fragment: false } })
  return end
}
