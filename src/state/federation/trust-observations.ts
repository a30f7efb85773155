/**
 * The trust secrets that hold observations rather than keys. They change often, and partly in the words of other
 * members, so they neither trigger a backup nor decide which tokens a restore keeps.
 */
import type { FederationTrust } from '#codec'
import type { ReadTx, WriteTx } from '../transactions.ts'
import { lastTrustChange } from './trust-history.ts'

/** The names of the observations. A name that ends in a slash is a prefix. */
export const TRUST_OBSERVATIONS = {
  directFederation: 'direct-federation',
  divergences: 'divergences',
  kubernetesSecrets: 'kubernetes-secrets-check',
  problems: 'problem/',
  renewals: 'renewal/',
  replicationProgress: 'replication-progress',
  restoredTrust: 'restored-trust',
  tlsGossip: 'tls-gossip',
  vaultLogins: 'vault-logins',
} as const

const isObservation = (name: string) =>
  Object.values(TRUST_OBSERVATIONS).some((each) => (each.endsWith('/') ? name.startsWith(each) : name === each))

/** Returns the names and values of the other trust secrets: keys, credentials and invitations. */
export const readLastingTrustSecrets = (tx: ReadTx): readonly (readonly string[])[] =>
  tx.trustSecrets.withPrefix('').flatMap(({ Name, SecretValue }) => (isObservation(Name) ? [] : [[Name, SecretValue]]))

/** A datacenter whose trust differs from the federation's. */
export interface Divergence {
  /**
   * - `primary`: the primary lacks changes that `datacenter` has, which is the best member to promote.
   * - `member`: `datacenter` lacks changes or the gossip key, is unknown to the primary, or cannot replace it.
   * - `rival`: `datacenter` acts as a primary, although it was replaced.
   * - `removed`: `datacenter`, which is the local one, has left or was evicted.
   */
  readonly kind: 'primary' | 'member' | 'rival' | 'removed'
  readonly datacenter: string
  readonly primary: string
  /** The datacenter's last change of trust. While it advances, the datacenter is catching up. */
  readonly change: string
  readonly hasPromotionKey: boolean
}

interface Stored {
  /** The local trust that was compared. A promotion or an invitation voids the result at once. */
  readonly basis: string
  readonly divergences: readonly Divergence[]
  readonly isInDoubt: boolean
}

type Basis = Pick<FederationTrust, 'Epoch' | 'History'> | undefined

const basisOf = (trust: Basis) => `${trust?.Epoch} ${lastTrustChange(trust?.History)}`

function readStored(tx: ReadTx): Stored | undefined {
  const stored: Stored | null = JSON.parse(tx.trustSecrets.get(TRUST_OBSERVATIONS.divergences) ?? 'null')
  return stored?.basis === basisOf(tx.federationTrust()) ? stored : undefined
}

/** Returns the divergences that the leader has found. */
export const readDivergences = (tx: ReadTx): readonly Divergence[] => readStored(tx)?.divergences ?? []

/** Whether the primary looks outdated or replaced, even if that has not lasted long enough to be reported. */
export const isPrimaryInDoubt = (tx: ReadTx): boolean => readStored(tx)?.isInDoubt === true

/** Stores the result of comparing the other members' trust with `compared`. */
export function putDivergences(
  tx: WriteTx,
  compared: Basis,
  divergences: readonly Divergence[],
  isInDoubt = false,
): void {
  const stored: Stored = { basis: basisOf(compared), divergences, isInDoubt }
  if (divergences.length === 0 && !isInDoubt) tx.deleteTrustSecret(TRUST_OBSERVATIONS.divergences)
  else tx.putTrustSecret(TRUST_OBSERVATIONS.divergences, JSON.stringify(stored))
}
