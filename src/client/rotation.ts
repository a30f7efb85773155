/**
 * The API resource for the rotation of a federation's trust material.
 */
import { createHash } from 'node:crypto'
import { RotationStatus } from '#codec'
import type { ApiResource } from './resources.ts'

/**
 * The status of the current or most recent rotation. With `?target=`, the response also includes the plan for rotating
 * that kind of trust material.
 */
export const ROTATION_STATUS_RESOURCE: ApiResource<RotationStatus> = {
  path: '/v1/federation/rotation',
  kind: RotationStatus,
}

/**
 * Derives a rotation's ID from the secret of the management token that the rotation creates. The primary datacenter
 * uses the ID to recognize a retried request, and a client uses it to check whether a token file belongs to the current
 * rotation. The ID does not reveal the secret.
 */
export function deriveRotationId(managementSecret: string): string {
  const hex = createHash('sha256').update(`hanse rotation\n${managementSecret}`).digest('hex')
  return hex.replace(/^(.{8})(.{4})(.{4})(.{4})(.{12}).*/, '$1-$2-$3-$4-$5')
}
