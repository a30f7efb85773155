/**
 * Issues a certificate for a rebuilt server whose name or address differs from the one in the backup.
 */
import { X509Certificate } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { isIP } from 'node:net'
import type { LocalCaState } from '#ca'
import { createCertificate, DEFAULT_CERT_VALIDITY_DAYS } from '#codec'
import type { Attachments } from '#snapshot'
import type { RuntimeConfig } from '../config/runtime.ts'
import { datacenterServerDnsName } from '../etcd/certificates.ts'
import { LOCAL_CA_STATE_PATH } from '../local-ca/files.ts'
import { ATTACHED } from './server-files.ts'
import { caKeyPathOf } from './settings.ts'

/** Returns the configured CA if its key is beside it, and otherwise the rotated CA from the backup. */
function signingCa(caFile: string, files: Attachments): LocalCaState['signer'] {
  const keyFile = caKeyPathOf(caFile)
  if (existsSync(keyFile))
    return { certPem: readFileSync(caFile, 'utf8'), keyPem: readFileSync(keyFile, 'utf8'), chain: [] }
  try {
    return JSON.parse(String(files.get(ATTACHED.data + LOCAL_CA_STATE_PATH))).signer
  } catch {
    return undefined
  }
}

/** Returns undefined if the configured certificate fits, or if the CA's key is not available. */
export function reissuedCertificate(config: RuntimeConfig, files: Attachments, wallMs: number) {
  const { caFile, certFile } = config.tls.internalRpc
  const ca = existsSync(caFile) && existsSync(certFile) && signingCa(caFile, files)
  if (!ca) return undefined
  const earlierAddress = String(files.get(ATTACHED.address) ?? '')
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
  const pair = createCertificate({
    ca,
    commonName,
    dnsNames: hosts.filter((host) => !isIP(host)),
    ipAddresses: hosts.filter((host) => isIP(host)),
    days: DEFAULT_CERT_VALIDITY_DAYS,
    serverAuth: true,
    clientAuth: true,
  })
  return { ...pair, certPem: pair.certPem + ca.chain.join('') }
}
