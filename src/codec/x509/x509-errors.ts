/**
 * Errors for user-supplied certificates, keys and CAs. Messages never include key material.
 */
import { errorTable } from '#base'

const REPLACE_CA_HINT = 'replace the CA: see docs/reference/rotate-by-hand.md#replace-the-server-ca'

type MissingName = { source: string; name: string; names: readonly string[]; remedy: string }
type ExpiredCertificate = { source: string; subject: string; notAfter: string; expiredCa: string | undefined }

export const x509Error = errorTable({
  X509_BAD_DER: {
    status: 400,
    message: ({ reason }: { reason: string }) => `cannot read certificate: ${reason}`,
  },
  X509_NOT_PEM: {
    status: 400,
    message: ({ source, label }: { source: string; label: string }) =>
      `cannot read "${source}": no "${label}" PEM block found`,
    hint: ({ label }: { source: string; label: string }) => `the file must begin with -----BEGIN ${label}-----`,
  },
  X509_BAD_CERTIFICATE: {
    status: 400,
    message: ({ source, reason }: { source: string; reason: string }) =>
      `cannot read certificate "${source}": ${reason}`,
  },
  X509_BAD_KEY: {
    status: 400,
    message: ({ source, reason }: { source: string; reason: string }) =>
      `cannot read private key "${source}": ${reason}`,
  },
  X509_KEY_ENCRYPTED: {
    status: 400,
    message: ({ source }: { source: string }) => `cannot use private key "${source}": it is protected by a passphrase`,
    hint: () =>
      'decrypt the key into a file that only you can read, by running: openssl pkey -in <key> -out <new file>',
  },
  X509_EXPIRED: {
    status: 400,
    message: ({ source, subject, notAfter }: ExpiredCertificate) =>
      `cannot use certificate "${source}" of "${subject}": expired at ${notAfter}`,
    hint: ({ expiredCa }: ExpiredCertificate) =>
      expiredCa === undefined
        ? 'create a new certificate with: hanse tls cert create -server -dc <datacenter>'
        : `its CA "${expiredCa}" has expired too, so ${REPLACE_CA_HINT}`,
  },
  X509_CA_EXPIRED: {
    status: 400,
    message: ({ subject, notAfter }: { subject: string; notAfter: string }) =>
      `cannot sign with CA "${subject}": it expired at ${notAfter}`,
    hint: () => REPLACE_CA_HINT,
  },
  X509_NAME_NOT_PERMITTED: {
    status: 400,
    message: ({ subject, name }: { subject: string; name: string }) =>
      `cannot sign with CA "${subject}": its name constraints do not permit "${name}"`,
    hint: () => 'remove the name, or use a CA that permits it',
  },
  X509_NOT_YET_VALID: {
    status: 400,
    message: ({ source, subject, notBefore }: { source: string; subject: string; notBefore: string }) =>
      `cannot use certificate "${source}" of "${subject}": not valid before ${notBefore}`,
    hint: () => 'check for clock skew between this machine and the machine that issued the certificate',
  },
  X509_KEY_MISMATCH: {
    status: 400,
    message: ({ source, key, subject }: { source: string; key: string; subject: string }) =>
      `cannot use private key "${key}" with certificate "${source}": the key does not match the certificate of "${subject}"`,
  },
  X509_UNKNOWN_CA: {
    status: 400,
    message: ({ source, issuer, ca }: { source: string; issuer: string; ca: string }) =>
      `cannot use certificate "${source}": signed by "${issuer}", not by a CA in "${ca}"`,
    hint: () => 'all federated datacenters need certificates from the same CA',
  },
  X509_NOT_A_CA: {
    status: 400,
    message: ({ source, subject }: { source: string; subject: string }) =>
      `cannot sign with "${source}": "${subject}" is not a certificate authority`,
  },
  X509_MISSING_NAME: {
    status: 400,
    message: ({ source, name, names }: MissingName) =>
      `cannot use certificate "${source}" for "${name}": it is valid for ${names.length === 0 ? 'no name' : names.map((each) => `"${each}"`).join(', ')}`,
    hint: ({ name, remedy }: MissingName) => `servers need a certificate with the name "${name}". ${remedy}`,
  },
  X509_NO_PEM_DATA: {
    status: 500,
    message: (_facts: Record<never, never>) => 'no PEM-encoded data found',
    hint: () => 'a certificate request begins with -----BEGIN CERTIFICATE REQUEST-----',
  },
  X509_BAD_REQUEST: {
    status: 400,
    message: ({ reason }: { reason: string }) => `cannot read certificate request: ${reason}`,
  },
  X509_BAD_ARGUMENT: {
    status: 400,
    message: ({ argument, value, reason }: { argument: string; value: string; reason: string }) =>
      `cannot create certificate with ${argument} "${value}": ${reason}`,
  },
})
