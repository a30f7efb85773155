/**
 * Lists the TLS certificates and CAs that an agent has loaded, for the checks of their expiry.
 */
import { readFileSync } from 'node:fs'
import { type Clock, environment } from '#base'
import { CertificateExpiryTracker, type CertificateKind, type TlsCertificates } from '#ca'
import { certificatesFromPem, type PemCertAndKey } from '#codec'
import { findCertificateExpiryProblems, markConsequences } from '#federation'
import type { TlsIdentity } from '#net'
import type { EtcdTlsCredentials } from '#store'
import { agentError } from './agent-errors.ts'
import type { RuntimeConfig } from './config/runtime.ts'
import type { ConfiguredTlsIdentities } from './configured-files.ts'
import type { ServerCoreOptions } from './core/options.ts'
import { readExternalEtcdIdentity } from './etcd/certificates.ts'
import type { StoreHandle } from './store/options.ts'

/** Lists the certificates of an agent's ports. Managed etcd uses those of the RPC port. */
export function portCertificates(
  isServer: boolean,
  { server, https, grpc }: ConfiguredTlsIdentities,
  issued?: PemCertAndKey,
): readonly TlsCertificates[] {
  const of = (kind: CertificateKind, identity: TlsIdentity | undefined): readonly TlsCertificates[] => {
    if (identity === undefined) return []
    const certPem = identity.certPem === issued?.certPem ? '' : identity.certPem
    // A listener without CAs needs those of the RPC port to tell that a cross-signed certificate is obsolete.
    return [{ kind, caKind: 'local CA', certPem, caPem: identity.caPem || (server?.caPem ?? '') }]
  }
  return [
    ...(issued ? [{ kind: 'auto_encrypt', caKind: 'intermediate', certPem: issued.certPem, caPem: '' } as const] : []),
    ...of(isServer ? 'server' : 'client', server),
    ...of('https', https),
    ...of('grpc', grpc),
  ]
}

/** Nothing else parses these files, so one that only OpenSSL can read must not hide the other certificates. */
function readable(read: () => string): string {
  try {
    const pem = read()
    certificatesFromPem(pem, 'the file')
    return pem
  } catch {
    return ''
  }
}

function etcdCertificates({ ca, cert }: EtcdTlsCredentials = {}): readonly TlsCertificates[] {
  const [caPem, certPem] = [readable(() => String(ca)), readable(() => String(cert))]
  // The CA of the members need not be the one that has issued the client's certificate.
  return [certPem, ''].map((each) => ({ kind: 'etcd client', caKind: 'etcd CA', certPem: each, caPem }))
}

function backupCertificates({ backup }: RuntimeConfig): readonly TlsCertificates[] {
  const file = environment()['NODE_EXTRA_CA_CERTS']
  if (!file || !backup?.s3?.bucketUrl.startsWith('https:')) return []
  return [{ kind: 'backup CA', caKind: 'backup CA', certPem: '', caPem: readable(() => readFileSync(file, 'utf8')) }]
}

/** Returns a function that lists the certificates which a server currently uses. */
export function serverTlsCertificates(
  { config, identity, https, grpc }: ServerCoreOptions,
  store: StoreHandle,
): () => readonly TlsCertificates[] {
  // Node reads NODE_EXTRA_CA_CERTS only at startup.
  const ofBackups = backupCertificates(config)
  let credentials = store.credentials?.()
  let ofEtcd = etcdCertificates(credentials)
  return () => {
    if (credentials !== store.credentials?.()) {
      credentials = store.credentials?.()
      ofEtcd = etcdCertificates(credentials)
    }
    return [...portCertificates(true, { server: identity(), https: https(), grpc: grpc() }), ...ofEtcd, ...ofBackups]
  }
}

/**
 * Returns a warning for each configured certificate or CA that expires soon. An agent starts despite an expired CA,
 * because the local services may still work.
 *
 * @throws TLS_CERTIFICATE_EXPIRED
 */
export function findConfiguredCertificateProblems(
  config: RuntimeConfig,
  identities: ConfiguredTlsIdentities,
  clock: Clock,
): readonly string[] {
  const { server, store } = config
  const tls = [
    ...portCertificates(server, identities),
    ...(server && store.kind === 'named-etcd' ? etcdCertificates(readExternalEtcdIdentity(store)) : []),
    ...(server ? backupCertificates(config) : []),
  ]
  const expiries = new CertificateExpiryTracker().list({ roots: [], tls }, clock.wallMs())
  const rootCauses = (wanted: string) =>
    markConsequences(
      findCertificateExpiryProblems(
        expiries.filter(({ state }) => state === wanted),
        config,
      ),
    ).filter(({ CausedBy }) => !CausedBy)
  const [expired] = rootCauses('expired')
  if (expired) throw agentError('TLS_CERTIFICATE_EXPIRED', { problem: expired.Message, remedy: expired.Hint })
  return rootCauses('soon').map(({ Message, Hint }) => `${Message}: ${Hint}`)
}
