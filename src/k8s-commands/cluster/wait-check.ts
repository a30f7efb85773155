/**
 * The result of one check of `hanse connect status -context -wait`, and what a failed request means for it.
 */
import { errorMessageOf, HanseError } from '#base'
import { clientError, failureReasonOf } from '#client'
import { kubernetesError } from '#kubernetes'
import { isDenied } from './finding.ts'

/** The result of one check. */
export interface WaitCheck {
  /** Why a change may not be in effect. The check is repeated until there are none. */
  readonly obstacles: readonly string[]
  /** What the check had to leave out. */
  readonly warning?: string
}

/** Also looks at the causes, because a command adds a prefix to the client's errors. */
function mayPass(error: unknown): boolean {
  if (!(error instanceof HanseError) || isDenied(error)) return false
  const { message, cause } = error
  if (kubernetesError.is(error, 'SERVERS_NOT_READY', 'TOOL_FAILED', 'TUNNEL_FAILED')) return true
  if (clientError.is(error, 'API_UNREACHABLE', 'API_TIMEOUT')) return true
  const isRefusal = clientError.is(error, 'API_STATUS', 'LOGIN_FAILED')
  return (isRefusal && ['no-server', 'no-store'].includes(failureReasonOf(message))) || mayPass(cause)
}

/** Turns a failure that may pass into an obstacle. @throws any other error */
export function failedCheck(subject: string, error: unknown): WaitCheck {
  if (!mayPass(error)) throw error
  return { obstacles: [`the state of ${subject} is unknown: ${errorMessageOf(error)}`] }
}

/** Returns the result of a check that RBAC forbids. */
export const forbiddenCheck = (question: string, error: unknown): WaitCheck => ({
  obstacles: [`cannot determine ${question}: ${errorMessageOf(error)}`],
})
