/**
 * Exchanges the state of the servers' etcd members through LAN gossip tags.
 */
import type { Clock } from '#base'
import type { GossipPool } from '#gossip'
import {
  ETCD_GOSSIP_TAG,
  type EtcdServerAdvertisement,
  type EtcdStartupPhase,
  encodeEtcdTag,
  findEtcdAdvertisements,
  shouldReconcileEtcdMembers,
} from './candidates.ts'

export interface EtcdUrls {
  readonly clientUrl: string
  readonly peerUrl: string
}

/** Advertises this server's etcd phase in the LAN pool, and reads the other servers' phases. */
export class EtcdPeerDiscovery {
  readonly #own: EtcdUrls
  readonly #datacenter: string
  readonly #lan: GossipPool
  readonly #clock: Clock
  #advertisedTag = ''

  constructor(
    { own, datacenter }: { own: EtcdUrls; datacenter: string },
    { lan, clock }: { lan: GossipPool; clock: Clock },
  ) {
    this.#own = own
    this.#datacenter = datacenter
    this.#lan = lan
    this.#clock = clock
  }

  async announce(phase: EtcdStartupPhase, nonce = '', proposal = ''): Promise<void> {
    const tag = encodeEtcdTag({ ...this.#own, phase, nonce, proposal })
    if (tag === this.#advertisedTag) return
    const own = this.#lan.members().find(({ name }) => name === this.#lan.localName)
    await this.#lan.setTags({ ...own?.tags, [ETCD_GOSSIP_TAG]: tag })
    this.#advertisedTag = tag
  }

  /** Returns the other live servers that advertise an etcd phase. */
  others(): readonly EtcdServerAdvertisement[] {
    return findEtcdAdvertisements(this.#lan.members(), this.#datacenter).filter(
      ({ name }) => name !== this.#lan.localName,
    )
  }

  /** Returns the client URLs of the other servers that are etcd members. */
  memberUrls(): readonly string[] {
    return this.others().flatMap(({ phase, clientUrl }) => (phase === 'member' ? clientUrl : []))
  }

  /** Whether this server is responsible for reconciling etcd membership. */
  isReconciler(): boolean {
    const others = this.#lan.members().filter(({ name }) => name !== this.#lan.localName)
    return shouldReconcileEtcdMembers(this.#own.clientUrl, others, this.#datacenter)
  }

  isAlive(name: string): boolean {
    return this.#lan.members().some((member) => member.name === name && member.status === 'alive')
  }

  /** Resolves when the LAN pool changes, or after `atMostMs`. @throws the signal's reason */
  async changed(atMostMs: number, signal: AbortSignal): Promise<void> {
    signal.throwIfAborted()
    const { promise, resolve, reject } = Promise.withResolvers<void>()
    const onAbort = () => reject(signal.reason)
    signal.addEventListener('abort', onAbort, { once: true })
    const timer = this.#clock.after(atMostMs, resolve)
    const off = this.#lan.on((event) => {
      if (event.type.startsWith('member-')) resolve()
    })
    try {
      await promise
    } finally {
      off()
      timer.cancel()
      signal.removeEventListener('abort', onAbort)
    }
  }
}
