/**
 * The expiry of the certificates that users supply to gateways, which Hanse does not renew.
 */
import { HOUR_MS } from '#base'
import { type CertificateExpiry, expiryOf } from './expiry.ts'

/** A certificate that a user has supplied, as one gateway instance serves it. */
export interface SuppliedCertificate {
  /** The gateway's service name. */
  readonly gateway: string
  readonly name: string
  /** Unset for a file, because Envoy reports only its expiry. */
  readonly notBeforeMs?: number
  /** Set unless `unknownReason` is. */
  readonly notAfterMs?: number
  readonly unknownReason?: string
  /** Whether its expiry is never a problem of the datacenter. */
  readonly isAdvisory?: boolean
}

/** A gateway that reconnects or restarts does not make its certificates count as new. */
const REMEMBER_MS = HOUR_MS
const MAX_REMEMBERED = 10_000

/**
 * Lists supplied certificates by gateway. A file's lifetime counts from when this server first saw it, because a fixed
 * notice would report a short-lived certificate all the time.
 */
export class SuppliedExpiryTracker {
  readonly #seen = new Map<string, { readonly firstMs: number; lastMs: number }>()

  /** If a gateway's instances serve different certificates under one name, the first to expire is listed. */
  list(certificates: readonly SuppliedCertificate[], nowMs: number): readonly CertificateExpiry[] {
    for (const [key, { lastMs }] of this.#seen) if (nowMs - lastMs > REMEMBER_MS) this.#seen.delete(key)
    const found = new Map<string, CertificateExpiry>()
    for (const { gateway, name: own, notAfterMs, isAdvisory = false, ...known } of certificates) {
      if (notAfterMs === undefined) continue
      const name = `${gateway}/${own}`
      const { notBeforeMs = Math.min(notAfterMs, this.#firstSeenMs(`${notAfterMs} ${name}`, nowMs)) } = known
      if (notAfterMs < (found.get(name)?.notAfterMs ?? Number.POSITIVE_INFINITY))
        found.set(name, {
          ...expiryOf('gateway', { name, serial: '', keyId: '', notBeforeMs, notAfterMs }, nowMs, true),
          isAdvisory,
        })
    }
    return [...found.values()]
  }

  #firstSeenMs(key: string, nowMs: number): number {
    const seen = this.#seen.get(key)
    if (seen) seen.lastMs = nowMs
    else if (this.#seen.size < MAX_REMEMBERED) this.#seen.set(key, { firstMs: nowMs, lastMs: nowMs })
    return seen?.firstMs ?? nowMs
  }
}
