/**
 * The supported Envoy versions, newest first, and how versions compare.
 */

/** The versions that Hanse starts: the latest patch release of each minor version. Newer versions get a warning. */
export const BOOTSTRAP_ENVOY_VERSIONS: readonly string[] = ['1.40.2', '1.39.3', '1.38.3']
/** The versions that servers serve. Consul also starts older Envoys. */
export const ENVOY_VERSIONS: readonly string[] = [...BOOTSTRAP_ENVOY_VERSIONS, '1.37.0', '1.36.4']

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
