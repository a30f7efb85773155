/**
 * Inputs for rendering one Envoy's resources, other than its proxy config.
 */
import type { Nack } from '../delta/types.ts'
import type { EnvoyMessageCodec } from '../messages.ts'

/** The build information that an Envoy reports. */
export interface EnvoyBuild {
  /** Envoy's version, such as `1.40.0`; empty if unknown. */
  readonly version: string
  /** Envoy's TLS library, such as `BoringSSL`. */
  readonly tls: string
  /**
   * Whether Envoy can send denial logs: it has the required extensions, and its bootstrap adds credentials to access
   * log streams.
   */
  readonly reports?: boolean
}

export interface RenderContext {
  readonly envoy: EnvoyBuild
  readonly messages: Pick<EnvoyMessageCodec, 'read' | 'patched'>
  /** Called for each user-supplied setting that cannot be applied, with the affected resources. */
  readonly onProblem: (problem: Nack) => void
}

/** Whether a version is at least `first`. Returns false for an unknown version. */
export function isVersionAtLeast(version: string, first: readonly number[]): boolean {
  if (version === '') return false
  const numbers = version.split('.').map(Number)
  for (const [index, wanted] of first.entries()) {
    const number = numbers[index] ?? 0
    if (number !== wanted) return number > wanted
  }
  return true
}
