/**
 * The result of one check of `hanse connect status -context -wait`, and what a failure of kubectl means for it.
 */
import { errorMessageOf, resolveForeignDefaults } from '#base'
import { failureReasonOf } from '#client'
import { type ControllerSettings, kubernetesError } from '#kubernetes'
import { isForbidden } from './mesh-pods.ts'

/** The result of one check. */
export interface WaitCheck {
  /** Why a change may not be in effect. The check is repeated until there are none. */
  readonly obstacles: readonly string[]
  /** What the check had to leave out. */
  readonly warning?: string
}

/** Turns a failure that may pass into an obstacle. @throws any other error */
export function failedCheck(subject: string, error: unknown): WaitCheck {
  const mayPass =
    kubernetesError.is(error, 'SERVERS_NOT_READY') ||
    kubernetesError.is(error, 'TOOL_FAILED') ||
    (kubernetesError.is(error, 'SERVER_COMMAND_FAILED') &&
      ['no-server', 'no-store'].includes(failureReasonOf(error.message)))
  if (!mayPass || isForbidden(error)) throw error
  return { obstacles: [`the state of ${subject} is unknown: ${errorMessageOf(error)}`] }
}

/** Returns the result of a check that RBAC forbids, and that roles written for 0.4.0 need not allow. */
export function forbiddenCheck(question: string, error: unknown, { defaults }: ControllerSettings): WaitCheck {
  const text = `cannot determine ${question}: ${errorMessageOf(error)}`
  return resolveForeignDefaults(defaults).requiresWaitPermissions
    ? { obstacles: [text] }
    : { obstacles: [], warning: text }
}
