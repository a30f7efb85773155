/**
 * Edits of the list of server CAs in the trust record.
 *
 * A CA enters at the end of the list, becomes active once every member trusts it, and leaves once no member presents a
 * certificate from it. So the CAs before the active one are on their way out, and those after it are on their way in.
 */
import type { X509Certificate } from 'node:crypto'
import type { Clock, Random } from '#base'
import { createCertificateAuthority, type FederationTrust, type PemPair, ServerCA } from '#codec'
import type { WriteTx } from '#state'
import { joinError } from '../join/errors.ts'
import { anchorOf, caIdOf, certificatesIn, firstCertificate } from './server-certificates.ts'
import { CA_KEY_PREFIX } from './stored-identity.ts'

/** Limits the record, and the work of each TLS handshake. */
const MAX_TLS_CAS = 32

/** A CA that the primary can issue certificates from. */
export interface SigningCa extends PemPair {
  readonly id: string
  readonly source: 'generated' | 'files'
}

export function generateServerCa(sources: { readonly clock: Clock; readonly random: Random }): SigningCa {
  const commonName = `Hanse Server CA ${sources.random.bytes(8).toString('hex')}`
  const pair = createCertificateAuthority({ commonName }, sources)
  return { ...pair, id: caIdOf(firstCertificate(pair.certPem)), source: 'generated' }
}

/** Returns the entries for the CAs of the primary's `tls` settings. @throws SERVER_CA_UNUSABLE */
export function tlsServerCas(caPem: string): readonly ServerCA[] {
  const byExpiry = certificatesIn(caPem).toSorted((a, b) => a.validToDate.getTime() - b.validToDate.getTime())
  const latest = new Map<string, X509Certificate>(byExpiry.map((each) => [caIdOf(each), each]))
  if (latest.size > MAX_TLS_CAS) {
    const reason = `it has ${latest.size} CAs, and the federation trusts at most ${MAX_TLS_CAS}`
    throw joinError('SERVER_CA_UNUSABLE', { source: 'tls.internal_rpc.ca_file', reason })
  }
  return [...latest].map(([ID, certificate]) => ServerCA.of({ ID, CertPEM: certificate.toString(), Source: 'tls' }))
}

/** Whether a server that trusts only its `tls` CA, such as a Consul server, accepts the certificates of a CA. */
export function isUnderTlsCa(certPem: string, tlsCaPem: string): boolean {
  const chain = certificatesIn(certPem)
  const anchors = certificatesIn(tlsCaPem).map((certificate) => ({ certificate }))
  const isListed = anchors.some(({ certificate }) => chain[0] && caIdOf(certificate) === caIdOf(chain[0]))
  return isListed || anchorOf(chain, anchors) !== undefined
}

/** Returns the CA that waits to become active, if any. */
export function stagedServerCa(trust: FederationTrust | undefined): ServerCA | undefined {
  const last = trust?.ServerCAs?.at(-1)
  return last && !last.Active && last.Source !== 'tls' ? last : undefined
}

/** Replaces the list, and deletes the keys of the CAs that have left it. */
export function updateServerCas(tx: WriteTx, change: (cas: readonly ServerCA[]) => readonly ServerCA[]): void {
  const ServerCAs = change(tx.federationTrust()?.ServerCAs ?? [])
  tx.updateFederationTrust((trust) => ({ ...trust, ServerCAs }))
  for (const { Name } of tx.trustSecrets.withPrefix(CA_KEY_PREFIX)) {
    if (!ServerCAs.some(({ ID }) => Name === CA_KEY_PREFIX + ID)) tx.deleteTrustSecret(Name)
  }
}

/**
 * Makes every member trust a CA. A staged CA that never became active is dropped, and a listed CA is updated.
 *
 * @param tlsCaPem - the CAs that the members trust while the list is empty
 */
export function stageServerCa(tx: WriteTx, ca: SigningCa, tlsCaPem: string): void {
  const entry = ServerCA.of({ ID: ca.id, CertPEM: ca.certPem, Source: ca.source })
  const superseded = stagedServerCa(tx.federationTrust())
  const isRenewal = (each: ServerCA) => each.ID === ca.id && each.Active
  updateServerCas(tx, (listed) => {
    if (listed.some(isRenewal)) {
      const kept = listed.filter((each) => each.ID !== superseded?.ID)
      return kept.map((each) => (isRenewal(each) ? { ...each, CertPEM: ca.certPem, Source: ca.source } : each))
    }
    const cas = listed.length === 0 ? tlsServerCas(tlsCaPem) : listed
    return [...cas.filter(({ ID }) => ID !== ca.id && ID !== superseded?.ID), entry]
  })
  tx.putTrustSecret(CA_KEY_PREFIX + ca.id, ca.keyPem)
}

/** Makes a listed CA the one that issues certificates. Once a CA is exclusive, so are its successors. */
export function activateServerCa(tx: WriteTx, id: string, exclusive: boolean): void {
  updateServerCas(tx, (cas) => {
    if (!cas.some(({ ID }) => ID === id)) return cas
    const isExclusive = exclusive || cas.some(({ Exclusive }) => Exclusive)
    return cas.map((each) => ({ ...each, Active: each.ID === id, Exclusive: each.ID === id && isExclusive }))
  })
}
