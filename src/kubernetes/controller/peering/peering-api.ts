/**
 * The requests about peerings that the controller and `hanse k8s peer` make.
 */
import type { HttpClient } from '#client'
import { PeeringInfo, PeeringWriteReply } from '#codec'

export const PEERING_TOKEN = { path: '/v1/peering/token', kind: PeeringWriteReply }

export const peeringPath = (name: string): string => `/v1/peering/${encodeURIComponent(name)}`

/** Reads a peering from the leader; undefined if there is none. */
export async function readPeering(client: HttpClient, name: string): Promise<PeeringInfo | undefined> {
  const resource = { path: `/v1/internal/peering/${encodeURIComponent(name)}`, kind: PeeringInfo }
  return client.decodeIfFound(resource, await client.getAllowingNotFound(resource.path))
}

/** Returns the ID of the acceptor's record; undefined if the text is not a peering token. */
export function acceptorIdOf(token = ''): string | undefined {
  try {
    const { PeerID } = JSON.parse(Buffer.from(token, 'base64').toString('utf8'))
    return typeof PeerID === 'string' ? PeerID : undefined
  } catch {
    return undefined
  }
}
