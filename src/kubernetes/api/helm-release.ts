/**
 * The name and the values of a Helm release.
 */

/** Identifies a Helm release. */
export interface HelmReleaseRef {
  readonly release: string
  readonly namespace: string
}

/** Helm values, or a nested section of them. */
export type HelmValues = Readonly<Record<string, unknown>>

/** Whether a value is a section of Helm values. */
export const isHelmValues = (value: unknown): value is HelmValues =>
  typeof value === 'object' && value !== null && !Array.isArray(value)
