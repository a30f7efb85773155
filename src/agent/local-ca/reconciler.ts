/**
 * Keeps a running server's local certificates current: it renews them (certificates.ts), follows the steps of
 * `hanse federation rotate local-ca`, and reports its progress.
 *
 * Any server that has the CA's key advances the state, and the others read it from the store. On Kubernetes no server
 * has the key: the controller changes the mounted files.
 */
import type { Clock, Timer } from '#base'
import {
  advanceLocalCa,
  hasReachedLocalCaStep,
  isCaOfRotation,
  isInLineage,
  isRotatableCa,
  type LocalCaState,
  type LocalCaStep,
} from '#ca'
import {
  advertiseTrustedCas,
  controllerRotatesLocalCa,
  type LocalCaAbility,
  localCaStepName,
  localCaStepOf,
  startReconcileLoop,
} from '#federation'
import type { ServerCore } from '../core/server-core.ts'
import { agentsAgainstLocalCaRotation, agentsBehindLocalCaRotation } from '../members/client-members.ts'
import type { ConfigWithTlsIdentities } from '../settings.ts'
import { findConfiguredCa, needsRenewal } from './certificates.ts'
import { readLocalCaState, writeLocalCaState } from './files.ts'

/** The state's key in the `trustSecrets` table, which is not replicated. */
const SECRET = 'local-ca'
/** Thousands of agents may change at once. */
const AGENTS_CHECK_DELAY_MS = 250

interface Dependencies {
  readonly core: ServerCore
  readonly settings: ConfigWithTlsIdentities
  /** Derives the identities again, and uses them. */
  readonly reloadTls: () => Promise<void>
  readonly clock: Clock
}

/** Runs on every server, from its construction until stop(). */
export class LocalCaReconciler {
  /** Runs the reconciler soon. */
  readonly trigger: () => void
  readonly #dependencies: Dependencies
  readonly #dataDir: string
  readonly #stop = new AbortController()
  #state: LocalCaState | undefined
  #report = { LocalCA: '', LocalCAStep: '', LocalCAAgents: '' }
  #agentsCheck: Timer | undefined

  constructor(dependencies: Dependencies) {
    this.#dependencies = dependencies
    this.#dataDir = dependencies.settings.config.dataDir
    this.#state = readLocalCaState(this.#dataDir)
    const { trust } = dependencies.core.federation
    const { signal } = this.#stop
    this.trigger = startReconcileLoop('update the local certificates', signal, () => this.#run(), trust.dependencies)
    signal.addEventListener('abort', trust.onChange(this.trigger), { once: true })
    const unsubscribe = dependencies.core.gossip.lan.on((event) => {
      if (!('members' in event)) return
      this.#agentsCheck ??= dependencies.clock.after(AGENTS_CHECK_DELAY_MS, () => {
        this.#agentsCheck = undefined
        if (this.#awaitedAgents(localCaStepOf(trust.record()?.Rotation)) !== this.#report.LocalCAAgents) this.trigger()
      })
    })
    signal.addEventListener('abort', unsubscribe, { once: true })
    trust.contribute(() => this.#report)
  }

  stop(): void {
    this.#stop.abort()
    this.#agentsCheck?.cancel()
  }

  async #run(): Promise<void> {
    const { core, settings, reloadTls } = this.#dependencies
    const { trust } = core.federation
    // Renewal comes first, because the store may be unavailable for lack of it.
    if (this.#isRenewalDue()) {
      await reloadTls()
      trust.dependencies.log.warn('renewed a certificate in memory; replace its file too if other programs read it')
    }
    if (!settings.server) return
    // The report must describe the step that this run has applied.
    const step = localCaStepOf(trust.record()?.Rotation)
    const state = await this.#advance(settings.server.certPem, step)
    if (state) writeLocalCaState(this.#dataDir, state)
    if (state && JSON.stringify(state) !== JSON.stringify(this.#state)) {
      await reloadTls()
      this.#state = state
    }
    const identity = settings.server
    await advertiseTrustedCas(core.gossip.lan, identity.caPem)
    core.store.etcd?.updateTlsFiles()
    // An operator who replaces the CA by hand also restarts the servers, and does not take the lease for that.
    if (step || state) await core.store.etcd?.loadCas(core.engine, this.#stop.signal)
    const LocalCAAgents = this.#awaitedAgents(step)
    const LocalCAStep = step && !LocalCAAgents && hasReachedLocalCaStep(identity, step) ? localCaStepName(step) : ''
    // A datacenter that has begun follows all steps, so the primary must keep waiting for it.
    const LocalCA = step && isCaOfRotation(state?.lineage.at(-1), step.id) ? 'able' : this.#ability(identity.certPem)
    const report = { LocalCA, LocalCAStep, LocalCAAgents }
    if (JSON.stringify(report) === JSON.stringify(this.#report)) return
    this.#report = report
    trust.reportChanged()
  }

  /**
   * An agent that is down holds up only the end of the last step, so that it cannot keep a stolen CA in use. An agent
   * that cannot follow holds up the steps before it, which do it no harm.
   */
  #awaitedAgents(step: LocalCaStep | undefined): string {
    const { core, settings } = this.#dependencies
    const isRetired = step?.stage === 'retire' && settings.server && hasReachedLocalCaStep(settings.server, step)
    return isRetired
      ? agentsBehindLocalCaRotation(core.gossip.lan, step.id)
      : agentsAgainstLocalCaRotation(core.gossip.lan)
  }

  #signerOf(certPem: string) {
    const rotated = this.#state && isInLineage(this.#state, certPem) ? this.#state.signer : undefined
    return rotated ?? findConfiguredCa(this.#dependencies.settings.config, certPem)
  }

  #rotatableCaOf(certPem: string) {
    const ca = this.#dataDir === '' ? undefined : this.#signerOf(certPem)
    return ca && isRotatableCa(ca.certPem) ? ca : undefined
  }

  #isRenewalDue(): boolean {
    const { settings, clock } = this.#dependencies
    return [settings.server, settings.https, settings.grpc].some(
      (each) => each && needsRenewal(each.certPem, () => this.#signerOf(each.certPem), clock),
    )
  }

  #ability(certPem: string): LocalCaAbility {
    const { state } = this.#dependencies.core
    const hasClients = agentsAgainstLocalCaRotation(this.#dependencies.core.gossip.lan) !== ''
    if (state.read(controllerRotatesLocalCa).value) return hasClients ? 'unsafe' : 'able'
    if (hasClients) return 'clients'
    return this.#rotatableCaOf(certPem) ? 'able' : 'no-key'
  }

  /** Brings the stored state to the step. @returns the newest state that concerns this server */
  async #advance(certPem: string, step: ReturnType<typeof localCaStepOf>): Promise<LocalCaState | undefined> {
    const { core, clock } = this.#dependencies
    if (this.#dataDir === '') return undefined
    const text = core.state.read((tx) => tx.trustSecrets.get(SECRET)).value
    const stored: LocalCaState | undefined = text === undefined ? undefined : JSON.parse(text)
    // A restored store can be older than this server's copy.
    const [current] = [stored, this.#state]
      .flatMap((each) => (each && isInLineage(each, certPem) ? each : []))
      .sort((a, b) => b.serial - a.serial)
    // Servers with unrelated CAs must not take turns to overwrite the state.
    const hasBegun = step && isCaOfRotation(stored?.lineage.at(-1), step.id)
    const mayAdvance = step && (hasBegun ? current === stored : this.#ability(certPem) === 'able')
    const next = mayAdvance ? advanceLocalCa(current, this.#rotatableCaOf(certPem), step, clock) : current
    if (!next || (next === current && next.serial <= (stored?.serial ?? 0))) return next
    await core.state.write((tx) => {
      if (tx.trustSecrets.get(SECRET) === text) tx.putTrustSecret(SECRET, JSON.stringify(next))
    })
    // The next run reads whichever server's write has won.
    this.trigger()
    return current
  }
}
