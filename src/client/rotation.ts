/**
 * The API resource for the rotation of a federation's trust material.
 */
import { createHash } from 'node:crypto'
import { RotationStatus } from '#codec'
import type { ApiResource } from './resources.ts'

/** The rotation that is in progress, or the last one. With `target`, also the plan for that target. */
export const ROTATION: ApiResource<RotationStatus> = { path: '/v1/federation/rotation', kind: RotationStatus }

/**
 * Returns the ID of the rotation that creates this management token. With it, the primary recognizes a repeated request,
 * and a client can tell whether a token file belongs to the current rotation. The ID does not reveal the secret.
 */
export function rotationIdOf(managementSecret: string): string {
  const hex = createHash('sha256').update(`hanse rotation\n${managementSecret}`).digest('hex')
  return hex.replace(/^(.{8})(.{4})(.{4})(.{4})(.{12}).*/, '$1-$2-$3-$4-$5')
}
