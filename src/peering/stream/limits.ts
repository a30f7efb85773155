/**
 * What one peer may cost this datacenter.
 */
import { type Clock, sleep } from '#base'

const KIB = 1024
const MIB = 1024 * KIB

export const PEER_LIMITS = {
  services: 5000,
  /** Of all imported records, as stored. */
  totalBytes: 64 * MIB,
  instances: 10_000,
  /** Of one instance on the wire. */
  instanceBytes: 64 * KIB,
  /** Of one resource. Decoding blocks the server, and can take many times the memory of its input. */
  decodedBytes: 2 * MIB,
  /** A service's instances and gateways share a record, which must fit in one transaction. */
  storedInstancesBytes: 720 * KIB,
  storedGatewaysBytes: 192 * KIB,
  spiffeIds: 64,
  roots: 32,
  bundleBytes: 128 * KIB,
  serverAddresses: 256,
  /** Answers to the peer's resources that it has not read yet. */
  unsentAnswers: 32_768,
  burstBytes: 128 * MIB,
  bytesPerSecond: 2 * MIB,
} as const

/** What work costs in addition to its bytes. */
export const FIXED_COST_BYTES = { message: KIB, write: 16 * KIB, peeringUpdate: 2 * MIB, stream: 4 * MIB } as const

/** A token bucket. A peer that exceeds it is slowed down, and loses nothing. */
export class WorkBudget {
  readonly #clock: Clock
  #paidOffAtMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock) {
    this.#clock = clock
  }

  async spend(bytes: number, signal: AbortSignal): Promise<void> {
    const msFor = (amount: number) => (amount / PEER_LIMITS.bytesPerSecond) * 1000
    const nowMs = this.#clock.nowMs()
    // Earlier debt is paid first, so that attempts that are given up while they wait add none.
    const waitMs = this.#paidOffAtMs - nowMs - msFor(PEER_LIMITS.burstBytes)
    if (waitMs > 0) await sleep(this.#clock, waitMs, signal)
    this.#paidOffAtMs = Math.max(this.#paidOffAtMs, nowMs) + msFor(bytes)
  }
}
