/**
 * Shares a limited resource among the reporting services, so that no tenant can use up another's part.
 */
import { splitQualifiedName } from '#base'

/** The limits of a `Quota`. */
export interface QuotaLimits {
  /** What one service may use. */
  readonly perService: number
  /** Above this total, only services below their fair share get more, until the total is a quarter larger. */
  readonly total: number
}

const RESERVE = 0.25

/** What one service uses. */
export interface Account {
  readonly namespace: string
  used: number
}

/**
 * A fair share is an equal part for each namespace, divided equally among its services: a tenant gains nothing by
 * creating more services. Nothing is ever taken from a service; what it uses expires.
 */
export class Quota {
  readonly #limits: QuotaLimits
  /** What each namespace uses, and how many of its services use something. */
  readonly #namespaces = new Map<string, { used: number; services: number }>()
  used = 0

  constructor(limits: QuotaLimits) {
    this.#limits = limits
  }

  static account(service: string): Account {
    return { namespace: splitQualifiedName(service).namespace, used: 0 }
  }

  allows(account: Account, amount: number): boolean {
    const { perService, total } = this.#limits
    if (account.used + amount > perService) return false
    if (this.used + amount <= total) return true
    const namespace = this.#namespaces.get(account.namespace)
    const share = total / (this.#namespaces.size + (namespace === undefined ? 1 : 0))
    const services = (namespace?.services ?? 0) + (account.used === 0 ? 1 : 0)
    // A namespace that is over its share leaves half of the reserve to the others, however many services it adds.
    const reserve = (namespace?.used ?? 0) + amount <= share ? RESERVE : RESERVE / 2
    return account.used + amount <= share / services && this.used + amount <= total * (1 + reserve)
  }

  /** @param amount - negative to give something back */
  charge(account: Account, amount: number): void {
    const namespace = this.#namespaces.get(account.namespace) ?? { used: 0, services: 0 }
    if (namespace.services === 0) this.#namespaces.set(account.namespace, namespace)
    namespace.services += Number(account.used + amount > 0) - Number(account.used > 0)
    namespace.used += amount
    account.used += amount
    this.used += amount
    if (namespace.services === 0) this.#namespaces.delete(account.namespace)
  }
}
