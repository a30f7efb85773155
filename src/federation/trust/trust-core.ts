/**
 * The core of federation trust, which the other trust components build on.
 *
 * The primary's leader maintains the trust record (registration.ts). Each secondary's leader replicates it
 * (replication.ts), and every leader reports what its servers are using (reporter.ts). A change with several steps
 * waits until the reports show the previous step (waits.ts).
 */
import type { Clock, Logger, Metrics, Random } from '#base'
import { compareTrustVersions } from '#ca'
import {
  decode,
  encode,
  type FederationTrust,
  type MemberReport,
  type RotationWait,
  type ServerTrustReport,
} from '#codec'
import type { AnyOperation, CallOperation, Endpoints } from '#endpoints'
import type { GossipEvent, GossipPool } from '#gossip'
import type { State } from '#state'
import type { PrimaryIdentity } from '../replication/primary-identity.ts'
import type { LocalServers } from '../wan/local-servers.ts'
import type { WanRouter } from '../wan/router.ts'
import { isServerMemberEvent } from '../wan/servers.ts'
import { membershipError } from './errors.ts'
import type { MemberArgs } from './member-authorization.ts'
import { reconcile, watchState } from './reconcile.ts'
import { recordOperation, reportOperation } from './record-operations.ts'
import { withPrimary, withRegistered } from './registration.ts'
import { replicateTrust } from './replication.ts'
import { Reporter, type ReportSource } from './reporter.ts'
import type { RotationDriver } from './rotation/rotation-driver.ts'
import { addRotations } from './rotation/rotations.ts'
import {
  type MembersView,
  type ServerCheck,
  unsupportedMembers,
  unsupportedReason,
  type WaitOptions,
  waitingFor,
} from './waits.ts'

const CALL_TIMEOUT_MS = 15_000

export interface TrustCoreOptions {
  readonly datacenter: string
  readonly nodeName: string
  /** Whether federation through mesh gateways is enabled. Otherwise there is no record and no task runs. */
  readonly enabled: boolean
  readonly primary: () => string
}

export interface TrustCoreDependencies {
  readonly state: State
  readonly lan: GossipPool
  readonly wan: GossipPool | undefined
  readonly router: WanRouter
  readonly calls: LocalServers
  readonly identity: PrimaryIdentity
  readonly endpoints: () => Endpoints
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
  readonly metrics: Metrics
}

/** Where a task runs: on every server, on every leader, or on the leader of the primary or of a secondary. */
export type TaskPlace = 'server' | 'leader' | 'primary' | 'secondary'

/** Starts background work, which must end when the signal aborts. */
export type TrustTask = (signal: AbortSignal) => void

export class TrustCore {
  readonly datacenter: string
  readonly nodeName: string
  readonly dependencies: TrustCoreDependencies
  readonly recordOperation: ReturnType<typeof recordOperation>
  /** Where the owners of trust material register their StagedRotation. */
  readonly rotations: RotationDriver
  readonly #options: TrustCoreOptions
  readonly #reporter = new Reporter(this)
  readonly #operations: AnyOperation[] = []
  readonly #tasks: { readonly place: TaskPlace; readonly start: TrustTask }[] = []
  /** The signals of the places that this server currently is. */
  readonly #running = new Map<TaskPlace, AbortSignal>()
  readonly #listeners = new Set<() => void>()
  #retryReplication = () => {}

  constructor(options: TrustCoreOptions, dependencies: TrustCoreDependencies) {
    this.datacenter = options.datacenter
    this.nodeName = options.nodeName
    this.#options = options
    this.dependencies = dependencies
    this.recordOperation = recordOperation(dependencies.state, dependencies.endpoints)
    this.addOperations(this.recordOperation, reportOperation, ...this.#reporter.operations)
    this.rotations = addRotations(this)
    this.addTask('server', (signal) => this.#watch(signal))
    this.addTask('server', (signal) => this.#reporter.start(signal))
    this.addTask('leader', (signal) => this.#reporter.lead(signal))
    this.addReconciler('primary', 'register the members of the federation', () => this.#register())
    this.addTask('secondary', (signal) => {
      const onReplicated = (lost: readonly string[]) => this.#reporter.replicated(lost)
      this.#retryReplication = replicateTrust(this, dependencies.identity, signal, onReplicated)
    })
  }

  get primary(): string {
    return this.#options.primary()
  }

  get isPrimary(): boolean {
    return this.primary === this.datacenter
  }

  get endpoints(): Endpoints {
    return this.dependencies.endpoints()
  }

  /** Whether the primary's servers are known, and all of them serve the trust RPCs. */
  get primarySupportsTrust(): boolean {
    const servers = this.dependencies.router.servers(this.primary).filter(({ status }) => status === 'alive')
    // Before gossip has found the primary, a stored record shows that the primary has served them.
    if (servers.length === 0) return this.isPrimary || this.record() !== undefined
    return this.isPrimary || unsupportedReason(servers) === undefined
  }

  record(): FederationTrust | undefined {
    return this.dependencies.state.read((tx) => tx.federationTrust()).value
  }

  /** Returns the record for a command. @throws TRUST_NOT_FEDERATED, TRUST_PRIMARY_UNSUPPORTED, TRUST_NOT_READY */
  requireRecord(): FederationTrust {
    this.requireSupport()
    const trust = this.record()
    if (trust === undefined) throw membershipError('TRUST_NOT_READY', this)
    return trust
  }

  /** For the `checkSent` of a command. @throws TRUST_NOT_FEDERATED, TRUST_PRIMARY_UNSUPPORTED */
  requireSupport(): void {
    if (!this.#options.enabled) throw membershipError('TRUST_NOT_FEDERATED', this)
    const servers = this.isPrimary ? [] : this.dependencies.router.servers(this.primary)
    const reason = unsupportedReason(servers.filter(({ status }) => status === 'alive'))
    if (reason !== undefined) throw membershipError('TRUST_PRIMARY_UNSUPPORTED', { datacenter: this.primary, reason })
  }

  /** Changes the record in the primary. `change` may run several times. @returns the record after the change */
  async update(change: (trust: FederationTrust) => FederationTrust): Promise<FederationTrust> {
    await this.dependencies.state.write((tx) => {
      if (tx.federationTrust()?.Primary !== this.datacenter) throw membershipError('TRUST_NOT_READY', this)
      tx.updateFederationTrust(change)
    })
    return this.requireRecord()
  }

  /** Returns a member's latest report. Only the primary has reports. */
  reportOf(datacenter: string): MemberReport | undefined {
    return this.dependencies.state.read((tx) => tx.memberReports.get(datacenter)).value
  }

  get view(): MembersView {
    const { router } = this.dependencies
    return { trust: this.record(), reportOf: (name) => this.reportOf(name), serversOf: (name) => router.servers(name) }
  }

  /** In the primary, returns the members, including the primary, whose reports do not show that every server passes. */
  waitingFor(check: ServerCheck, options?: WaitOptions): readonly RotationWait[] {
    return waitingFor(this.view, check, options)
  }

  /** In the primary, returns the members that have not reported this version of the record, or a later one. */
  waitingForVersion(
    version: Pick<FederationTrust, 'Epoch' | 'Version'>,
    options?: WaitOptions,
  ): readonly RotationWait[] {
    const check: ServerCheck = (server) =>
      compareTrustVersions(server, version) < 0 ? 'has not applied the change yet' : undefined
    return this.waitingFor(check, options)
  }

  /** Returns the members that run Consul or an earlier release, and so prevent the protections that need them. */
  unsupportedMembers(): readonly RotationWait[] {
    return unsupportedMembers(this.view)
  }

  /** Adds fields to this server's report. Call reportChanged() whenever `source` would return something else. */
  contribute(source: ReportSource): void {
    this.#reporter.contribute(source)
  }

  /** Sets the source of the report's `StaleSecrets`. The leader reads it again when the record or a secret changes. */
  contributeStaleSecrets(source: () => readonly string[]): void {
    this.#reporter.staleSecrets = source
    this.#reporter.changed()
  }

  /** Returns this server's current report. */
  ownReport(): ServerTrustReport {
    return this.#reporter.own()
  }

  reportChanged(): void {
    this.#reporter.changed()
  }

  /** Returns what this datacenter authenticates with in the primary; empty if it has nothing. */
  credential(): string {
    const stored = this.dependencies.state.read((tx) => tx.trustSecrets.get('member-credential')).value
    return stored ?? this.endpoints.acl.replicationToken()
  }

  /** Calls a memberOperation() in the primary, and fills in the fields that authenticate this datacenter. */
  async callPrimary<A extends MemberArgs, R>(
    operation: CallOperation<A, R>,
    args: A,
    { signal, timeoutMs = CALL_TIMEOUT_MS }: { readonly signal?: AbortSignal; readonly timeoutMs?: number } = {},
  ): Promise<R> {
    const { primary: datacenter } = this
    const request = { ...args, Datacenter: datacenter, Member: this.datacenter, Token: this.credential() }
    const call = { datacenter, method: operation.name, body: encode(operation.args, request), timeoutMs, own: true }
    return decode(operation.reply, await this.dependencies.router.forward({ ...call, ...(signal && { signal }) }))
  }

  get operations(): readonly AnyOperation[] {
    return this.#operations
  }

  /** Registers RPC operations. Call it before the endpoints are created. */
  addOperations(...operations: readonly AnyOperation[]): void {
    this.#operations.push(...operations)
  }

  /** Registers a task, and starts it if this server is already running in that place. */
  addTask(place: TaskPlace, start: TrustTask): void {
    this.#tasks.push({ place, start })
    const signal = this.#running.get(place)
    if (signal?.aborted === false) start(signal)
  }

  /**
   * Registers work that runs at the start, after each onChange() event and every 30 seconds. Failures are retried.
   *
   * @param action - completes the log message "failed to …"
   * @returns a function that triggers another run
   */
  addReconciler(place: TaskPlace, action: string, work: (signal: AbortSignal) => Promise<void>): () => void {
    let trigger = () => {}
    this.addTask(place, (signal) => {
      trigger = reconcile(action, signal, () => work(signal), this.dependencies)
      signal.addEventListener('abort', this.onChange(trigger), { once: true })
    })
    return () => trigger()
  }

  /** Calls back when the record, a report, a trust secret, a federation state or a server's gossip status changes. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }

  /** Starts the tasks of every server. @returns a function that stops them */
  start(): () => void {
    return this.#enter(['server'])
  }

  /** Starts the leader's tasks. @returns a function that stops them */
  lead(): () => void {
    return this.#enter(['leader', this.isPrimary ? 'primary' : 'secondary'])
  }

  /** Retries what is waiting for the primary. */
  wake(): void {
    this.#retryReplication()
    this.#reporter.changed()
  }

  #enter(places: readonly TaskPlace[]): () => void {
    if (!this.#options.enabled) return () => {}
    const stop = new AbortController()
    for (const place of places) this.#running.set(place, stop.signal)
    for (const { place, start } of [...this.#tasks]) if (places.includes(place)) start(stop.signal)
    return () => stop.abort(new DOMException('the trust tasks were stopped', 'AbortError'))
  }

  #watch(signal: AbortSignal): void {
    const { state, lan, wan } = this.dependencies
    const notify = () => {
      for (const listener of [...this.#listeners]) listener()
    }
    const onGossip = (event: GossipEvent) => {
      if (!isServerMemberEvent(event)) return
      this.wake()
      notify()
    }
    const stops = [
      lan.on(onGossip),
      wan?.on(onGossip),
      watchState(
        state,
        (tx) => [
          tx.federationTrust(),
          tx.memberReports.all(),
          tx.trustSecrets.withPrefix(''),
          tx.federationStates.all(),
        ],
        notify,
      ),
    ]
    signal.addEventListener('abort', () => stops.map((stop) => stop?.()), { once: true })
  }

  /**
   * Creates the record, and enters the datacenters that have published a federation state. Gossip alone is not enough,
   * because any member can invent datacenters there.
   */
  async #register(): Promise<void> {
    const { state, clock, random } = this.dependencies
    const sources = { random, wallMs: () => clock.wallMs() }
    const registered = (trust: FederationTrust, names: readonly { readonly Datacenter: string }[]) => {
      const own = withPrimary(trust, this.datacenter, sources)
      if (own.Primary !== this.datacenter) return trust
      return names.reduce((all, { Datacenter }) => withRegistered(all, Datacenter, sources), own)
    }
    const isCurrent = state.read((tx) => {
      const trust = tx.federationTrust()
      return trust !== undefined && registered(trust, tx.federationStates.all()) === trust
    }).value
    if (isCurrent) return
    await state.write((tx) => tx.updateFederationTrust((trust) => registered(trust, tx.federationStates.all())))
  }
}
