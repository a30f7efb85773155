/**
 * Runs the steps of the rotation in the trust record, on the primary's leader.
 *
 * All progress is in the store, so a rotation needs no client, and the next leader continues with the same step.
 */
import {
  errorMessageOf,
  escapeControlCharacters,
  type Logger,
  type RetryDependencies,
  RetryLoop,
  type RetryPolicy,
} from '#base'
import type { BlockingDatacenter, TrustRotation } from '#codec'
import type { State, WriteTx } from '#state'
import type { StagedRotation } from '../staged-rotation.ts'
import { possiblyRestartingMembers } from './restarts.ts'
import {
  nextRotationStep,
  type PendingRotationStep,
  type RotationTarget,
  runningRotation,
  withRotationStepDone,
} from './rotation-record.ts'

/** How soon a waiting step runs again if neither the trust record nor a report changes. */
const POLL_MS = 1_000
/** The debounce ensures that a stream of reports cannot keep the leader busy. */
const RETRY: RetryPolicy = { name: 'rotation', minMs: 250, maxMs: POLL_MS, debounceMs: 50 }
/**
 * Minimum interval between updates of a step's `WaitingFor` text when only a duration in the text has changed. Each
 * update is replicated to all datacenters and printed by the CLI.
 */
const REFRESH_MS = 60_000
const MAX_WAITS = 64
const MAX_REASON_LENGTH = 400

export interface RotationDriverDependencies extends RetryDependencies {
  readonly state: State
  /** Returns the members that have not applied the latest trust record, or whose Kubernetes Secrets are out of date. */
  readonly unsettled: () => readonly BlockingDatacenter[]
  readonly log: Logger
}

const withoutDurations = (waits: TrustRotation['WaitingFor']) =>
  JSON.stringify(waits).replaceAll(/[\d.]+ (?:ms|s|min|h)\b/g, '')

/** The registry of StagedRotations, and the leader task that runs them. */
export class RotationDriver {
  readonly #dependencies: RotationDriverDependencies
  readonly #registered = new Map<string, StagedRotation>()
  #recordedAtMs = Number.NEGATIVE_INFINITY

  constructor(dependencies: RotationDriverDependencies) {
    this.#dependencies = dependencies
  }

  register(target: RotationTarget, rotation: StagedRotation): void {
    this.#registered.set(target, rotation)
  }

  /** Returns the rotation steps registered for a target, or undefined if this server does not support the target. */
  rotationOf(target: string): StagedRotation | undefined {
    return this.#registered.get(target)
  }

  /**
   * Drives rotations until the signal aborts. Does nothing unless the trust record lists this datacenter as the
   * primary.
   */
  async run(signal: AbortSignal): Promise<void> {
    const { state, log } = this.#dependencies
    const loop = new RetryLoop(RETRY, this.#dependencies)
    let unwatch = () => {}
    const attempt = async () => {
      unwatch()
      const { value: rotation, watch } = state.read((tx) => {
        const trust = tx.federationTrust()
        const running = trust?.Primary === state.datacenter ? runningRotation(trust) : undefined
        // Read the member reports only to add them to the watch, because most steps wait for a report.
        if (running) tx.memberReports.all()
        return running
      })
      unwatch = watch.onFire(() => loop.trigger())
      if (rotation === undefined) return Number.POSITIVE_INFINITY
      return (await this.#advance(rotation, signal)) ? 0 : POLL_MS
    }
    await loop.run(signal, attempt, ({ reason }) =>
      log.warn('failed to record the progress of the rotation', { error: reason }),
    )
    unwatch()
  }

  /** Runs the current step once, and records the result. @returns whether the step is complete */
  async #advance(rotation: TrustRotation, signal: AbortSignal): Promise<boolean> {
    const { state, clock, log } = this.#dependencies
    const step = nextRotationStep(rotation)
    const waits = step ? await this.#attempt(rotation, step, signal) : []
    if (signal.aborted) return false
    if (waits.length > 0) {
      await this.#recordWaits(rotation, waits)
      return false
    }
    const { value: isRecorded } = await state.write((tx) => {
      const stored = this.#sameStep(tx, rotation)
      if (stored === undefined) return false
      if (step?.stage === 'retire') this.rotationOf(step.target)?.end?.(tx)
      return tx.updateFederationTrust((trust) => ({ ...trust, Rotation: withRotationStepDone(stored, clock.wallMs()) }))
    })
    if (isRecorded) log.info('rotation step complete', { rotation: rotation.ID, step: step?.name })
    return true
  }

  async #attempt(
    rotation: TrustRotation,
    step: PendingRotationStep,
    signal: AbortSignal,
  ): Promise<readonly BlockingDatacenter[]> {
    const { state, unsettled, clock } = this.#dependencies
    const Datacenter = state.datacenter
    const staged = this.rotationOf(step.target)
    if (staged === undefined || step.stage === undefined) {
      return [{ Datacenter, Reason: `its leader cannot run the step "${step.name}"` }]
    }
    // Wait for the Kubernetes Secrets to be updated before removing the old keys, tokens or CAs. A pod that starts from
    // an outdated Secret still depends on them.
    const secrets = () => (step.stage === 'retire' ? unsettled() : [])
    const obstacles = () => [
      ...possiblyRestartingMembers(state.read((tx) => tx.federationTrust()).value, clock.wallMs()),
      ...secrets(),
    ]
    try {
      const before = obstacles()
      if (before.length > 0) return before
      const waits = await staged[step.stage]({ id: step.materialId, compromised: rotation.Compromised, signal })
      return waits.length > 0 ? waits : obstacles()
    } catch (error) {
      return [{ Datacenter, Reason: errorMessageOf(error) }]
    }
  }

  async #recordWaits(rotation: TrustRotation, waits: readonly BlockingDatacenter[]): Promise<void> {
    const WaitingFor = waits.slice(0, MAX_WAITS).map(({ Datacenter, Reason }) => ({
      Datacenter,
      Reason: escapeControlCharacters(Reason.slice(0, MAX_REASON_LENGTH)),
    }))
    const { state, clock } = this.#dependencies
    const isSame = withoutDurations(WaitingFor) === withoutDurations(rotation.WaitingFor)
    if (isSame && clock.nowMs() < this.#recordedAtMs + REFRESH_MS) return
    this.#recordedAtMs = clock.nowMs()
    await state.write((tx) => {
      const trust = tx.federationTrust()
      const stored = this.#sameStep(tx, rotation)
      // Do not increment the version. A step may be waiting for members to apply the latest version, and each progress
      // update would make them all outdated again.
      if (trust && stored) tx.putFederationTrust({ ...trust, Rotation: { ...stored, WaitingFor } })
    })
  }

  /** Returns the stored rotation, unless it was superseded, or advanced by another leader, while the step ran. */
  #sameStep(tx: WriteTx, { ID, Done }: TrustRotation): TrustRotation | undefined {
    const trust = tx.federationTrust()
    const stored = trust?.Primary === this.#dependencies.state.datacenter ? runningRotation(trust) : undefined
    return stored?.ID === ID && stored.Done === Done ? stored : undefined
  }
}
