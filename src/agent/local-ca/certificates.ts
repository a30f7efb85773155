/**
 * Derives the certificates that a server presents from its configured files, which it never writes. A certificate is
 * issued again, in memory, if it nears its end or if its CA was rotated. Without the CA's key, nothing changes.
 */
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { type Clock, DAY_MS } from '#base'
import { isInLineage, isSignedBy, type LocalCaState, trustedLocalCas } from '#ca'
import { certificatesFromPem, type PemCertAndKey, reissueCertificate } from '#codec'
import type { TlsIdentity } from '#net'
import type { RuntimeConfig, TlsConfig } from '../config/runtime.ts'

/** A certificate is renewed when this fraction of its lifetime remains. */
const RENEW_FRACTION = 1 / 3

const derived = new WeakSet<TlsIdentity>()

/** Whether an identity differs from the files that it was loaded from. */
export const isDerivedIdentity = (identity: TlsIdentity): boolean => derived.has(identity)

type Settings = Pick<RuntimeConfig, 'tls' | 'store'>

/** Returns the CA that signed a certificate, if its key is beside a `ca_file`, as `hanse tls ca create` names it. */
export function findConfiguredCa({ tls, store }: Settings, certPem: string): PemCertAndKey | undefined {
  // The client of an external etcd reads the file itself, so the status must keep warning of that file's expiry.
  if (
    store.kind === 'named-etcd' &&
    store.certFile !== '' &&
    Object.values(tls).some(({ certFile }) => certFile === store.certFile)
  )
    return undefined
  for (const file of new Set([tls.internalRpc.caFile, tls.https.caFile, tls.grpc.caFile])) {
    if (!file.endsWith('.pem')) continue
    try {
      const keyPem = readFileSync(file.replace(/\.pem$/, '-key.pem'), 'utf8')
      const key = createPrivateKey(keyPem)
      const ca = certificatesFromPem(readFileSync(file, 'utf8'), file).find(
        (each) => each.ca && each.checkPrivateKey(key),
      )
      const isSupported = ['ec', 'rsa'].includes(key.asymmetricKeyType ?? '')
      if (ca && isSupported && isSignedBy(certPem, String(ca))) return { certPem: String(ca), keyPem }
    } catch {
      // A key that is missing, unreadable or encrypted is not meant for the server.
    }
  }
  return undefined
}

function validityOf(certPem: string) {
  const { validFromDate, validToDate } = new X509Certificate(certPem)
  return { endMs: validToDate.getTime(), lifetimeMs: validToDate.getTime() - validFromDate.getTime() }
}

/** Whether a certificate nears its end, and a CA can extend it. `findCa` runs only in the first case. */
export function needsRenewal(certPem: string, findCa: () => PemCertAndKey | undefined, clock: Clock): boolean {
  const { endMs, lifetimeMs } = validityOf(certPem)
  const ca = endMs - clock.wallMs() < lifetimeMs * RENEW_FRACTION ? findCa() : undefined
  return ca !== undefined && validityOf(ca.certPem).endMs > Math.max(endMs, clock.wallMs())
}

/** Returns the identity that one port uses instead of the configured one. */
export function deriveIdentity(
  configured: TlsIdentity,
  port: keyof TlsConfig,
  settings: Settings,
  stored: LocalCaState | undefined,
  clock: Clock,
): TlsIdentity {
  const [leaf = '', ...intermediates] = certificatesFromPem(configured.certPem, settings.tls[port].certFile).map(String)
  const state = stored && isInLineage(stored, leaf) ? stored : undefined
  const ca = state?.signer ?? findConfiguredCa(settings, leaf)
  let identity = configured
  if (ca && (state?.signer || needsRenewal(leaf, () => ca, clock))) {
    const lifetimeMs = Math.max(validityOf(leaf).lifetimeMs, DAY_MS)
    // A renewal keeps the key, which clients may pin. A rotation replaces it, because it may have been stolen.
    const pair = reissueCertificate(
      leaf,
      { ca, lifetimeMs, ...(!state?.signer && { keyPem: configured.keyPem }) },
      { clock },
    )
    identity = { ...identity, ...pair, certPem: pair.certPem + (state?.signer?.chain ?? intermediates).join('') }
  }
  if (state && configured.caPem !== '') {
    // Only the operator can replace the certificates of HTTPS and gRPC clients.
    const withdrawn = port === 'internalRpc' ? state.retired : state.stolen
    identity = { ...identity, caPem: trustedLocalCas(state, configured.caPem, withdrawn) }
  }
  if (identity !== configured) derived.add(identity)
  return identity
}
