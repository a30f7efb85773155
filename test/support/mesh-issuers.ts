/**
 * Makes mesh certificates with a CA key that the test holds, including those that an honest CA would never sign.
 */
import { generateKeyPairSync, randomInt } from 'node:crypto'
import { privateKeyToPem } from '#ca'
import {
  type CertificateSigner,
  createSigner,
  EMPTY_DISTINGUISHED_NAME,
  encodeMeshSubject,
  issueMeshCertificate,
  type PemCertAndKey,
} from '#codec'

const HOUR_MS = 3_600_000

/** A CA, and the certificates that a peer sends after a leaf of that CA. */
export interface TestIssuer {
  readonly signer: CertificateSigner
  readonly chain: string
}

function template() {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const dates = { notBeforeMs: Date.now() - HOUR_MS, notAfterMs: Date.now() + 24 * 365 * HOUR_MS }
  return { privateKey, fields: { serial: BigInt(randomInt(1, 2 ** 40)), publicKey, ...dates, urisCritical: true } }
}

/** Issues an intermediate CA. By default it may sign only leaves, like a datacenter's issuer. */
export function intermediateOf(
  parent: TestIssuer,
  commonName: string,
  trustDomain: string,
  limit: { readonly maxPathLength?: number } = { maxPathLength: 0 },
): TestIssuer {
  const { privateKey, fields } = template()
  const use = { authority: true, ...limit } as const
  const names = { subject: encodeMeshSubject(commonName), uris: [`spiffe://${trustDomain}`] }
  const pem = issueMeshCertificate({ ...fields, ...names, use }, parent.signer)
  return { signer: createSigner(pem, privateKey, commonName), chain: pem + parent.chain }
}

export function leafOf(
  { signer, chain }: TestIssuer,
  uris: readonly string[],
  dnsNames: string[] = [],
  validity: { readonly notAfterMs?: number } = {},
): PemCertAndKey {
  const { privateKey, fields } = template()
  const pem = issueMeshCertificate(
    { ...fields, ...validity, subject: EMPTY_DISTINGUISHED_NAME, use: { authority: false }, uris, dnsNames },
    signer,
  )
  return { certPem: pem + chain, keyPem: privateKeyToPem(privateKey) }
}
