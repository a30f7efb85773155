/**
 * Distinguishes a rejected write, which fails again until something changes, from an outage, which may end at any moment.
 */
import { errorMessageOf, HanseError } from '#base'
import { clientError } from '#client'
import { kubernetesError } from '../errors.ts'

const REFUSAL_STATUSES: readonly unknown[] = [400, 409, 413]
/** Validation, admission webhooks and quotas respond with these. */
const KUBE_REJECTION_STATUSES: readonly unknown[] = [400, 403, 422]
const RBAC_DENIAL = /cannot \w+ resource/
const ENTRY_PATH = /^\/v1\/(?:config|internal\/local-)/
/** An outage has the status of an invalid entry, and a denied transaction that of an invalid one. */
const OUTAGE_OR_DENIAL =
  /No cluster leader|No path to datacenter|Remote DC has no server|rpc error getting client|cannot connect to|yamux|\bEOF\b|Permission denied/

/** Whether the error's text names a cause that is not in the written object, and that can end without a trigger. */
export const isOutageOrDenial = (error: unknown): boolean => OUTAGE_OR_DENIAL.test(errorMessageOf(error))

/** Whether the servers refused a write for its content, as opposed to failing to process it. */
export const isRefusal = (error: unknown): boolean =>
  clientError.is(error, 'API_STATUS') && REFUSAL_STATUSES.includes(error.facts['statusCode'])

/** Whether the servers rejected the write or deletion of a config entry, which may depend on the other entries. */
export function isEntryRejection(error: unknown): boolean {
  if (!(error instanceof HanseError)) return error instanceof Error && isEntryRejection(error.cause)
  if (!clientError.is(error, 'API_STATUS')) return kubernetesError.is(error, 'ENTRY_TAKEN')
  const { method, path, statusCode } = error.facts
  if (method === 'GET' || !ENTRY_PATH.test(String(path))) return false
  // As in Consul, an invalid entry has status 500. Most outages also fail the read that precedes each write.
  return isRefusal(error) || (statusCode === 500 && !isOutageOrDenial(error))
}

/** Whether the servers or the Kubernetes API rejected one object. */
export function isRejection(error: unknown): boolean {
  if (kubernetesError.is(error, 'KUBE_STATUS'))
    return KUBE_REJECTION_STATUSES.includes(error.facts['statusCode']) && !RBAC_DENIAL.test(error.message)
  return isRefusal(error) || isEntryRejection(error) || kubernetesError.is(error, 'GATEWAY_NAME_TAKEN')
}

/** Throws one of a run's failures, if any. Rejections come last, so that their backoff does not delay the other objects. */
export function throwMostUrgent(failures: readonly unknown[]): void {
  if (failures.length > 0) throw failures.find((each) => !isRejection(each)) ?? failures[0]
}
