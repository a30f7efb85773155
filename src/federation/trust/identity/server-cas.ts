/**
 * Functions that edit the list of server CAs in the trust record.
 *
 * A new CA is appended to the list, activated once every member trusts it, and removed once no member presents a
 * certificate from it. So CAs before the active entry are awaiting removal, and CAs after it are staged.
 */
import type { X509Certificate } from 'node:crypto'
import type { Clock, Random } from '#base'
import { createCertificateAuthority, type FederationTrust, type PemCertAndKey, ServerCA } from '#codec'
import type { WriteTx } from '#state'
import { joinError } from '../join/errors.ts'
import { computeCaId, findTrustAnchor, parseFirstCertificate, parsePemBundle } from './server-certificates.ts'
import { SERVER_CA_KEY_SECRET_PREFIX } from './stored-identity.ts'

/** Maximum number of CAs taken from the `tls` settings. Bounds the trust record's size and the cost of a handshake. */
const MAX_TLS_CAS = 32

/** A CA that the primary can issue certificates from. */
export interface SigningCa extends PemCertAndKey {
  readonly id: string
  readonly source: 'generated' | 'files'
}

export function generateServerCa(sources: { readonly clock: Clock; readonly random: Random }): SigningCa {
  const commonName = `Hanse Server CA ${sources.random.bytes(8).toString('hex')}`
  const pair = createCertificateAuthority({ commonName }, sources)
  return { ...pair, id: computeCaId(parseFirstCertificate(pair.certPem)), source: 'generated' }
}

/** Returns the entries for the CAs of the primary's `tls` settings. @throws SERVER_CA_UNUSABLE */
export function serverCaListFromTlsConfig(caPem: string): readonly ServerCA[] {
  const byExpiry = parsePemBundle(caPem).toSorted((a, b) => a.validToDate.getTime() - b.validToDate.getTime())
  const latest = new Map<string, X509Certificate>(byExpiry.map((each) => [computeCaId(each), each]))
  if (latest.size > MAX_TLS_CAS) {
    const reason = `the file contains ${latest.size} CAs, but the federation trusts at most ${MAX_TLS_CAS}`
    throw joinError('SERVER_CA_UNUSABLE', { source: 'tls.internal_rpc.ca_file', reason })
  }
  return [...latest].map(([ID, certificate]) => ServerCA.of({ ID, CertPEM: certificate.toString(), Source: 'tls' }))
}

/**
 * Whether a server that trusts only its `tls` CA, such as a Consul server, accepts certificates issued by the CA in
 * `certPem`.
 */
export function chainsToTlsCa(certPem: string, tlsCaPem: string): boolean {
  const chain = parsePemBundle(certPem)
  const anchors = parsePemBundle(tlsCaPem).map((certificate) => ({ certificate }))
  const isListed = anchors.some(({ certificate }) => chain[0] && computeCaId(certificate) === computeCaId(chain[0]))
  return isListed || findTrustAnchor(chain, anchors) !== undefined
}

/** Returns the CA that waits to become active, if any. */
export function findStagedServerCa(trust: FederationTrust | undefined): ServerCA | undefined {
  const last = trust?.ServerCAs?.at(-1)
  return last && !last.Active && last.Source !== 'tls' ? last : undefined
}

/** Updates the list of server CAs, and deletes the private keys of the removed CAs. */
export function updateServerCaList(tx: WriteTx, change: (cas: readonly ServerCA[]) => readonly ServerCA[]): void {
  const ServerCAs = change(tx.federationTrust()?.ServerCAs ?? [])
  tx.updateFederationTrust((trust) => ({ ...trust, ServerCAs }))
  for (const { Name } of tx.trustSecrets.withPrefix(SERVER_CA_KEY_SECRET_PREFIX)) {
    if (!ServerCAs.some(({ ID }) => Name === SERVER_CA_KEY_SECRET_PREFIX + ID)) tx.deleteTrustSecret(Name)
  }
}

/**
 * Adds a CA to the trust record, so that all members start to trust it. Replaces any staged CA that never became
 * active. If the CA is already listed, updates its entry.
 *
 * @param tlsCaPem - the CAs that the members trust while the list is empty
 */
export function stageServerCa(tx: WriteTx, ca: SigningCa, tlsCaPem: string): void {
  const entry = ServerCA.of({ ID: ca.id, CertPEM: ca.certPem, Source: ca.source })
  const superseded = findStagedServerCa(tx.federationTrust())
  const isRenewal = (each: ServerCA) => each.ID === ca.id && each.Active
  updateServerCaList(tx, (listed) => {
    if (listed.some(isRenewal)) {
      const kept = listed.filter((each) => each.ID !== superseded?.ID)
      return kept.map((each) => (isRenewal(each) ? { ...each, CertPEM: ca.certPem, Source: ca.source } : each))
    }
    const cas = listed.length === 0 ? serverCaListFromTlsConfig(tlsCaPem) : listed
    return [...cas.filter(({ ID }) => ID !== ca.id && ID !== superseded?.ID), entry]
  })
  tx.putTrustSecret(SERVER_CA_KEY_SECRET_PREFIX + ca.id, ca.keyPem)
}

/**
 * Makes a listed CA the issuer of server certificates. `exclusive` means that all members must get their certificates
 * from this CA; later CAs inherit that flag.
 */
export function activateServerCa(tx: WriteTx, id: string, exclusive: boolean): void {
  updateServerCaList(tx, (cas) => {
    if (!cas.some(({ ID }) => ID === id)) return cas
    const isExclusive = exclusive || cas.some(({ Exclusive }) => Exclusive)
    return cas.map((each) => ({ ...each, Active: each.ID === id, Exclusive: each.ID === id && isExclusive }))
  })
}
