/**
 * Explains a timeout of `hanse k8s federate` on a link that works only from the secondary to the primary.
 */
import { kubernetesError } from '#kubernetes'
import type { FederatePlan } from './federate-options.ts'

/** Returns the error handler for a wait that needs the primary to reach a secondary that has already reached it. */
export const explainOneWayLink =
  ({ primary, secondary, outboundOnly }: FederatePlan) =>
  (error: unknown): never => {
    if (outboundOnly || !kubernetesError.is(error, 'STEP_TIMEOUT')) throw error
    const { what, seconds, reason } = error.facts
    const advice = `"${secondary.datacenter}" has reached "${primary.datacenter}", but not the reverse. If ${secondary.tools.name} accepts no inbound connections, run the same command with -outbound-only. Otherwise, run "hanse k8s status" in ${primary.tools.name}`
    const facts = { what: String(what), seconds: Number(seconds), reason: String(reason), advice }
    throw kubernetesError('STEP_TIMEOUT', facts, error)
  }
