/**
 * Consul's spelling of a cluster peer's service as the source of an intention: `peer:<peer>/<service>`.
 */

/** Splits a source into its peer and its service. The peer is empty for a source in this mesh. */
export function splitPeerSource(source: string): { readonly peer: string; readonly name: string } {
  const [, peer = '', name = source] = /^peer:([^/]+)\/(.+)$/.exec(source) ?? []
  return { peer, name }
}

/** The inverse of splitPeerSource(). */
export const joinPeerSource = (peer: string, name: string): string => (peer === '' ? name : `peer:${peer}/${name}`)
