/**
 * Decides which datacenter is the primary, from the records in the store.
 *
 * Two things in the store can override the `primary_datacenter` setting, and the more recent one wins:
 * - A promotion (`hanse federation promote`), recorded in the trust record.
 * - A local choice: this datacenter redeemed an invitation, or its operator edited `primary_datacenter` after a
 *   promotion or invitation.
 */
import type { ReadTx, WriteTx } from '#state'

const CHOICE = 'chosen-primary'

/** A primary datacenter, and the addresses of its mesh gateways to use until its federation state is known. */
export interface PrimaryLocation {
  readonly Datacenter: string
  readonly Gateways: readonly string[]
}

interface Choice extends PrimaryLocation {
  /** The epoch of the trust record when this datacenter chose its primary. */
  readonly Epoch: number
}

function choiceIn(tx: Pick<ReadTx, 'trustSecrets'>): Choice | undefined {
  const text = tx.trustSecrets.get(CHOICE)
  return text === undefined ? undefined : (JSON.parse(text) as Choice)
}

/** Returns the primary datacenter recorded in the store, or undefined if the `primary_datacenter` setting applies. */
export function readStoredPrimaryLocation(
  tx: Pick<ReadTx, 'federationTrust' | 'trustSecrets'>,
): PrimaryLocation | undefined {
  const trust = tx.federationTrust()
  const choice = choiceIn(tx)
  if (!trust?.Promotion || (choice && (trust.Epoch <= choice.Epoch || trust.Primary === choice.Datacenter))) {
    return choice && { Datacenter: choice.Datacenter, Gateways: choice.Gateways }
  }
  return { Datacenter: trust.Primary, Gateways: [] }
}

/** Records which datacenter all local servers treat as the primary. The choice applies until the next promotion. */
export function storePrimaryLocation(tx: WriteTx, { Datacenter, Gateways }: PrimaryLocation): void {
  const choice: Choice = { Datacenter, Gateways, Epoch: tx.federationTrust()?.Epoch ?? 0 }
  tx.putTrustSecret(CHOICE, JSON.stringify(choice))
}
