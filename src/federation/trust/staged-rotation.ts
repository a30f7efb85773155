/**
 * The steps in which one kind of trust material is replaced without a failed call. This file contains only types.
 *
 * The primary's leader runs the steps in the order in which they are declared. Every step is idempotent and keeps its
 * progress in the store, because another leader may repeat the step.
 */
import type { RotationWait } from '#codec'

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

/** The rotation of one kind of trust material. */
export interface StagedRotation {
  /** Creates the new material, and is complete once every member accepts it. */
  readonly distribute: RotationStep
  /** Switches to the new material, and is complete once nothing uses the old material. */
  readonly activate: RotationStep
  /** Withdraws the old material, or schedules that, and is complete once every member has applied the change. */
  readonly retire: RotationStep
}
