/**
 * The interface for rotating one kind of trust material (a CA, the gossip keys or tokens) without downtime. This file
 * contains only types.
 *
 * The primary's leader runs the steps in the order in which they are declared. Every step is idempotent and keeps its
 * progress in the store, because another leader may repeat the step. A rotation can be superseded at any step, so
 * `distribute` may find the material of an unfinished rotation with another ID, and `retire` must remove that leftover
 * material too.
 */
import type { BlockingDatacenter } from '#codec'
import type { WriteTx } from '#state'

/** The rotation that a step belongs to. */
export interface RotationStepContext {
  /** The ID of the rotation, which identifies the new material. */
  readonly id: string
  /** Whether an attacker has the keys or tokens that are being replaced. */
  readonly compromised: boolean
  /** Aborts when this server loses leadership. */
  readonly signal: AbortSignal
}

/**
 * Advances a rotation step as far as possible without waiting.
 * @returns what the step is still waiting for; empty once the step is complete
 */
export type RotationStep = (run: RotationStepContext) => Promise<readonly BlockingDatacenter[]>

/** The effects of rotating one kind of trust material, as reported to the operator. */
export interface RotationImpact {
  /** The datacenters that the rotation would break. The primary refuses to start the rotation if there are any. */
  readonly preventedBy?: readonly BlockingDatacenter[]
  /** Descriptions of the credentials that the rotation revokes, such as "every gossip key". */
  readonly revokes?: readonly string[]
  /** Whether a step waits until the operator has supplied the new material. */
  readonly needsOperator?: boolean
  /** Manual follow-up tasks for the operator, as full sentences. */
  readonly remaining?: readonly string[]
}

/** The rotation of one kind of trust material. */
export interface StagedRotation {
  /**
   * Describes the rotation's effects for the operator. Read-only; called in the primary before and after a rotation.
   */
  outlook?(request: { readonly compromised: boolean }): RotationImpact
  /**
   * Runs in the transaction that records an operator's request, for changes that must take effect before an attacker
   * can react.
   *
   * @param request.managementSecret - the secret of the operator's new management token, which the CLI has already
   *   written to a file; empty unless ACLs are enabled and the rotation includes "tokens"
   */
  begin?(tx: WriteTx, request: Omit<RotationStepContext, 'signal'> & { readonly managementSecret: string }): void
  /** Creates the new material, and is complete once every member accepts it. */
  readonly distribute: RotationStep
  /** Switches to the new material, and is complete once nothing uses the old material. */
  readonly activate: RotationStep
  /**
   * Removes the old trust material, or schedules its removal. The step is complete once every member has applied the
   * change.
   */
  readonly retire: RotationStep
  /** Runs in the transaction that records `retire` as complete, to delete the rotation's temporary state. */
  end?(tx: WriteTx): void
}
