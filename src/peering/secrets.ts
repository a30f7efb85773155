/**
 * The acceptor's side of a peering's secrets. A token's secret is exchanged once for a stream secret, which replaces
 * the previous one when the dialer first uses it.
 */
import { timingSafeEqual } from 'node:crypto'
import { credentialHash } from '#base'
import type { Peering, PeerStreamOpen } from '#codec'
import { DELETED_PEERING_MARKER } from '#endpoints'
import type { ReadTx, WriteTx } from '#state'

function matches(secret: string, hash: string): boolean {
  const [given, stored] = [Buffer.from(credentialHash(secret)), Buffer.from(hash)]
  return given.length === stored.length && timingSafeEqual(given, stored)
}

/** Returns the acceptor's record with this ID, unless the peering has ended. */
export const findAcceptedPeering = (tx: ReadTx, id: string): Peering | undefined =>
  tx.peerings.all().find(({ ID, PeerID, IsTerminated }) => ID === id && PeerID === '' && !IsTerminated)

/** @returns false if the token is unknown, used or replaced */
export function exchangeSecret(tx: WriteTx, id: string, establishmentSecret: string, streamSecret: string): boolean {
  const secrets = findAcceptedPeering(tx, id) && tx.peerings.secretsOf(id)
  if (!secrets || !matches(establishmentSecret, secrets.EstablishmentHash)) return false
  tx.putPeeringSecrets({ ...secrets, EstablishmentHash: '', PendingStreamHash: credentialHash(streamSecret) })
  return true
}

/** Authenticates the first message of a stream, and records the dialer's datacenter. */
export function admitStream(
  tx: WriteTx,
  { PeerID, StreamSecret, Remote }: PeerStreamOpen,
): 'admitted' | 'denied' | 'deleted' {
  const peering = findAcceptedPeering(tx, PeerID)
  // A rebuilt datacenter may still get the peering from a snapshot, and the dialer would take its end as final.
  if (!peering) return tx.trustSecrets.get(DELETED_PEERING_MARKER) === undefined ? 'denied' : 'deleted'
  const secrets = tx.peerings.secretsOf(PeerID)
  if (!secrets) return 'denied'
  if (!matches(StreamSecret, secrets.PendingStreamHash))
    return matches(StreamSecret, secrets.ActiveStreamHash) ? 'admitted' : 'denied'
  tx.putPeeringSecrets({ ...secrets, PendingStreamHash: '', ActiveStreamHash: secrets.PendingStreamHash })
  if (/^[\w-]{1,64}$/.test(Remote.Datacenter)) tx.putPeering({ ...peering, PeerDatacenter: Remote.Datacenter })
  return 'admitted'
}
