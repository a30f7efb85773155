/**
 * Shares a limited resource among the reporting services, so that no tenant can use up another's part.
 */
import { splitQualifiedName } from '#base'

/** The limits of a `Quota`. */
export interface QuotaLimits {
  /** What one service may use. */
  readonly perService: number
  /** Above this total, only services below their fair share get more, until the total is half as large again. */
  readonly total: number
}

const RESERVE = 1.5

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
  /** The number of services that use something, by namespace. */
  readonly #services = new Map<string, number>()
  used = 0

  constructor(limits: QuotaLimits) {
    this.#limits = limits
  }

  static account(service: string): Account {
    return { namespace: splitQualifiedName(service).namespace, used: 0 }
  }

  allows(account: Account, amount: number): boolean {
    const { perService, total } = this.#limits
    if (account.used + amount > perService || this.used + amount > total * RESERVE) return false
    if (this.used + amount <= total) return true
    const known = this.#services.get(account.namespace) ?? 0
    const namespaces = this.#services.size + (known === 0 ? 1 : 0)
    return account.used + amount <= total / namespaces / (known + (account.used === 0 ? 1 : 0))
  }

  /** @param amount - negative to give something back */
  charge(account: Account, amount: number): void {
    const change = Number(account.used + amount > 0) - Number(account.used > 0)
    account.used += amount
    this.used += amount
    if (change === 0) return
    const services = (this.#services.get(account.namespace) ?? 0) + change
    if (services === 0) this.#services.delete(account.namespace)
    else this.#services.set(account.namespace, services)
  }
}
