/**
 * The result type of the checks in `hanse k8s preflight` and `hanse k8s status`.
 */
import { errorMessageOf, HanseError } from '#base'
import { clientError, type ProblemData } from '#client'
import { kubernetesError } from '#kubernetes'
import { isForbidden } from './mesh-pods.ts'

/** The result of one check. */
export interface Finding {
  /** The severity. `warning` means that the condition may be intentional, or that the check could not verify it. */
  readonly level: 'ok' | 'warning' | 'problem'
  /** The subject of the check. */
  readonly what: string
  /** Description of the result. */
  readonly text: string
  /** The likely cause, if `text` is only an observation. */
  readonly cause?: string
  /** Suggested fix. */
  readonly hint?: string
  /** The YAML of a Kubernetes object that fixes the problem when applied. */
  readonly manifest?: string
  /** When the problem began, as an RFC 3339 timestamp; empty if unknown. */
  readonly since?: string
  /** Identifies a kind of problem that can cause others or follow from them. */
  readonly code?: string
  /** What the rules for root causes read. */
  readonly data?: ProblemData
  /** The datacenter that has the problem, or to which a connection fails, if it is not the cluster's own. */
  readonly datacenter?: string
  /** The code of the root cause, if the problem follows from another finding. */
  readonly causedBy?: string
}

/** The warning for one line of the chart's list of values without effect. */
export const ignoredValueFinding = (text: string): Finding => ({
  level: 'warning',
  what: 'ignored value',
  text,
  hint: 'correct or remove the value',
})

/** The warning for one of the chart's lines about memory limits. */
export const lowMemoryFinding = (text: string): Finding => ({
  level: 'warning',
  what: 'memory limit',
  text,
  hint: 'raise the limit, or the kernel can kill the container; see docs/reference/sizing.md',
})

/** Whether RBAC or ACLs deny the user a request. A login that fails for a user who has a role is a fault instead. */
export function isDenied(error: unknown): boolean {
  if (kubernetesError.is(error, 'CLUSTER_ACCESS_DENIED')) return error.cause === undefined
  if (clientError.is(error, 'API_STATUS'))
    return /^(?:rpc error.*: )?Permission denied/.test(String(error.facts['body']))
  return !clientError.is(error) && isForbidden(error)
}

/** The finding of a check that could not run. What the user may not read is no problem of the cluster. */
export function failureFinding(what: string, error: unknown): Finding {
  // The client's own hints are about a local agent.
  const advice = error instanceof HanseError ? error.hint : undefined
  const hint = advice && !clientError.is(error) ? { hint: advice } : {}
  const text = errorMessageOf(error)
  return isDenied(error)
    ? { level: 'warning', what, text: `not checked: ${text}`, ...hint }
    : { level: 'problem', what, text, ...hint }
}
