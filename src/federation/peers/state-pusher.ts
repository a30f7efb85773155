/**
 * A secondary's leader task that pushes its own federation state and service records to each other secondary, for as
 * long as the primary does not carry them. See docs/decisions/0045-secondaries-push-their-states.md.
 */
import { RetryLoop, type RetryPolicy } from '#base'
import { findActiveFederationMember } from '#ca'
import { decode, encode, PushStateRequest, PushStateResponse } from '#codec'
import { hashSumOfRecords } from '#endpoints'
import type { FederationDependencies, FederationOptions } from '../dependencies.ts'
import type { FederationStateAntiEntropy, Publication } from '../gateways/federation-states.ts'
import type { ReplicationManager } from '../replication/replicators.ts'
import { primaryLacks } from '../wan/feature-gates.ts'
import { supports } from '../wan/peer-features.ts'
import type { WanRouter } from '../wan/router.ts'
import { PeerSync } from './peer-sync.ts'
import { PUSH_STATE_METHOD } from './push-operation.ts'
import { isCutOffFromPrimary, PUSH_INTERVAL_MS, type PushedStates, STATE_REPLICATION } from './pushed-states.ts'

/** How often the task checks which secondaries need pushes. */
const CHECK_INTERVAL_MS = 1_000
const CALL_TIMEOUT_MS = 10_000
const RETRY: RetryPolicy = { name: 'state_push', minMs: 250, maxMs: PUSH_INTERVAL_MS, debounceMs: 250 }

interface Dependencies extends FederationDependencies {
  readonly router: WanRouter
  readonly replicators: ReplicationManager
  readonly pushedStates: PushedStates
  readonly antiEntropy: Pick<FederationStateAntiEntropy, 'read' | 'isFailing'>
  /** Whether all servers of the primary store service records; undefined while none of them is known. */
  readonly storesRecords: () => boolean | undefined
}

export class StatePusher {
  readonly #options: FederationOptions
  readonly #dependencies: Dependencies
  readonly #peers = new Map<string, { readonly loop: RetryLoop; readonly stop: AbortController }>()
  /** The secondaries whose pushes this datacenter needs. */
  #wanted: ReadonlySet<string> = new Set()
  /** The publication that all peers' loops share; undefined after a change. */
  #own: Publication | undefined
  /** These outlast `#own`, because a loop that has pushed everything reads again only when it is triggered. */
  #watching: readonly (() => void)[] = []
  #isCutOff = false
  #stopTimers = () => {}
  #isComparing = false

  constructor(options: FederationOptions, dependencies: Dependencies) {
    this.#options = options
    this.#dependencies = dependencies
  }

  start(): void {
    const { clock, pushedStates } = this.#dependencies
    pushedStates.beginLeadership()
    const timers = [
      clock.every(CHECK_INTERVAL_MS, () => this.#selectPeers()),
      clock.every(PUSH_INTERVAL_MS, () => void this.#compareWithPrimary()),
    ]
    this.#stopTimers = () => {
      for (const timer of timers) timer.cancel()
    }
  }

  stop(): void {
    this.#stopTimers()
    this.#setPeers(new Set())
    this.#unwatch()
  }

  /** Pushes again, because this datacenter's state or services have changed. */
  trigger(): void {
    this.#own = undefined
    for (const { loop } of this.#peers.values()) loop.trigger()
  }

  #unwatch(): void {
    for (const cancel of this.#watching) cancel()
    this.#watching = []
  }

  #read(): Publication {
    if (this.#own) return this.#own
    const own = this.#dependencies.antiEntropy.read()
    this.#own = own
    this.#unwatch()
    this.#watching = own.watches.map((watch) => watch.onFire(() => this.trigger()))
    return own
  }

  #selectPeers(): void {
    const { router, pushedStates, antiEntropy } = this.#dependencies
    const { datacenter, primaryDatacenter } = this.#options
    // Subsets and instance routing also change with time.
    this.#own = undefined
    const others = new Set(router.servers().map((server) => server.datacenter))
    for (const name of [datacenter, primaryDatacenter]) others.delete(name)
    const isCutOff = isCutOffFromPrimary(this.#options, this.#dependencies)
    // A pushed state must stay current until the primary's equals it. Consul may never store an equal one.
    const pushed = primaryLacks(this.#options, router, 'hanseExtensions') ? [] : pushedStates.list()
    this.#wanted = isCutOff ? others : new Set(pushed.map(({ Datacenter }) => Datacenter))
    this.#isCutOff = isCutOff || antiEntropy.isFailing
    const isDue = (name: string) => this.#isCutOff || this.#wanted.has(name) || pushedStates.wantsPushes(name)
    this.#setPeers(new Set([...others].filter((name) => isDue(name) && this.#canPushTo(name))))
  }

  /** Failed servers count only if none is alive: they may be replaced. */
  #canPushTo(name: string): boolean {
    const { state, router, link, storesRecords } = this.#dependencies
    // Without TLS, no certificate names this datacenter, and the receiver would refuse every push.
    if (link.direct?.tls().verifyOutgoing === false) return false
    const { datacenter } = this.#options
    const [trust, own] = state.read((tx) => [tx.federationTrust(), tx.federationStates.get(datacenter)] as const).value
    const all = router.servers(name)
    const alive = all.filter(({ status }) => status === 'alive')
    return (
      (storesRecords() ?? own?.HasServiceRecords ?? true) &&
      findActiveFederationMember(trust, name) !== undefined &&
      (alive.length > 0 ? alive : all).every((server) => supports(server, 'hanseExtensions'))
    )
  }

  #setPeers(names: ReadonlySet<string>): void {
    for (const [name, { stop }] of this.#peers) {
      if (names.has(name)) continue
      stop.abort(new Error('the datacenter no longer needs pushes'))
      this.#peers.delete(name)
    }
    for (const name of names) if (!this.#peers.has(name)) this.#startPushing(name)
  }

  #startPushing(datacenter: string): void {
    const { router, clock, log } = this.#dependencies
    const [loop, stop] = [new RetryLoop(RETRY, this.#dependencies), new AbortController()]
    const { signal } = stop
    this.#peers.set(datacenter, { loop, stop })
    const sync = new PeerSync({
      read: () => {
        signal.throwIfAborted()
        return this.#read()
      },
      push: async ({ state, records }, more) => {
        const request = PushStateRequest.of({
          State: { ...state, UpdatedAt: new Date(clock.wallMs()).toISOString() },
          ServicesDigest: hashSumOfRecords(records),
          IsCutOff: this.#isCutOff,
          WantsPushes: this.#wanted.has(datacenter),
          ...more,
        })
        const call = { method: PUSH_STATE_METHOD, body: encode(PushStateRequest, request), timeoutMs: CALL_TIMEOUT_MS }
        const reply = await router.forward({ datacenter, signal, own: true, repeatable: true, ...call })
        return decode(PushStateResponse, reply)
      },
    })
    void loop.run(
      signal,
      async () => ((await sync.step()) ? 0 : PUSH_INTERVAL_MS),
      ({ level, reason }) =>
        log[level]('failed to push the federation state to another secondary', { datacenter, error: reason }),
    )
  }

  /** A push can make a state equal to the primary's, which no blocking query reports. */
  async #compareWithPrimary(): Promise<void> {
    const { pushedStates, replicators } = this.#dependencies
    if (this.#isComparing || !pushedStates.isComparisonDue()) return
    this.#isComparing = true
    await replicators.replicateNow(STATE_REPLICATION)
    this.#isComparing = false
  }
}
