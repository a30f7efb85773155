/**
 * mTLS with etcd. The managed etcd member uses the server's RPC certificate. That certificate is validated before etcd
 * starts, because with an invalid certificate the other etcd members would report only a failed handshake. An external
 * etcd has its own TLS settings.
 */
import { X509Certificate } from 'node:crypto'
import { isLoopback } from '#base'
import { privateKeyFromPem } from '#codec'
import type { TlsIdentity } from '#net'
import type { EtcdTlsCredentials, EtcdTlsFiles } from '#store'
import { agentError } from '../agent-errors.ts'
import type { RuntimeConfig, StoreConfig } from '../config/runtime.ts'
import { describeServerCertificateRemedy, readTlsFile } from '../tls-files.ts'

/**
 * Returns `server.<datacenter>.<domain>`, the DNS SAN that appears only in the certificates of this datacenter's
 * servers.
 */
export function datacenterServerDnsName({ datacenter, domain }: RuntimeConfig): string {
  return `server.${datacenter}.${domain}`
}

/**
 * Returns the TLS files for the etcd member, or undefined if the member listens on loopback without TLS.
 *
 * @param host - the address advertised to other members
 * @throws ETCD_CERTIFICATE if other members would reject the certificate
 */
export function validatedEtcdTlsFiles(
  config: RuntimeConfig,
  host: string,
  identity: TlsIdentity | undefined,
): EtcdTlsFiles | undefined {
  const { caFile, certFile, keyFile } = config.tls.internalRpc
  const unfit = (reason: string) =>
    agentError('ETCD_CERTIFICATE', { host, reason, remedy: describeServerCertificateRemedy(config) })
  if (identity === undefined || caFile === '') {
    if (identity === undefined && isLoopback(host)) return undefined
    throw unfit('tls.internal_rpc must set ca_file, cert_file and key_file')
  }
  const certificate = new X509Certificate(identity.certPem)
  const serverName = datacenterServerDnsName(config)
  if (certificate.checkHost(serverName) === undefined)
    throw unfit(`the certificate "${certFile}" is not valid for "${serverName}"`)
  return { ca: caFile, cert: certFile, key: keyFile, allowedName: serverName }
}

/** Returns a getter for this server's etcd client identity, memoized until the certificate changes. */
export function createEtcdIdentityGetter(
  identity: () => TlsIdentity | undefined,
  serverName: string,
): () => EtcdTlsCredentials | undefined {
  let known: { readonly from: TlsIdentity; readonly shown: EtcdTlsCredentials } | undefined
  return () => {
    const from = identity()
    if (from === undefined) return undefined
    if (known?.from !== from) {
      const { caPem, certPem, keyPem } = from
      const shown = { ca: Buffer.from(caPem), cert: Buffer.from(certPem), key: Buffer.from(keyPem), serverName }
      known = { from, shown }
    }
    return known.shown
  }
}

/** Reads the client identity for an external etcd. @throws TLS_FILE_UNREADABLE, X509_ codes of #codec */
export function readExternalEtcdIdentity(
  store: Extract<StoreConfig, { kind: 'named-etcd' }>,
): EtcdTlsCredentials | undefined {
  const { caFile, certFile, keyFile, serverName } = store
  const pem = (setting: string, path: string) => Buffer.from(readTlsFile(setting, path))
  // Parse the key first: for a passphrase-protected key, Node would report only that an operation was cancelled.
  const key = keyFile === '' ? undefined : pem('store.etcd.key_file', keyFile)
  if (key) privateKeyFromPem(key.toString('utf8'), keyFile)
  if (caFile === '' && certFile === '' && serverName === '') return undefined
  return {
    ...(caFile === '' ? {} : { ca: pem('store.etcd.ca_file', caFile) }),
    ...(certFile === '' ? {} : { cert: pem('store.etcd.cert_file', certFile) }),
    ...(key === undefined ? {} : { key }),
    ...(serverName === '' ? {} : { serverName }),
  }
}
