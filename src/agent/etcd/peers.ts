/**
 * What this server and the others of its datacenter tell each other of their members of etcd, through the LAN pool.
 */
import type { Clock } from '#base'
import type { GossipPool } from '#gossip'
import { candidatesAmong, ETCD_TAG, type EtcdCandidate, type EtcdPhase, looksAfterEtcd, tagOf } from './candidates.ts'

export interface EtcdUrls {
  readonly clientUrl: string
  readonly peerUrl: string
}

/** Tells the LAN pool how far this server has come with its member of etcd, and knows what the others say. */
export class EtcdPeers {
  readonly #own: EtcdUrls
  readonly #datacenter: string
  readonly #lan: GossipPool
  readonly #clock: Clock
  #told = ''

  constructor(
    { own, datacenter }: { own: EtcdUrls; datacenter: string },
    { lan, clock }: { lan: GossipPool; clock: Clock },
  ) {
    this.#own = own
    this.#datacenter = datacenter
    this.#lan = lan
    this.#clock = clock
  }

  async announce(phase: EtcdPhase, nonce = '', proposal = ''): Promise<void> {
    const tag = tagOf({ ...this.#own, phase, nonce, proposal })
    if (tag === this.#told) return
    const own = this.#lan.members().find(({ name }) => name === this.#lan.localName)
    await this.#lan.setTags({ ...own?.tags, [ETCD_TAG]: tag })
    this.#told = tag
  }

  /** The others that are alive and tell how far they are. */
  others(): readonly EtcdCandidate[] {
    return candidatesAmong(this.#lan.members(), this.#datacenter).filter(({ name }) => name !== this.#lan.localName)
  }

  /** Client URLs of the others that are members. */
  memberUrls(): readonly string[] {
    return this.others().flatMap(({ phase, clientUrl }) => (phase === 'member' ? clientUrl : []))
  }

  /** Whether this server is the one that looks after the members for all. */
  looksAfterAll(): boolean {
    const others = this.#lan.members().filter(({ name }) => name !== this.#lan.localName)
    return looksAfterEtcd(this.#own.clientUrl, others, this.#datacenter)
  }

  isAlive(name: string): boolean {
    return this.#lan.members().some((member) => member.name === name && member.status === 'alive')
  }

  /** Resolves when the pool has changed, at the latest after `atMostMs`. @throws the reason of the signal */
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
