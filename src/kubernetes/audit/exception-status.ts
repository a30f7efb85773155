/**
 * Computes the conditions of a PortException. No I/O.
 */
import { foldCase, qualifiedName } from '#base'
import type { ExceptionBypass } from '#codec'
import type { Condition } from '../definitions/custom-resources.ts'
import { namespaceOf } from '../definitions/namespace-rules.ts'
import { BYPASS_CONDITION, type PortException } from '../definitions/port-exceptions.ts'

export type ExceptionCondition = Omit<Condition, 'lastTransitionTime' | 'observedGeneration'>

const MAX_LISTED_BYPASSES = 8

function describeBypass({ Port, Destination, RequiresJWT, HasL7Deny }: ExceptionBypass): string {
  const rules = [RequiresJWT && 'JWT requirement', HasL7Deny && 'L7 denies'].filter(Boolean).join(' and ')
  return `plaintext on port ${Port} gets around the ${rules} of "${Destination}"`
}

/**
 * @param problem - why the exception is not applied; empty if it is
 * @param bypasses - those of the whole cluster, or why they are unknown
 */
export function exceptionConditions(
  object: PortException,
  problem: string,
  bypasses: readonly ExceptionBypass[] | string,
): readonly ExceptionCondition[] {
  if (problem !== '') return [{ type: 'Synced', status: 'False', reason: 'NotApplied', message: problem }]
  const synced = { type: 'Synced', status: 'True', reason: '', message: '' } as const
  const type = BYPASS_CONDITION
  if (typeof bypasses === 'string')
    return [synced, { type, status: 'Unknown', reason: 'NotChecked', message: bypasses }]
  const service = foldCase(qualifiedName(namespaceOf(object), object.spec.service))
  const own = bypasses.filter(({ Service, Port }) => foldCase(Service) === service && object.spec.ports.includes(Port))
  const texts = [...new Set(own.map(describeBypass))]
  if (texts.length === 0) return [synced, { type, status: 'False', reason: '', message: '' }]
  const rest = texts.length > MAX_LISTED_BYPASSES ? `; and ${texts.length - MAX_LISTED_BYPASSES} more` : ''
  const message = texts.slice(0, MAX_LISTED_BYPASSES).join('; ') + rest
  return [synced, { type, status: 'True', reason: 'RequestsNotChecked', message }]
}
