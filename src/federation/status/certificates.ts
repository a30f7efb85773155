/**
 * Certificate expiry for the federation status, with advice for certificates that expire soon.
 *
 * No I/O: the agent supplies the certificates.
 */
import type { CertificateExpiry, CertificateKind } from '#ca'
import { type DiagnosisContext, REPLACE_CA_HINT } from './problem-texts.ts'
import type { CertificateStatus, FederationProblem } from './status.ts'

/** Maximum number of certificates named in one problem. */
const MAX_NAMES = 3

const stamp = (wallMs: number): string => new Date(wallMs).toISOString()

const describeEnd = ({ name, notAfterMs, state }: CertificateExpiry): string =>
  `"${name}" ${state === 'expired' ? 'expired' : 'expires'} ${stamp(notAfterMs)}`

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
    Warning: expiry.isAdvisory && expiry.state !== 'ok' ? `Gateway certificate ${describeEnd(expiry)}` : '',
  }
}

interface Advice {
  readonly title: string
  /** Whether the certificate is a CA in the TLS settings, which has problem codes of its own. */
  readonly isConfiguredCa?: boolean
  hint(context: DiagnosisContext, isExpired: boolean): string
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
  client: {
    title: 'Client certificate (setting "cert_file")',
    hint: ({ datacenter }) =>
      `create a new certificate with "hanse tls cert create -client -dc ${datacenter}", replace the files, then run "hanse reload"`,
  },
  auto_encrypt: {
    title: 'Certificate from "auto_encrypt"',
    hint: () => "the certificate should have been renewed automatically: check this agent's log and its agent token",
  },
  gateway: {
    title: 'Gateway certificate',
    hint: () =>
      'Hanse does not renew it: replace the config entry, Secret or file. "hanse connect status" shows what each instance serves',
  },
  'local CA': {
    title: 'Local CA (setting "ca_file" or "ca_path", or the chain in "cert_file")',
    isConfiguredCa: true,
    hint: (_, isExpired) =>
      isExpired
        ? REPLACE_CA_HINT
        : `in a federation without client agents, run: hanse federation rotate local-ca. Otherwise, or if that skips this datacenter, ${REPLACE_CA_HINT}`,
  },
  'etcd client': {
    title: 'Client certificate for etcd (setting "store.etcd.cert_file")',
    hint: () => 'get a new certificate from the CA of your etcd, replace the files, then run "hanse reload"',
  },
  'etcd CA': {
    title: 'CA of etcd (setting "store.etcd.ca_file")',
    isConfiguredCa: true,
    hint: () =>
      'add a new CA to the file and run "hanse reload", then issue the certificates of etcd and its clients from it',
  },
  'backup CA': {
    title: 'CA of the backup bucket (variable NODE_EXTRA_CA_CERTS)',
    isConfiguredCa: true,
    hint: () => "add the bucket's new CA to the file, then restart the server",
  },
}

/**
 * Returns one problem per expired or expiring CA in the TLS settings, and one per kind of other such certificates.
 * Those that end with their CA are listed apart, because replacing them alone does not help. Times are absolute, so
 * that a problem's text is stable.
 *
 * @param expiries - sorted by expiry, earliest first
 */
export function findCertificateExpiryProblems(
  expiries: readonly CertificateExpiry[],
  context: DiagnosisContext,
): readonly FederationProblem[] {
  const groups = Map.groupBy(
    expiries.filter(({ state, active, isAdvisory }) => active && !isAdvisory && state !== 'ok'),
    ({ kind, keyId, endsWith }) => `${kind} ${endsWith} ${ADVICE[kind]?.isConfiguredCa ? keyId : ''}`,
  )
  return [...groups.values()].flatMap((all) => {
    const [first] = all
    const advice = first && ADVICE[first.kind]
    if (!advice) return []
    const ends = all.slice(0, MAX_NAMES).map(describeEnd)
    const more = all.length > ends.length ? `, and ${all.length - ends.length} more` : ''
    const isExpired = first.state === 'expired'
    const caCode = isExpired ? 'CA_EXPIRED' : 'CA_ENDS'
    return [
      {
        Code: advice.isConfiguredCa ? caCode : 'CERTIFICATE_ENDS',
        Message: `${advice.title}: ${ends.join(', ')}${more}${first.endsWith ? ', with its CA' : ''}`,
        Hint: advice.hint(context, isExpired),
        Certificate: first.kind,
        NotAfter: stamp(first.notAfterMs),
        KeyID: first.keyId,
        ...(first.endsWith && { EndsWith: first.endsWith }),
      },
    ]
  })
}
