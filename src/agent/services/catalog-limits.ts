/**
 * Rejects a registration that the servers could not store or decode. An agent responds before it has synced, so it would
 * otherwise accept a service or check that never reaches the catalog.
 */
import { errorMessageOf } from '#base'
import { decode, encode, HealthCheck, MSGPACK_REQUEST_LIMITS, type NodeService, RegisterRequest } from '#codec'
import { MAX_KEY_BYTES, MAX_TRANSACTION_BYTES } from '#store'
import { type CheckSpec, initialCheckRecord } from './definitions.ts'
import { localServiceError } from './errors.ts'

/** A service and its checks, which repeat its tags, change in one transaction. That needs room for keys and the node too. */
const MAX_REGISTRATION_BYTES = MAX_TRANSACTION_BYTES - 4 * MAX_KEY_BYTES

/** @param service - undefined for a check of the node. @throws NOT_STORABLE */
export function enforceCatalogLimits(service: NodeService | undefined, checks: readonly CheckSpec[]): void {
  const rejection = (reason: string) =>
    localServiceError('NOT_STORABLE', { id: service?.ID ?? checks[0]?.id ?? '', reason })
  const request = encode(RegisterRequest, RegisterRequest.of({ Service: service ?? null }))
  let bytes = request.length
  for (const spec of checks) {
    if (bytes <= MAX_REGISTRATION_BYTES) bytes += encode(HealthCheck, initialCheckRecord(spec, '', service)).length
  }
  if (bytes > MAX_REGISTRATION_BYTES)
    throw rejection(
      `with its checks, each of which repeats the tags, it takes more than ${MAX_REGISTRATION_BYTES / 1024} KiB`,
    )
  try {
    decode(RegisterRequest, request, MSGPACK_REQUEST_LIMITS)
  } catch (error) {
    throw rejection(errorMessageOf(error))
  }
}
