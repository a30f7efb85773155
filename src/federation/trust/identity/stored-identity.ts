/**
 * Reads and writes a datacenter's primary-issued WAN certificate, and the primary's server CA keys, in the
 * `trustSecrets` table.
 */
import type { PemCertAndKey, ServerCA } from '#codec'
import type { ReadTx, WriteTx } from '#state'

export type TrustTablesReader = Pick<ReadTx, 'federationTrust' | 'trustSecrets'>

export const WAN_IDENTITY_SECRET_NAME = 'wan-identity'
export const WAN_GOSSIP_KEYS_SECRET_NAME = 'wan-gossip-keys'
export const SERVER_CA_KEY_SECRET_PREFIX = 'server-ca/'

/** The certificate and key that the servers of this datacenter present to other datacenters. */
export interface IssuedWanCertificate extends PemCertAndKey {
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

export function readIssuedWanCertificate(tx: TrustTablesReader): IssuedWanCertificate | undefined {
  return readJsonSecret<IssuedWanCertificate>(tx, WAN_IDENTITY_SECRET_NAME)
}

export function readActiveServerCa(tx: Pick<ReadTx, 'federationTrust'>): ServerCA | undefined {
  return tx.federationTrust()?.ServerCAs?.find(({ Active }) => Active)
}

/** Returns the active CA with its key. A promoted primary lacks the key until its own CA is active. */
export function readActiveServerCaWithKey(
  tx: TrustTablesReader,
): (PemCertAndKey & { readonly ca: ServerCA }) | undefined {
  const ca = readActiveServerCa(tx)
  const keyPem = ca && tx.trustSecrets.get(SERVER_CA_KEY_SECRET_PREFIX + ca.ID)
  return ca && keyPem !== undefined ? { ca, certPem: ca.CertPEM, keyPem } : undefined
}

/** Returns this datacenter's WAN certificate and the active server CA, for expiry monitoring. */
export function readWanCertAndServerCa(tx: TrustTablesReader): { readonly wan?: string; readonly serverCa?: string } {
  const [issued, ca] = [readIssuedWanCertificate(tx), readActiveServerCa(tx)]
  return { ...(issued && { wan: issued.certPem }), ...(ca && { serverCa: ca.CertPEM }) }
}
