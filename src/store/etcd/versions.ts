/**
 * Identifies etcd versions that can lose acknowledged writes, so that a server can warn about them. Pure.
 */

/** Describes a version's known defect, or returns undefined if the version is safe. */
export function knownEtcdDefect(version: string): string | undefined {
  // etcd.io, "v3.5 data corruption": fixed in 3.5.3.
  if (!/^3\.5\.[012](?:$|[^0-9])/.test(version)) return undefined
  return `etcd ${version} may lose acknowledged writes if it is killed while writing: use 3.5.3 or newer`
}
