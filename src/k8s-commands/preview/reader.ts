/**
 * Reads the optional inputs of the preview, and reports those that it could not read.
 */
import { errorMessageOf } from '#base'
import { type ClusterTools, KIND_NOT_SERVED } from '../cluster/cluster-tools.ts'
import type { Finding } from '../cluster/finding.ts'
import { listObjects } from '../cluster/mesh-pods.ts'

/** Lists objects in one namespace or in all, each list once. */
export class ObjectReader {
  readonly #tools: ClusterTools
  readonly #scope: readonly string[]
  readonly #lists = new Map<string, Promise<readonly unknown[]>>()
  readonly #unread = new Set<string>()

  /** @param scope - the kubectl flags that select the namespaces */
  constructor(tools: ClusterTools, scope: readonly string[]) {
    this.#tools = tools
    this.#scope = scope
  }

  /** Whether lists cover all namespaces by default. */
  get readsAllNamespaces(): boolean {
    return this.#scope.includes('--all-namespaces')
  }

  /** Returns no objects if the kind is not installed, or cannot be read. */
  list<T>(resource: string, scope = this.#scope): Promise<readonly T[]> {
    const key = [resource, ...scope].join(' ')
    const list = this.#lists.get(key) ?? this.#read(resource, scope)
    this.#lists.set(key, list)
    // The cast is safe: the resource decides the type.
    return list as Promise<readonly T[]>
  }

  async #read(resource: string, scope: readonly string[]): Promise<readonly unknown[]> {
    try {
      return await listObjects(this.#tools, resource, ...scope)
    } catch (error) {
      this.#tools.signal.throwIfAborted()
      const message = errorMessageOf(error)
      if (!KIND_NOT_SERVED.test(message))
        this.#unread.add(`${resource} (${/\bforbidden\b/i.test(message) ? 'forbidden' : message})`)
      return []
    }
  }

  /** A warning if any list so far has failed. */
  get gaps(): readonly Finding[] {
    if (this.#unread.size === 0) return []
    const text = `could not list ${[...this.#unread].sort().join(', ')}`
    return [
      { level: 'warning', what: 'not checked', text, hint: 'run the check as a user who may list these resources' },
    ]
  }
}
