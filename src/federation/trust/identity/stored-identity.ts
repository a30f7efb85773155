/**
 * Reads and writes a datacenter's primary-issued WAN certificate, and the primary's server CA keys, in the
 * `trustSecrets` table.
 */
import type { PemPair, ServerCA } from '#codec'
import type { ReadTx, WriteTx } from '#state'

export type TrustReader = Pick<ReadTx, 'federationTrust' | 'trustSecrets'>

export const WAN_IDENTITY = 'wan-identity'
export const WAN_KEYS = 'wan-gossip-keys'
export const CA_KEY_PREFIX = 'server-ca/'

/** The certificate and key that the servers of this datacenter present to other datacenters. */
export interface IssuedIdentity extends PemPair {
  /**
   * When the certificate was received. Uses the local clock, so that clock skew cannot make a new certificate look old.
   */
  readonly receivedAtMs: number
}

/** Reads a trust secret that putJsonSecret() has written. */
export function readJsonSecret<T>(tx: Pick<ReadTx, 'trustSecrets'>, name: string): T | undefined {
  const text = tx.trustSecrets.get(name)
  return text === undefined ? undefined : (JSON.parse(text) as T)
}

export function putJsonSecret<T>(tx: WriteTx, name: string, value: T): void {
  tx.putTrustSecret(name, JSON.stringify(value))
}

export function readIssuedIdentity(tx: TrustReader): IssuedIdentity | undefined {
  return readJsonSecret<IssuedIdentity>(tx, WAN_IDENTITY)
}

export function activeServerCa(tx: Pick<ReadTx, 'federationTrust'>): ServerCA | undefined {
  return tx.federationTrust()?.ServerCAs?.find(({ Active }) => Active)
}

/** Returns the active CA with its key. A promoted primary lacks the key until its own CA is active. */
export function serverSigner(tx: TrustReader): (PemPair & { readonly ca: ServerCA }) | undefined {
  const ca = activeServerCa(tx)
  const keyPem = ca && tx.trustSecrets.get(CA_KEY_PREFIX + ca.ID)
  return ca && keyPem !== undefined ? { ca, certPem: ca.CertPEM, keyPem } : undefined
}

/** Returns this datacenter's WAN certificate and the active server CA, for expiry monitoring. */
export function serverCertificatesOf(tx: TrustReader): { readonly wan?: string; readonly serverCa?: string } {
  const [issued, ca] = [readIssuedIdentity(tx), activeServerCa(tx)]
  return { ...(issued && { wan: issued.certPem }), ...(ca && { serverCa: ca.CertPEM }) }
}
