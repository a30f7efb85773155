/**
 * Renders and parses the federation secret: a Kubernetes Secret manifest with everything that a secondary needs from
 * its primary.
 *
 * `kubectl get secret consul-federation --output yaml` and `hanse federation secret` produce the same format. The
 * secret contains the CA's private key, which allows joining the federation as a server, so a file that holds the
 * secret must have mode 0600.
 */
import { parse, stringify } from 'yaml'
import { errorMessageOf } from '#base'
import { federationError } from '../errors.ts'

/** The contents of the federation secret. */
export interface FederationSecret {
  readonly caCert: string
  readonly caKey: string
  /** JSON for a secondary's configuration directory: `primary_datacenter` and `primary_gateways`. */
  readonly serverConfig: { readonly primaryDatacenter: string; readonly primaryGateways: readonly string[] }
  /** The gossip key in base64; absent if gossip is not encrypted. */
  readonly gossipEncryptionKey?: string
  /** SecretID of the replication token; absent without ACLs. */
  readonly replicationToken?: string
}

/** Maximum manifest size, the same as Kubernetes' limit for a Secret. */
export const MAX_SECRET_MANIFEST_BYTES = 1024 * 1024

/** Label used to find a datacenter's Secrets when listing or deleting them. The controller sets it too. */
const MANAGED_BY = { 'managed-by': 'consul-k8s' }

const base64 = (text: string): string => Buffer.from(text).toString('base64')

/**
 * Renders the manifest with Consul's key names: caCert, caKey, gossipEncryptionKey, replicationToken, serverConfigJSON.
 */
export function renderFederationSecret(
  secret: FederationSecret,
  name = 'consul-federation',
  namespace = 'consul',
): string {
  const serverConfigJson = JSON.stringify({
    primary_datacenter: secret.serverConfig.primaryDatacenter,
    primary_gateways: secret.serverConfig.primaryGateways,
  })
  const data: Record<string, string> = { caCert: base64(secret.caCert), caKey: base64(secret.caKey) }
  if (secret.gossipEncryptionKey !== undefined) data.gossipEncryptionKey = base64(secret.gossipEncryptionKey)
  if (secret.replicationToken !== undefined) data.replicationToken = base64(secret.replicationToken)
  data.serverConfigJSON = base64(serverConfigJson)
  return stringify({
    apiVersion: 'v1',
    data,
    kind: 'Secret',
    metadata: { name, namespace, labels: MANAGED_BY },
    type: 'Opaque',
  })
}

function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

const BASE64 = /^[A-Za-z0-9+/\s]*(?:={1,2}\s*)?$/

/**
 * Parses a manifest (YAML or JSON).
 *
 * @param source - file name for error messages
 * @throws SECRET_NOT_A_MANIFEST, SECRET_KEY_MISSING, SECRET_KEY_INVALID; the message never contains a secret value
 */
export function parseFederationSecret(text: string, source: string): FederationSecret {
  if (Buffer.byteLength(text) > MAX_SECRET_MANIFEST_BYTES) {
    throw federationError('SECRET_NOT_A_MANIFEST', { source, reason: `larger than ${MAX_SECRET_MANIFEST_BYTES} bytes` })
  }
  const document = parseYaml(text, source)
  if (!isRecord(document) || document.kind !== 'Secret') {
    throw federationError('SECRET_NOT_A_MANIFEST', { source, reason: 'its kind is not "Secret"' })
  }
  if (!isRecord(document.data)) throw federationError('SECRET_NOT_A_MANIFEST', { source, reason: 'it has no "data"' })
  const data = document.data
  const optional = (key: string): string | undefined => {
    const value = data[key]
    if (value === undefined || value === null) return undefined
    if (typeof value !== 'string' || !BASE64.test(value)) {
      throw federationError('SECRET_KEY_INVALID', { source, key, reason: 'it is not base64' })
    }
    return Buffer.from(value, 'base64').toString('utf8')
  }
  const required = (key: string): string => {
    const value = optional(key)
    if (value === undefined || value === '') throw federationError('SECRET_KEY_MISSING', { source, key })
    return value
  }
  const pem = (key: string, label: RegExp): string => {
    const value = required(key)
    if (!label.test(value)) throw federationError('SECRET_KEY_INVALID', { source, key, reason: 'it is not PEM' })
    return value
  }
  const gossipEncryptionKey = optional('gossipEncryptionKey')
  const replicationToken = optional('replicationToken')
  return {
    caCert: pem('caCert', /-----BEGIN CERTIFICATE-----/),
    caKey: pem('caKey', /-----BEGIN (EC )?PRIVATE KEY-----/),
    serverConfig: serverConfig(required('serverConfigJSON'), source),
    ...(gossipEncryptionKey === undefined ? {} : { gossipEncryptionKey }),
    ...(replicationToken === undefined ? {} : { replicationToken }),
  }
}

function parseYaml(text: string, source: string): unknown {
  try {
    return parse(text, { maxAliasCount: 0, logLevel: 'error' })
  } catch (error) {
    // The YAML parser's error quotes the offending line, which may contain a secret key, so report only the position.
    const place = /at line \d+, column \d+/.exec(errorMessageOf(error))?.[0] ?? 'not YAML'
    throw federationError('SECRET_NOT_A_MANIFEST', { source, reason: `syntax error ${place}` })
  }
}

function serverConfig(json: string, source: string): FederationSecret['serverConfig'] {
  const invalid = (reason: string) => federationError('SECRET_KEY_INVALID', { source, key: 'serverConfigJSON', reason })
  let parsed: unknown
  try {
    parsed = JSON.parse(json)
  } catch {
    throw invalid('it is not JSON')
  }
  if (!isRecord(parsed)) throw invalid('it is not an object')
  const { primary_datacenter: primaryDatacenter, primary_gateways: primaryGateways } = parsed
  if (typeof primaryDatacenter !== 'string' || primaryDatacenter === '')
    throw invalid('"primary_datacenter" is missing')
  if (!Array.isArray(primaryGateways) || !primaryGateways.every((at) => typeof at === 'string')) {
    throw invalid('"primary_gateways" is not a list of addresses')
  }
  return { primaryDatacenter, primaryGateways }
}
