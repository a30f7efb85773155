/**
 * Issues a certificate for a rebuilt server whose name or address differs from the one in the backup.
 */
import { X509Certificate } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { isIP } from 'node:net'
import { createCertificate, DEFAULT_CERT_VALIDITY_DAYS } from '#codec'
import type { RuntimeConfig } from '../config/runtime.ts'
import { datacenterServerDnsName } from '../etcd/certificates.ts'
import { caKeyPathOf } from './settings.ts'

/** Returns undefined if the configured certificate fits, or if the CA's key is not available. */
export function reissuedCertificate(config: RuntimeConfig, earlierAddress: string, wallMs: number) {
  const { caFile, certFile } = config.tls.internalRpc
  if (![caFile, certFile, caKeyPathOf(caFile)].every((path) => existsSync(path))) return undefined
  const old = new X509Certificate(readFileSync(certFile))
  const covers = (host: string) => (isIP(host) ? old.checkIP(host) : old.checkHost(host)) !== undefined
  const { store, advertiseAddress, nodeName, connect } = config
  const commonName = datacenterServerDnsName(config)
  const missing = [
    ...(connect.enableMeshGatewayWanFederation ? [`${nodeName}.${commonName}`] : []),
    ...(isIP(earlierAddress) && covers(earlierAddress) ? [advertiseAddress] : []),
    ...(store.kind === 'own-etcd' ? [store.advertiseHost || advertiseAddress] : []),
  ].filter((host) => !covers(host))
  if (missing.length === 0 && old.validToDate.getTime() > wallMs) return undefined
  const present = (old.subjectAltName ?? '')
    .split(', ')
    .flatMap((name) => /^(?:DNS|IP Address):(.+)/.exec(name)?.[1] ?? [])
  const hosts = [...new Set([...present, ...missing])]
  return createCertificate({
    ca: { certPem: readFileSync(caFile, 'utf8'), keyPem: readFileSync(caKeyPathOf(caFile), 'utf8') },
    commonName,
    dnsNames: hosts.filter((host) => !isIP(host)),
    ipAddresses: hosts.filter((host) => isIP(host)),
    days: DEFAULT_CERT_VALIDITY_DAYS,
    serverAuth: true,
    clientAuth: true,
  })
}
