/**
 * A test engine that delays its change stream, to simulate a lagging server.
 */
import type { ChangeBatch, StoreEngine } from '../engine.ts'

/** An engine whose stream is paused until it is resumed. */
export interface Lagging {
  readonly engine: StoreEngine
  /** Resolves when a transaction is submitted. */
  readonly committing: Promise<void>
  resume(): void
}

export function lagging(engine: StoreEngine): Lagging {
  const committing = Promise.withResolvers<void>()
  const held: ChangeBatch[] = []
  let deliver: ((batch: ChangeBatch) => void) | undefined
  let isHeld = true
  return {
    engine: new Proxy(engine, {
      get(target, name) {
        if (name === 'subscribe') {
          return (...[after, onBatch, onLost]: Parameters<StoreEngine['subscribe']>) => {
            deliver = onBatch
            return target.subscribe(after, (batch) => (isHeld ? void held.push(batch) : onBatch(batch)), onLost)
          }
        }
        if (name === 'commit') committing.resolve()
        const member: unknown = Reflect.get(target, name)
        return typeof member === 'function' ? member.bind(target) : member
      },
    }),
    committing: committing.promise,
    resume() {
      isHeld = false
      for (const batch of held.splice(0)) deliver?.(batch)
    },
  }
}
