/**
 * Fair-share quotas for the traffic store's resources, such as memory, so that one service or namespace cannot starve
 * the others.
 */
import { splitQualifiedName } from '#base'

/** The limits of a `FairShareQuota`. */
export interface QuotaLimits {
  /** The maximum usage of one service. */
  readonly perService: number
  /**
   * The soft limit for all services together. Above it, only services that are below their fair share may allocate
   * more, up to a hard limit of 125% of this value.
   */
  readonly total: number
}

const RESERVE = 0.25

/** A namespace's total usage, and the number of its services with non-zero usage. */
interface NamespaceUsage {
  used: number
  services: number
}

/** One service's current usage of a quota. */
export interface ServiceQuotaUsage {
  readonly namespace: string
  used: number
  /** Set while `used` is above 0, to save a lookup for every sample. */
  namespaceUsage: NamespaceUsage | undefined
}

/**
 * Tracks and limits each service's usage of one resource. A service's fair share is the total divided equally among
 * namespaces, and then equally among the namespace's services, so a tenant gains nothing by creating more services.
 * Nothing is evicted: usage falls only as data expires.
 */
export class FairShareQuota {
  readonly #limits: QuotaLimits
  readonly #namespaces = new Map<string, NamespaceUsage>()
  used = 0

  constructor(limits: QuotaLimits) {
    this.#limits = limits
  }

  static account(service: string): ServiceQuotaUsage {
    return { namespace: splitQualifiedName(service).namespace, used: 0, namespaceUsage: undefined }
  }

  allows(account: ServiceQuotaUsage, amount: number): boolean {
    const { perService, total } = this.#limits
    if (account.used + amount > perService) return false
    if (this.used + amount <= total) return true
    const namespace = this.#namespaces.get(account.namespace)
    const share = total / (this.#namespaces.size + (namespace === undefined ? 1 : 0))
    const services = (namespace?.services ?? 0) + (account.used === 0 ? 1 : 0)
    // A namespace that exceeds its fair share may use only half of the headroom above `total`, no matter how many
    // services it has. The other half stays available to other namespaces.
    const reserve = (namespace?.used ?? 0) + amount <= share ? RESERVE : RESERVE / 2
    return account.used + amount <= share / services && this.used + amount <= total * (1 + reserve)
  }

  /** Adds `amount` to a service's usage. A negative amount releases quota. */
  charge(account: ServiceQuotaUsage, amount: number): void {
    if (amount === 0) return
    const namespace = account.namespaceUsage ?? this.#namespaces.get(account.namespace) ?? { used: 0, services: 0 }
    if (namespace.services === 0) this.#namespaces.set(account.namespace, namespace)
    namespace.services += Number(account.used + amount > 0) - Number(account.used > 0)
    namespace.used += amount
    account.used += amount
    account.namespaceUsage = account.used > 0 ? namespace : undefined
    this.used += amount
    if (namespace.services === 0) this.#namespaces.delete(account.namespace)
  }
}
