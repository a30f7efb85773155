/**
 * Certificate expiry for the federation status, with advice for certificates that expire soon.
 *
 * No I/O: the agent supplies the certificates.
 */
import type { CertificateExpiry, CertificateKind } from '#ca'
import type { DiagnosisContext } from './problem-texts.ts'
import type { CertificateStatus, FederationProblem } from './status.ts'

/** Maximum number of certificates named in one problem. */
const MAX_NAMES = 3

const stamp = (wallMs: number): string => new Date(wallMs).toISOString()

/** Converts a certificate's expiry to the status format. */
export function toCertificateStatus(expiry: CertificateExpiry): CertificateStatus {
  return {
    Kind: expiry.kind,
    Name: expiry.name,
    KeyID: expiry.keyId,
    NotBefore: stamp(expiry.notBeforeMs),
    NotAfter: stamp(expiry.notAfterMs),
    RemainingSeconds: Math.floor(expiry.remainingMs / 1000),
    State: expiry.state,
    Active: expiry.active,
  }
}

interface Advice {
  readonly title: string
  hint(context: DiagnosisContext): string
}

/**
 * Advice for an expiring certificate, by certificate kind. A cross-signed root gets no advice, because it only has to
 * stay valid until all certificates have been reissued by the new root.
 */
const ADVICE: Readonly<Partial<Record<CertificateKind, Advice>>> = {
  root: {
    title: 'Mesh root certificate',
    hint: ({ primaryDatacenter }) =>
      `rotate the root in datacenter "${primaryDatacenter}": change "PrivateKeyType" or "PrivateKeyBits" in the CA configuration, then run: hanse connect ca set-config -config-file FILE. If the root comes from "connect.ca_cert_file", renew that certificate instead`,
  },
  intermediate: {
    title: 'Mesh intermediate certificate',
    hint: ({ primaryDatacenter }) =>
      `datacenter "${primaryDatacenter}" must sign the renewed certificate: check that the datacenter is reachable, and check the log for errors`,
  },
  leaf: {
    title: 'Service certificate',
    hint: () =>
      "the certificate should have been renewed automatically: check this agent's log for leaf certificate signing errors",
  },
  server: {
    title: 'Server certificate (setting "cert_file")',
    hint: ({ datacenter }) =>
      `create a new certificate with "hanse tls cert create -server -dc ${datacenter} -node '*'", replace the files, then run "hanse reload". With the CA's key beside "ca_file", the server renews it until the CA expires`,
  },
  wan: {
    title: 'Cross-datacenter server certificate',
    hint: ({ datacenter, primaryDatacenter }) =>
      `restore the connection to datacenter "${primaryDatacenter}", which renews the certificate. If the certificate has already expired, run in that datacenter: hanse federation invite -dc ${datacenter}`,
  },
  'server CA': {
    title: 'Server CA',
    hint: ({ primaryDatacenter }) =>
      `replace the CA files configured in "federation.server_ca" in datacenter "${primaryDatacenter}". If Hanse generated the CA, it is replaced automatically once all member datacenters are reachable`,
  },
  https: {
    title: 'HTTPS certificate (setting "tls.https.cert_file")',
    hint: ({ datacenter }) =>
      `create a new certificate with "hanse tls cert create -server -dc ${datacenter} -additional-dnsname NAME", replace the files, then run "hanse reload"`,
  },
  grpc: {
    title: 'gRPC certificate (setting "tls.grpc.cert_file")',
    hint: ({ datacenter }) =>
      `create a new certificate with "hanse tls cert create -server -dc ${datacenter}", replace the files, then run "hanse reload"`,
  },
}

/**
 * Returns one problem per certificate kind that has expired or expiring certificates. Times are absolute, so that a
 * problem's text is stable.
 *
 * @param expiries - sorted by expiry, earliest first
 */
export function findCertificateExpiryProblems(
  expiries: readonly CertificateExpiry[],
  context: DiagnosisContext,
): readonly FederationProblem[] {
  const ending = expiries.filter(({ state, active }) => active && state !== 'ok')
  const kinds = [...new Set(ending.map(({ kind }) => kind))]
  return kinds.flatMap((kind) => {
    const advice = ADVICE[kind]
    if (!advice) return []
    const all = ending.filter((expiry) => expiry.kind === kind)
    const ends = all
      .slice(0, MAX_NAMES)
      .map(
        ({ name, notAfterMs, state }) =>
          `"${name}" ${state === 'expired' ? 'expired' : 'expires'} ${stamp(notAfterMs)}`,
      )
    const more = all.length > ends.length ? `, and ${all.length - ends.length} more` : ''
    return [
      {
        Code: 'CERTIFICATE_ENDS',
        Message: `${advice.title}: ${ends.join(', ')}${more}`,
        Hint: advice.hint(context),
      },
    ]
  })
}
