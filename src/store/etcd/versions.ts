/**
 * Identifies etcd versions that can lose or corrupt data, so that a server can warn about them. Pure.
 */

/** Describes a version's known defect, or returns undefined if none is known. */
export function knownEtcdDefect(version: string): string | undefined {
  const patch = Number(/^3\.5\.(\d+)/.exec(version)?.[1] ?? Number.POSITIVE_INFINITY)
  // Sources: etcd.io, "v3.5 data corruption", and etcd's CHANGELOG-3.5.md.
  if (patch >= 23) return undefined
  const defect =
    patch < 3
      ? 'lose acknowledged writes if it is killed while writing'
      : 'corrupt its data if it receives a snapshot during a defragmentation'
  return `etcd ${version} may ${defect}: use the latest patch of 3.5`
}
