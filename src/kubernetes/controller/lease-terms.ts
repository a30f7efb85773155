/**
 * The history of leadership terms in the controller's Kubernetes Lease, by which the servers tell a new leader from a
 * copy of the cluster. The annotation is `ID:MILLISECONDS,…`, oldest first.
 */
import type { ControllerTerm } from '#codec'
import { CONTROLLER_LEASE } from '#mesh'
import type { Lease } from '../api/resources.ts'

const ANNOTATION = 'hanse/terms'

/** Skips what it cannot parse. */
export const termsOf = (lease: Lease | undefined): readonly ControllerTerm[] =>
  (lease?.metadata.annotations?.[ANNOTATION] ?? '').split(',').flatMap((text) => {
    const [, ID, renewedMs] = /^([\w-]{1,64}):(\d{1,15})$/.exec(text) ?? []
    return ID === undefined ? [] : { ID, RenewedMs: Number(renewedMs) }
  })

/** Returns the term of the Lease's last renewal; undefined if that renewal recorded none. */
export function currentTermOf(lease: Lease): ControllerTerm | undefined {
  const term = termsOf(lease).at(-1)
  return term?.RenewedMs === Date.parse(lease.spec?.renewTime ?? '') ? term : undefined
}

/** Returns the annotation of a history that ends with `term`. */
export function termsAnnotation(earlier: readonly ControllerTerm[], term: ControllerTerm): Record<string, string> {
  const terms = [...earlier.filter(({ ID }) => ID !== term.ID), term].slice(-CONTROLLER_LEASE.maxItems)
  return { [ANNOTATION]: terms.map(({ ID, RenewedMs }) => `${ID}:${RenewedMs}`).join(',') }
}
