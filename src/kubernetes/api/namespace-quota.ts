/**
 * A quota for objects that tenants create, so that one namespace cannot use up what the whole cluster shares. Callers
 * charge the oldest object first, so that a new object never displaces one that works.
 */

export class NamespaceQuota {
  readonly #perNamespace: number
  readonly #used = new Map<string, number>()
  #free: number

  constructor(perNamespace: number, perCluster = Number.POSITIVE_INFINITY) {
    this.#perNamespace = perNamespace
    this.#free = perCluster
  }

  usedBy(namespace: string): number {
    return this.#used.get(namespace) ?? 0
  }

  /** Consumes part of the quota. @returns false, without consuming anything, if a limit would be exceeded */
  take(namespace: string, amount: number): boolean {
    const used = this.usedBy(namespace) + amount
    if (amount > this.#free || used > this.#perNamespace) return false
    this.#used.set(namespace, used)
    this.#free -= amount
    return true
  }
}
