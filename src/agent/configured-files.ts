/**
 * Reads and validates the host resources that a configuration refers to: certificates, keys and the owner of the Unix
 * sockets. The validation runs at the beginning of startup, before a reload changes anything, and in `hanse validate`.
 */
import type { Clock } from '#base'
import { withLocalCaSuccession } from '#ca'
import type { PemCertAndKey } from '#codec'
import type { TlsIdentity } from '#net'
import { inspectEtcdBinary } from '#store'
import type { RuntimeConfig, TlsInterfaceConfig } from './config/runtime.ts'
import { readExternalEtcdIdentity, validatedEtcdTlsFiles } from './etcd/certificates.ts'
import { assertUnixSocketOwnerExists } from './listeners.ts'
import { deriveIdentity } from './local-ca/certificates.ts'
import { readLocalCaState, readLocalCaSuccession } from './local-ca/files.ts'
import { rejectServerDataDirectory } from './store/data-kinds.ts'
import { describeServerCertificateRemedy, loadTlsIdentity, loadTlsTrust, withCertificate } from './tls-files.ts'

/** The TLS identities that a configuration refers to. */
export interface ConfiguredTlsIdentities {
  /**
   * The RPC port's TLS identity. The certificate includes the DNS SANs that servers in other datacenters verify when
   * they connect through mesh gateways. On a client agent, it is the identity for calling servers,
   * and may have only a CA.
   */
  server: TlsIdentity | undefined
  /** The HTTPS listener's TLS identity, if the listener is enabled. */
  https: TlsIdentity | undefined
  /** The gRPC TLS listener's TLS identity, if the listener is enabled. */
  grpc: TlsIdentity | undefined
}

/** Verifies that the binaries required by a configuration are installed. @throws ETCD_NOT_FOUND, ETCD_TOO_OLD */
export async function checkRequiredBinaries({ server, store }: RuntimeConfig, signal: AbortSignal): Promise<void> {
  if (server && store.kind === 'own-etcd') await inspectEtcdBinary(store.binary, { signal })
}

/**
 * Reads and validates the files and the user that a configuration refers to.
 *
 * @param issued - a client agent's certificate from `auto_encrypt`, for the listeners that have no `cert_file`
 * @throws TLS_FILE_UNREADABLE, ETCD_CERTIFICATE, UNKNOWN_USER, DATA_OF_SERVER;
 *   X509_ codes of #codec, which name the invalid file
 */
export function readConfiguredFiles(
  config: RuntimeConfig,
  clock: Clock,
  issued?: PemCertAndKey,
): ConfiguredTlsIdentities {
  if (!config.server) return readClientFiles(config, clock, issued)
  const { connect, datacenter, domain, nodeName, ports, store, tls } = config
  const suffix = `server.${datacenter}.${domain}`
  const names = connect.enableMeshGatewayWanFederation ? [suffix, `${nodeName}.${suffix}`] : []
  const localCa = readLocalCaState(config.dataDir)
  const load = (port: keyof typeof tls, required: readonly string[] = []) =>
    loadTlsIdentity(
      tls[port],
      required,
      clock,
      (configured) => deriveIdentity(configured, port, config, localCa, clock),
      describeServerCertificateRemedy(config),
    )
  const server = load('internalRpc', names)
  const https = load('https')
  if (store.kind === 'named-etcd') readExternalEtcdIdentity(store)
  if (store.kind === 'own-etcd') validatedEtcdTlsFiles(config, store.advertiseHost || config.advertiseAddress, server)
  assertUnixSocketOwnerExists(config)
  const grpc = ports.grpcTls < 0 ? undefined : load('grpc')
  return { server, https: ports.https < 0 ? undefined : https, grpc }
}

function readClientFiles(config: RuntimeConfig, clock: Clock, issued?: PemCertAndKey): ConfiguredTlsIdentities {
  const { tls, ports } = config
  const listener = (files: TlsInterfaceConfig) =>
    loadTlsIdentity(files, [], clock) ?? (issued && withCertificate(loadTlsTrust(files), issued))
  const configured = loadTlsIdentity(tls.internalRpc, [], clock) ?? loadTlsTrust(tls.internalRpc)
  const rpc = { ...configured, caPem: withLocalCaSuccession(configured.caPem, readLocalCaSuccession(config.dataDir)) }
  assertUnixSocketOwnerExists(config)
  rejectServerDataDirectory(config.dataDir)
  return {
    server: rpc.caPem === '' && rpc.certPem === '' ? undefined : rpc,
    https: ports.https < 0 ? undefined : listener(tls.https),
    grpc: ports.grpcTls < 0 && ports.grpc < 0 ? undefined : listener(tls.grpc),
  }
}
