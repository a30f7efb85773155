/**
 * In-process leases, for an engine that only one process can open. The engine's file lock excludes other processes.
 *
 * Leases are granted in FIFO order. They have no TTL, because the holder is in this process and exits with it.
 */
import type { Lease, LeaseOptions } from './engine.ts'
import { storeError } from './errors.ts'

interface Claim {
  readonly holder: string
  readonly controller: AbortController
  readonly granted: () => void
}

export class LocalLeases {
  readonly #path: string
  /** The claims for each lease name: the holder first, then the waiters. */
  readonly #claims = new Map<string, Claim[]>()
  #closed = false

  /** @param path - the store path for error messages */
  constructor(path: string) {
    this.#path = path
  }

  lease(name: string, { holder }: LeaseOptions): Lease {
    let own: { claim: Claim; wait: Promise<void> } | undefined
    const acquire = async (signal?: AbortSignal): Promise<AbortSignal> => {
      signal?.throwIfAborted()
      if (this.#closed) throw storeError('STORE_CLOSED', { path: this.#path })
      if (!own || own.claim.controller.signal.aborted) own = this.#claim(name, holder)
      const { claim, wait } = own
      const cancel = () => this.#remove(name, claim, signal?.reason)
      signal?.addEventListener('abort', cancel, { once: true })
      await wait
      signal?.removeEventListener('abort', cancel)
      claim.controller.signal.throwIfAborted()
      return claim.controller.signal
    }
    return {
      name,
      acquire,
      release: async () => {
        if (own) this.#remove(name, own.claim, new DOMException(`Lease "${name}" was released`, 'AbortError'))
      },
      holder: async () => this.#claims.get(name)?.[0]?.holder,
    }
  }

  #claim(name: string, holder: string): { claim: Claim; wait: Promise<void> } {
    const { promise: wait, resolve: granted } = Promise.withResolvers<void>()
    const claim: Claim = { holder, controller: new AbortController(), granted }
    const queue = this.#claims.get(name)
    if (queue) {
      queue.push(claim)
    } else {
      this.#claims.set(name, [claim])
      granted()
    }
    return { claim, wait }
  }

  /** Removes a claim, aborts its holder or waiter, and grants the lease to the next claim. */
  #remove(name: string, claim: Claim, reason: unknown): void {
    const queue = this.#claims.get(name)
    const position = queue?.indexOf(claim) ?? -1
    if (!queue || position < 0) return
    queue.splice(position, 1)
    claim.controller.abort(reason)
    claim.granted()
    if (queue.length === 0) this.#claims.delete(name)
    else if (position === 0) queue[0]?.granted()
  }

  close(): void {
    this.#closed = true
    for (const [name, queue] of [...this.#claims]) {
      for (const claim of [...queue].reverse())
        this.#remove(name, claim, storeError('STORE_CLOSED', { path: this.#path }))
    }
  }
}
