/**
 * Runs the core of federation trust (trust-core.ts), and the tasks that the other trust components register.
 *
 * The primary's leader maintains the trust record (registration.ts). Each secondary's leader replicates it
 * (replication.ts), and every leader reports which CAs and credentials its servers are using (reporter.ts). In a
 * multi-step change, each step waits until the reports confirm that the previous step is applied
 * (blocking-datacenters.ts).
 */

import { compareTrustVersions } from '#ca'
import {
  type BlockingDatacenter,
  decode,
  encode,
  type FederationTrust,
  type MemberTrustReport,
  type ServerTrustReport,
} from '#codec'
import type { AnyOperation, CallOperation, RpcEndpoints } from '#endpoints'
import type { GossipEvent } from '#gossip'
import type { ReadTx } from '#state'
import { isServerMemberEvent } from '../wan/servers.ts'
import {
  type FederationMembersView,
  type MemberWaitOptions,
  membersFailingCheck,
  membersWithoutTrustSupport,
  type ServerReportCheck,
  trustUnsupportedReason,
} from './blocking-datacenters.ts'
import { readStoredPrimaryLocation } from './effective-primary.ts'
import { membershipError } from './errors.ts'
import type { MemberAuthArgs } from './member-authorization.ts'
import { datacentersOutsideRecord } from './members/tls-gossip.ts'
import { startReconcileLoop, watchState } from './reconcile.ts'
import { memberReportOperation, trustRecordOperation } from './record-operations.ts'
import { withKnownDatacenters, withPrimaryDatacenter } from './registration.ts'
import { replicateTrustRecord } from './replication.ts'
import { TrustReporter } from './reporter.ts'
import type { RotationDriver } from './rotation/rotation-driver.ts'
import { setUpRotations } from './rotation/rotations.ts'
import type { TrustCore, TrustCoreDependencies, TrustReportSource, TrustTask, TrustTaskRole } from './trust-core.ts'

const CALL_TIMEOUT_MS = 15_000

export interface TrustCoreOptions {
  readonly datacenter: string
  readonly nodeName: string
  /** Whether this datacenter is in a federation. Until it is, there is no trust record and no task runs. */
  readonly isActive: () => boolean
  readonly primary: () => string
}

export class TrustRuntime implements TrustCore {
  vault: TrustCore['vault']
  readonly datacenter: string
  readonly nodeName: string
  readonly dependencies: TrustCoreDependencies
  readonly recordOperation: ReturnType<typeof trustRecordOperation>
  readonly rotations: RotationDriver
  readonly #options: TrustCoreOptions
  readonly #reporter = new TrustReporter(this)
  readonly #operations: AnyOperation[] = []
  readonly #tasks: { readonly place: TrustTaskRole; readonly start: TrustTask }[] = []
  /** For each role that this server has, the signal that aborts when it loses the role. */
  readonly #running = new Map<TrustTaskRole, AbortSignal>()
  readonly #listeners = new Set<() => void>()
  #retryReplication = () => {}

  constructor(options: TrustCoreOptions, dependencies: TrustCoreDependencies) {
    this.datacenter = options.datacenter
    this.nodeName = options.nodeName
    this.#options = options
    this.dependencies = dependencies
    this.recordOperation = trustRecordOperation(dependencies.state, dependencies.endpoints)
    this.addOperations(this.recordOperation, memberReportOperation, ...this.#reporter.operations)
    this.rotations = setUpRotations(this)
    this.addTask('server', (signal) => this.#watch(signal))
    this.addTask('server', (signal) => this.#reporter.start(signal))
    this.addTask('leader', (signal) => this.#reporter.lead(signal))
    this.addReconciler('primary', 'register the members of the federation', () => this.#register())
    this.addTask('secondary', (signal) => {
      const onReplicated = () => this.#reporter.replicated()
      this.#retryReplication = replicateTrustRecord(this, dependencies.identity, signal, onReplicated)
    })
  }

  get primary(): string {
    return this.#options.primary()
  }

  get isPrimary(): boolean {
    return this.primary === this.datacenter
  }

  get endpoints(): RpcEndpoints {
    return this.dependencies.endpoints()
  }

  get primarySupportsTrust(): boolean {
    const servers = this.dependencies.router.servers(this.primary).filter(({ status }) => status === 'alive')
    // If gossip has not found the primary yet, a replicated trust record proves that the primary supports the RPCs.
    if (servers.length === 0) return this.isPrimary || this.record() !== undefined
    // An unsupported release must not count as Consul here: its evictions and its restores would go unnoticed.
    return this.isPrimary || servers.some(({ isHanse }) => isHanse)
  }

  record(): FederationTrust | undefined {
    return this.dependencies.state.read((tx) => tx.federationTrust()).value
  }

  requireRecord(): FederationTrust {
    this.requireSupport()
    const trust = this.record()
    if (trust === undefined) throw membershipError('TRUST_NOT_READY', this)
    return trust
  }

  requireSupport(): void {
    if (!this.#options.isActive()) throw membershipError('TRUST_NOT_FEDERATED', this)
    const servers = this.isPrimary ? [] : this.dependencies.router.servers(this.primary)
    const reason = trustUnsupportedReason(servers.filter(({ status, isHanse }) => status === 'alive' && !isHanse))
    if (reason !== undefined) throw membershipError('TRUST_PRIMARY_UNSUPPORTED', { datacenter: this.primary, reason })
  }

  async update(change: (trust: FederationTrust) => FederationTrust): Promise<FederationTrust> {
    await this.dependencies.state.write((tx) => {
      if (tx.federationTrust()?.Primary !== this.datacenter) throw membershipError('TRUST_NOT_READY', this)
      tx.updateFederationTrust(change)
    })
    return this.requireRecord()
  }

  reportOf(datacenter: string): MemberTrustReport | undefined {
    return this.dependencies.state.read((tx) => tx.memberReports.get(datacenter)).value
  }

  get view(): FederationMembersView {
    const { router } = this.dependencies
    return { trust: this.record(), reportOf: (name) => this.reportOf(name), serversOf: (name) => router.servers(name) }
  }

  waitingFor(check: ServerReportCheck, options?: MemberWaitOptions): readonly BlockingDatacenter[] {
    return membersFailingCheck(this.view, check, options)
  }

  waitingForVersion(
    version: Pick<FederationTrust, 'Epoch' | 'Version'>,
    options?: MemberWaitOptions,
  ): readonly BlockingDatacenter[] {
    const check: ServerReportCheck = (server) =>
      compareTrustVersions(server, version) < 0 ? 'has not applied the change yet' : undefined
    return this.waitingFor(check, options)
  }

  unsupportedMembers(): readonly BlockingDatacenter[] {
    const { direct, router } = this.dependencies
    // Consul before 1.8 publishes no federation state, so the trust record may lack a datacenter that runs it.
    const consul = direct ? router.servers().filter(({ isHanse }) => !isHanse) : []
    return [...membersWithoutTrustSupport(this.view), ...datacentersOutsideRecord(this.record(), consul)]
  }

  contribute(source: TrustReportSource): void {
    this.#reporter.contribute(source)
  }

  contributeStaleSecrets(source: () => readonly string[]): void {
    this.#reporter.staleSecrets = source
    this.#reporter.changed()
  }

  ownReport(): ServerTrustReport {
    return this.#reporter.own()
  }

  localReports(): Promise<readonly (ServerTrustReport | undefined)[]> {
    return this.#reporter.local()
  }

  reportChanged(): void {
    this.#reporter.changed()
  }

  credential(): string {
    const stored = this.dependencies.state.read((tx) => tx.trustSecrets.get('member-credential')).value
    return stored ?? this.endpoints.acl.replicationToken()
  }

  async callPrimary<A extends MemberAuthArgs, R>(
    operation: CallOperation<A, R>,
    args: A,
    { signal, timeoutMs = CALL_TIMEOUT_MS, waitsWhileBusy = false }: Parameters<TrustCore['callPrimary']>[2] = {},
  ): Promise<R> {
    const { primary: datacenter } = this
    const request = { ...args, Datacenter: datacenter, Member: this.datacenter, Token: this.credential() }
    const call = { datacenter, method: operation.name, body: encode(operation.args, request), timeoutMs, own: true }
    return decode(
      operation.reply,
      await this.dependencies.router.forward({ ...call, waitsWhileBusy, ...(signal && { signal }) }),
    )
  }

  get operations(): readonly AnyOperation[] {
    return this.#operations
  }

  addOperations(...operations: readonly AnyOperation[]): void {
    this.#operations.push(...operations)
  }

  addTask(place: TrustTaskRole, start: TrustTask): void {
    this.#tasks.push({ place, start })
    const signal = this.#running.get(place)
    if (signal?.aborted === false) start(signal)
  }

  addReconciler(place: TrustTaskRole, action: string, work: (signal: AbortSignal) => Promise<void>): () => void {
    let trigger = () => {}
    this.addTask(place, (signal) => {
      trigger = startReconcileLoop(action, signal, () => work(signal), this.dependencies)
      signal.addEventListener('abort', this.onChange(trigger), { once: true })
    })
    return () => trigger()
  }

  onChange(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }

  /** Starts the tasks that run on every server. @returns a function that stops them */
  start(): () => void {
    return this.#enter(['server'])
  }

  /** Starts the leader's tasks. @returns a function that stops them */
  lead(): () => void {
    return this.#enter(['leader', this.isPrimary ? 'primary' : 'secondary'])
  }

  /** Immediately retries replicating the trust record and reporting to the primary. */
  wake(): void {
    this.#retryReplication()
    this.#reporter.changed()
  }

  #enter(places: readonly TrustTaskRole[]): () => void {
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
          tx.dataSet(),
        ],
        notify,
      ),
    ]
    signal.addEventListener('abort', () => stops.map((stop) => stop?.()), { once: true })
  }

  /**
   * Creates the trust record, and registers a member for every known datacenter.
   * Appearing in gossip is not enough, because any member can announce fake datacenters through gossip.
   */
  async #register(): Promise<void> {
    const { state, clock, random } = this.dependencies
    const sources = { random, wallMs: () => clock.wallMs() }
    const registered = (trust: FederationTrust, tx: ReadTx) => {
      const own = withPrimaryDatacenter(trust, this.datacenter, sources)
      if (own.Primary !== this.datacenter) return trust
      return withKnownDatacenters(own, tx, sources)
    }
    const isCurrent = state.read((tx) => {
      const trust = tx.federationTrust()
      return trust !== undefined && registered(trust, tx) === trust
    }).value
    if (isCurrent) return
    await state.write((tx) => {
      // A primary that has just redeemed an invitation must not take over the record that came with it.
      if ((readStoredPrimaryLocation(tx)?.Datacenter ?? this.datacenter) !== this.datacenter) return
      tx.updateFederationTrust((trust) => registered(trust, tx))
    })
  }
}
