/**
 * The steps in which one kind of trust material is replaced without a failed call. This file contains only types.
 *
 * The primary's leader runs the steps in the order in which they are declared. Every step is idempotent and keeps its
 * progress in the store, because another leader may repeat the step. A rotation can be superseded at any step, so
 * `distribute` may find the material of an unfinished rotation with another ID, and `retire` withdraws that too.
 */
import type { RotationWait } from '#codec'
import type { WriteTx } from '#state'

/** The rotation that a step belongs to. */
export interface RotationRun {
  /** The ID of the rotation, which identifies the new material. */
  readonly id: string
  /** Whether the old material is in an attacker's hands. */
  readonly compromised: boolean
  /** Aborts when this server loses leadership. */
  readonly signal: AbortSignal
}

/** Does what can be done now. @returns what the step is still waiting for; empty once the step is complete */
export type RotationStep = (run: RotationRun) => Promise<readonly RotationWait[]>

/** What the operator is told about one kind of trust material. */
export interface RotationOutlook {
  /** The datacenters that the rotation would break. The primary refuses to start the rotation if there are any. */
  readonly preventedBy?: readonly RotationWait[]
  /** What stops working, as noun phrases. */
  readonly revokes?: readonly string[]
  /** What the operator has to do afterwards, as sentences. */
  readonly remaining?: readonly string[]
}

/** The rotation of one kind of trust material. */
export interface StagedRotation {
  /** Runs in the primary before and after a rotation, and changes nothing. */
  outlook?(request: { readonly compromised: boolean }): RotationOutlook
  /**
   * Runs in the transaction that records an operator's request, for changes that must leave an attacker no time.
   *
   * @param request.managementSecret - the secret of the operator's new management token, which the CLI has already
   *   written to a file; empty unless ACLs are enabled and the rotation includes "tokens"
   */
  begin?(tx: WriteTx, request: Omit<RotationRun, 'signal'> & { readonly managementSecret: string }): void
  /** Creates the new material, and is complete once every member accepts it. */
  readonly distribute: RotationStep
  /** Switches to the new material, and is complete once nothing uses the old material. */
  readonly activate: RotationStep
  /** Withdraws the old material, or schedules that, and is complete once every member has applied the change. */
  readonly retire: RotationStep
  /** Runs in the transaction that records `retire` as complete, to delete what only the steps needed. */
  end?(tx: WriteTx): void
}
