/**
 * CA logic shared by primary and secondary datacenters: the CA state, serial number allocation, and signing of leaf
 * certificates.
 *
 * Pure state machine: each function takes a state and returns a new state with effects, which a driver must run in
 * order, one at a time. The state holds a private key only as an opaque handle, which reveals nothing when printed. The
 * key appears as PEM only in the `store` effect. ACLs are not checked here: the client must already be authorized for
 * the identity from `parseCsrIdentity()` (acl/).
 *
 * Source: docs/protocol/federation.md §9; the errors of ConnectCA.Sign in test/vectors/identities.json.
 */

import { type KeyObject, X509Certificate } from 'node:crypto'
import { HanseError, type Random } from '#base'
import {
  type CAConfiguration,
  type CARoot,
  CARoot as CARootSchema,
  type CertificateRequest,
  type CertificateSigner,
  type FederationTrust,
  type IndexedCARoots,
  type IssuedCert,
  type PeerRootsReport,
  parseCertificateRequest,
  signerFromPem,
} from '#codec'
import { SKIPPED_SERIALS } from '#state'
import { intermediatesBelow, issueLeafCertificate, privateKeyToPem, unexpiredCrossSignedCerts } from './certificates.ts'
import {
  type CASettings,
  type PrivateKeySpec,
  VAULT_CA_PROVIDER,
  type ValidatedCAConfiguration,
} from './configuration.ts'
import { caError } from './errors.ts'
import type { CAHandover } from './handover.ts'
import { isPeeringName, selectHostNames } from './host-names.ts'
import {
  isDnsName,
  MAX_DNS_NAME,
  parseSpiffeId,
  type SpiffeId,
  serverCertificateSans,
  trustDomainForClusterId,
} from './names.ts'
import { newTokenBucket, type TokenBucketState, takeRateLimitToken } from './rate-limit.ts'
import { parseStagedCAState, type StagedCAState, type StagedSigner, serializeStagedCAState } from './staging.ts'
import type { IntermediateRequest } from './vault/vault-root.ts'

/** Maximum number of roots trusted at once. After each rotation, the old root stays trusted for twice the leaf TTL. */
export const MAX_TRUSTED_ROOTS = 8
/** Each server reserves serial numbers in the store in blocks, so that signing a leaf rarely needs a write. */
export const SERIAL_NUMBER_BLOCK_SIZE = 256

const MAX_LOGGED_NAMES = 10

/** The primary's view of the federation's members (datacenters), based on the trust reports that they send. */
export interface DatacenterTrustStatus {
  /**
   * Returns how widely proxies trust a root:
   * - `all`: every member datacenter trusts the root.
   * - `reporting`: every member that sends trust reports trusts the root, but other members never report.
   * - `some`: at least one member that sends trust reports does not trust the root yet.
   */
  trustOf(rootId: string): 'all' | 'reporting' | 'some'
  /** Whether any member datacenter has a cluster peer. */
  havePeers?(): boolean
  /** Whether any member datacenter uses a root. The result can be `unknown` if a member sends no trust reports. */
  useOf(rootId: string): 'yes' | 'no' | 'unknown'
  /** Returns the key IDs of the CAs that a member's servers and proxies use. */
  keyIdsInUse(datacenter: string): readonly string[]
  /** Returns the trust record with the datacenter added as a member, if it is not listed yet. */
  registered(trust: FederationTrust, datacenter: string): FederationTrust
}

/** The current time, the source of randomness, and the state of the federation for one step. */
export interface CAStepContext {
  /** Wall-clock time, because certificate validity is based on it. */
  readonly nowMs: number
  readonly random: Random
  /** This datacenter's copy of the trust record. */
  readonly trust?: FederationTrust | undefined
  readonly handover?: CAHandover | undefined
  readonly members?: DatacenterTrustStatus | undefined
  /** This datacenter's cluster peers. Those of other datacenters are in `members`. */
  readonly peers?: readonly PeerRootsReport[]
  /** Set if the operator supplies the root in files. `signer` is undefined while the files are unusable. */
  readonly files?: { readonly signer?: CertificateSigner | undefined } | undefined
  /** Set in the primary if this server has settings for Vault. */
  readonly vault?: VaultObservation | undefined
}

/** What a server last saw of Vault. */
export interface VaultObservation {
  /** The root of the mount. Unset until Vault has responded once. */
  readonly certPem?: string | undefined
  readonly problem?: string | undefined
  /** Whether the servers of secondaries may connect without a certificate, which names their datacenter. */
  readonly hasAnonymousCallers?: boolean
}

/** The server that requests an intermediate. */
export interface IntermediateCertRequester {
  /** The datacenter in the caller's server certificate. */
  readonly datacenter: string | undefined
  /**
   * Whether the caller supports intermediates with a subject name. False for Consul. If issuer
   * binding is enforced, such callers get a subject name anyway, because proxies then reject intermediates without one.
   */
  readonly acceptsName: boolean
}

/** A secondary's request for an intermediate. */
export interface IntermediateCall {
  readonly requestId: number
  readonly csr: string
  readonly caller?: IntermediateCertRequester | undefined
}

/** Whom an intermediate from Vault is for: the primary, which has its key, or the member with this ID, if it has one. */
export type VaultPurpose =
  { readonly key: KeyObject } | { readonly call: IntermediateCall; readonly memberId: string | undefined }

/**
 * This datacenter's CA certificate and key: the root in the primary, an intermediate in a secondary or if Vault holds
 * the root. It signs leaf certificates, unless the primary has an intermediate for that purpose (`StagedCAState.issuer`).
 */
export interface SigningAuthority {
  readonly signer: CertificateSigner
  /** The certificates that are appended to each leaf's PEM. */
  readonly chain: readonly string[]
  readonly rootId: string
  readonly trustDomain: string
}

/** The persisted CA state. `keyPem` is a secret: only servers can read the record. */
export interface StoredCA {
  readonly clusterId: string
  readonly configuration: CAConfiguration
  readonly roots: readonly CARoot[]
  readonly authority:
    | {
        readonly rootId: string
        readonly certPem: string
        readonly keyPem: string
        readonly chain: readonly string[]
      }
    | undefined
  /** The first serial number that has not been reserved. */
  readonly nextSerial: number
  /** The time at which each root stops being trusted, in Unix milliseconds, by root ID. */
  readonly pruneAtMs: Readonly<Record<string, number>>
  /** The serialized `StagedCAState` (see staging.ts). It contains private keys. */
  readonly staging?: string
}

/** The result of a request: a value or an error. */
export type CARequestResult =
  | {
      readonly kind: 'reply'
      readonly requestId: number
      readonly ok: true
      readonly value: IssuedCert | string | true
    }
  | { readonly kind: 'reply'; readonly requestId: number; readonly ok: false; readonly error: HanseError }

/** A side effect that the driver must perform after a step. */
export type CAEffect =
  | CARequestResult
  /** Must be durable before the next effect runs. */
  | { readonly kind: 'store'; readonly record: StoredCA }
  /**
   * Updates the trust record in the same transaction as the step's `store` effect. The write fails if the trust record
   * has changed since the step read it.
   */
  | { readonly kind: 'store-trust'; readonly change: (trust: FederationTrust) => FederationTrust }
  /** The driver generates a key, and responds with the input `key` or `key-failed`. */
  | { readonly kind: 'make-key'; readonly key: PrivateKeySpec }
  | { readonly kind: 'log'; readonly level: 'info' | 'warn' | 'error'; readonly text: string }
  /**
   * The driver calls ConnectCA.SignIntermediate on the primary, and responds with `intermediate` or
   * `intermediate-refused`.
   */
  | { readonly kind: 'sign-intermediate'; readonly csr: string }
  /** The driver has Vault sign an intermediate, and responds with the input `vault`. */
  | { readonly kind: 'ask-vault'; readonly request: IntermediateRequest; readonly purpose: VaultPurpose }

/** The datacenter that a CA signs for. */
export type CADatacenter = Pick<CommonCAState, 'datacenter' | 'domain'>

/** The state common to primary and secondary CAs. */
export interface CommonCAState {
  readonly datacenter: string
  /** The DNS domain in the TLS server names of the Hanse servers. */
  readonly domain: string
  /** The cluster ID, which determines the trust domain. Empty until the federation's CA is known. */
  readonly clusterId: string
  readonly configuration: ValidatedCAConfiguration
  readonly roots: readonly CARoot[]
  readonly pruneAtMs: Readonly<Record<string, number>>
  readonly authority: SigningAuthority | undefined
  readonly staging: StagedCAState
  readonly limit: TokenBucketState
  /** The next serial number in this server's reserved block. */
  readonly nextSerial: number
  /** The exclusive end of this server's reserved block of serial numbers. */
  readonly reservedSerial: number
  /** The first serial number that no server has reserved. */
  readonly storedSerial: number
}

/** The result of one state machine step: the new state, and the effects to run in order. */
export interface CAStepResult<S> {
  readonly state: S
  readonly effects: readonly CAEffect[]
}

/** Returns the state of a CA that has no roots yet. */
export function newCommonCAState(
  { datacenter, domain }: CADatacenter,
  configuration: ValidatedCAConfiguration,
  nowMs: number,
): CommonCAState {
  return {
    datacenter,
    domain,
    clusterId: '',
    configuration,
    roots: [],
    pruneAtMs: {},
    authority: undefined,
    staging: {},
    limit: newTokenBucket(configuration.settings.csrMaxPerSecond, nowMs),
    nextSerial: 1,
    reservedSerial: 1,
    storedSerial: 1,
  }
}

/**
 * Loads the stored CA state, which any server may have written. This server keeps its reserved block of serial numbers,
 * except after a restore: the restored CA may have issued them.
 *
 * @throws CA_BAD_STATE if the certificate and key do not match
 */
export function restoreCommonCAState<S extends CommonCAState>(
  state: S,
  stored: StoredCA,
  configuration: ValidatedCAConfiguration,
): S {
  const { authority, clusterId, roots, pruneAtMs, nextSerial } = stored
  let restored: SigningAuthority | undefined
  try {
    restored = authority && {
      signer: signerFromPem(authority.certPem, authority.keyPem, 'CA'),
      chain: authority.chain,
      rootId: authority.rootId,
      trustDomain: trustDomainForClusterId(clusterId),
    }
  } catch (error) {
    throw caError('CA_BAD_STATE', { reason: error instanceof HanseError ? error.message : 'unreadable' }, error)
  }
  const limit = { ...state.limit, perSecond: configuration.settings.csrMaxPerSecond }
  const loaded = { authority: restored, staging: restoreStaging(stored), storedSerial: nextSerial }
  const reservedSerial = nextSerial - state.reservedSerial >= SKIPPED_SERIALS ? state.nextSerial : state.reservedSerial
  return { ...state, clusterId, configuration, roots, pruneAtMs, limit, reservedSerial, ...loaded }
}

function restoreStaging({ staging = '', roots }: StoredCA): StagedCAState {
  try {
    const parsed = parseStagedCAState(staging)
    // Drop the issuer if its root is gone. A server that runs an older Hanse release may have pruned that root.
    return roots.some(({ ID }) => ID === parsed.issuer?.rootId) ? parsed : { ...parsed, issuer: undefined }
  } catch {
    throw caError('CA_BAD_STATE', { reason: 'the staged certificates are unreadable' })
  }
}

/** Whether this datacenter is a primary whose active root is in Vault. */
export function usesVault({ configuration }: CommonCAState): boolean {
  return configuration.shown.Provider === VAULT_CA_PROVIDER
}

/** Returns the state with another provider in its stored configuration. */
export function withProvider<S extends CommonCAState>(state: S, Provider: string): S {
  const { settings, shown } = state.configuration
  return { ...state, configuration: { settings, shown: { ...shown, Provider } } }
}

/** Rejects a configuration that would change the provider. @throws CA_BAD_CONFIG */
export function requireSameProvider({ configuration }: CommonCAState, requested: ValidatedCAConfiguration): void {
  const { Provider } = configuration.shown
  if (requested.shown.Provider === Provider) return
  throw caError('CA_BAD_CONFIG', {
    reason: `the provider is "${Provider}", and only "connect.ca_provider" in the configuration files of the primary's servers can change it`,
  })
}

/** Returns the CA certificate and key that sign this datacenter's leaves. */
export function currentLeafSigner({ authority, staging }: CommonCAState): StagedSigner | undefined {
  return staging.issuer ?? authority
}

function leafAuthorityOf({ authority, staging: { issuer }, roots }: CommonCAState, nowMs: number) {
  const row = roots.find(({ ID }) => ID === issuer?.rootId)
  if (!authority || !issuer || !row) return authority
  const crossed = unexpiredCrossSignedCerts(row, nowMs).filter((pem) => pem !== issuer.signer.certPem)
  return { ...authority, ...issuer, chain: [issuer.signer.certPem, ...crossed] }
}

/** Returns the CA record to persist. The record contains a private key. */
export function toStoredCA(state: CommonCAState): StoredCA {
  const { authority, clusterId, configuration, roots, pruneAtMs, storedSerial } = state
  return {
    clusterId,
    configuration: configuration.shown,
    roots,
    authority: authority && {
      rootId: authority.rootId,
      certPem: authority.signer.certPem,
      keyPem: privateKeyToPem(authority.signer.key),
      chain: authority.chain,
    },
    nextSerial: storedSerial,
    pruneAtMs,
    staging: serializeStagedCAState(state.staging),
  }
}

/**
 * Returns the effect that stores a CA state. Once the state is stored, its reserved serial numbers are never reused,
 * even if no later state is stored.
 */
export function persistCAStateEffect(state: CommonCAState): CAEffect {
  return { kind: 'store', record: toStoredCA(state) }
}

/**
 * Allocates a serial number. If a new block of serial numbers had to be reserved, `stored` holds a `store` effect,
 * which must complete before the serial number is used.
 */
export function allocateSerialNumber<S extends CommonCAState>(
  state: S,
): { state: S; serial: number; stored: readonly CAEffect[] } {
  const { nextSerial, reservedSerial, storedSerial } = state
  if (nextSerial < reservedSerial)
    return { state: { ...state, nextSerial: nextSerial + 1 }, serial: nextSerial, stored: [] }
  const end = storedSerial + SERIAL_NUMBER_BLOCK_SIZE
  const reserved = { ...state, nextSerial: storedSerial + 1, reservedSerial: end, storedSerial: end }
  return { state: reserved, serial: storedSerial, stored: [persistCAStateEffect(reserved)] }
}

/**
 * A CSR as PEM, or the result of `localCertificateRequest()`. Only this server can add an ingress gateway's `hostNames`,
 * so no client gets a DNS SAN for a service.
 */
export type LeafCsr = string | (CertificateRequest & { readonly hostNames?: readonly string[] })

/** The identity that a CSR requests. The CSR's signature has been verified. */
export interface CsrIdentity {
  readonly id: Exclude<SpiffeId, { kind: 'authority' }>
  readonly request: CertificateRequest
}

/**
 * Returns the identity in a leaf CSR. The client must be authorized for this identity before the CSR is signed.
 *
 * @throws X509_NO_PEM_DATA, X509_BAD_REQUEST, CA_NOT_SPIFFE, CA_BAD_SPIFFE_ID, CA_CSR_KIND, CA_CSR_NAMES,
 *   CA_CSR_AUTHORITY
 */
export function parseCsrIdentity(csr: LeafCsr): CsrIdentity {
  const request = typeof csr === 'string' ? parseCertificateRequest(csr) : csr
  const { uris, dnsNames, ipAddresses, otherNames, authority } = request
  const [uri, ...more] = uris
  if (uri === undefined) throw caError('CA_CSR_KIND', {})
  if (more.length > 0) throw caError('CA_CSR_NAMES', { reason: `it requests ${uris.length} URIs` })
  const id = parseSpiffeId(uri)
  if (id.kind === 'authority') throw caError('CA_CSR_KIND', {})
  // Agents and servers may have additional SANs, because they also serve this certificate on their HTTPS or gRPC port.
  const mayHaveExtraSans = id.kind === 'agent' || id.kind === 'server'
  const others = otherNames + (mayHaveExtraSans ? 0 : dnsNames.length + ipAddresses.length)
  if (others > 0) throw caError('CA_CSR_NAMES', { reason: `it requests ${others} other names` })
  if (authority) throw caError('CA_CSR_AUTHORITY', { uri, wanted: 'a leaf certificate, not a CA certificate' })
  return { id, request }
}

/**
 * Checks a DNS SAN in an agent's certificate. The SAN must not be a Hanse server's name, such as
 * `server.<datacenter>.<domain>`, or a wildcard that could match such a name.
 */
function checkAgentName(name: string, domain: string): void {
  const lower = name.toLowerCase()
  const labels = lower.split('.')
  const wildcard = labels[0] === '*'
  if (lower !== '*' && !isDnsName(lower)) {
    throw caError('CA_CSR_DNS_NAME', { name: name.slice(0, MAX_DNS_NAME), reason: 'it is not a valid DNS name' })
  }
  const isOfAgents = lower.endsWith(`.${domain.toLowerCase()}`) || isPeeringName(lower)
  if (isOfAgents && (wildcard || labels.includes('server'))) {
    throw caError('CA_CSR_DNS_NAME', { name, reason: 'it is reserved for servers' })
  }
}

/** Checks that the DNS and IP SANs in a server's CSR are only the standard SANs for servers of this datacenter. */
function checkServerNames(
  { dnsNames, ipAddresses }: CertificateRequest,
  { datacenter, domain }: CommonCAState,
  trustDomain: string,
): void {
  const own = serverCertificateSans(datacenter, domain)
  const forPeers = `server.${datacenter}.peering.${trustDomain}`
  const foreign = [
    ...dnsNames.filter((name) => name !== forPeers && !own.dnsNames.includes(name)),
    ...ipAddresses.filter((address) => !own.ipAddresses.includes(address)),
  ]
  if (foreign.length > 0) throw caError('CA_CSR_NAMES', { reason: `it requests ${foreign.length} other names` })
}

/**
 * The only non-ASCII character whose lower case is an ASCII letter. Names that contain it are rejected: ACLs treat it
 * as `k`, but Envoy sees it percent-encoded, so Envoy would apply the intentions of a different service, namespace or
 * datacenter than the ACLs authorized.
 */
const KELVIN_SIGN = '\u212a'

function checkScope({ id }: CsrIdentity, trustDomain: string, datacenter: string, uri: string): void {
  // An agent that requests its first certificate does not know the trust domain yet, so the trust domain in its CSR is
  // replaced with the real trust domain.
  if (id.kind !== 'agent' && id.trustDomain !== trustDomain) {
    throw caError('CA_CSR_TRUST_DOMAIN', { asked: id.trustDomain, ours: trustDomain })
  }
  if (id.datacenter.toLowerCase() !== datacenter.toLowerCase()) {
    throw caError('CA_CSR_DATACENTER', { asked: id.datacenter, ours: datacenter })
  }
  const foreign = id.partition !== 'default' || (id.kind === 'service' && id.namespace !== 'default')
  if (foreign) throw caError('CA_CSR_NAMESPACE', { uri })
  if ([id.datacenter, id.kind === 'service' ? id.service : ''].some((name) => name.includes(KELVIN_SIGN))) {
    throw caError('CA_BAD_SPIFFE_ID', {
      uri,
      reason: 'it contains the Unicode Kelvin sign (U+212A) in place of the letter K',
    })
  }
}

export function successReplyEffect(requestId: number, value: IssuedCert | string | true): CAEffect {
  return { kind: 'reply', requestId, ok: true, value }
}

/** Converts a thrown error to a reply. Anything other than a HanseError is a bug and is rethrown. */
export function errorReplyEffect(requestId: number, error: unknown): CAEffect {
  if (error instanceof HanseError) return { kind: 'reply', requestId, ok: false, error }
  throw error
}

function withHostNames(request: Exclude<LeafCsr, string>, state: CommonCAState, authority: SigningAuthority) {
  const { dnsNames, ipAddresses, hostNames = [] } = request
  const rootPem = state.roots.find(({ ID }) => ID === authority.rootId)?.RootCert
  if (dnsNames.length + ipAddresses.length + hostNames.length === 0 || !rootPem) return { request, warnings: [] }
  const root = new X509Certificate(rootPem)
  const { signed, omitted } = selectHostNames(request, [root, ...intermediatesBelow(root, authority)], state)
  const names = omitted.slice(0, MAX_LOGGED_NAMES).join(', ')
  const text = `left ${omitted.length} host names out of the certificate of ${request.uris[0]}: ${names}`
  const warnings: readonly CAEffect[] = omitted.length === 0 ? [] : [{ kind: 'log', level: 'warn', text }]
  return { request: { ...request, ...signed }, warnings }
}

/** Signs a leaf for this datacenter, or replies with an error. @param isExempt - whether to bypass the rate limit */
export function signLeaf<S extends CommonCAState>(
  state: S,
  requestId: number,
  csr: LeafCsr,
  nowMs: number,
  isExempt = false,
): CAStepResult<S> {
  const { datacenter } = state
  const authority = leafAuthorityOf(state, nowMs)
  const { limit, allowed } = isExempt ? { limit: state.limit, allowed: true } : takeRateLimitToken(state.limit, nowMs)
  const limited = { ...state, limit }
  try {
    if (!authority || authority.signer.notAfterMs <= nowMs) throw caError('CA_NOT_READY', {})
    if (!allowed) throw caError('CA_RATE_LIMITED', {})
    const asked = parseCsrIdentity(csr)
    const { trustDomain } = authority
    checkScope(asked, trustDomain, datacenter, asked.request.uris[0] ?? '')
    if (asked.id.kind === 'server') checkServerNames(asked.request, state, trustDomain)
    else for (const name of asked.request.dnsNames) checkAgentName(name, state.domain)
    const { state: next, serial, stored } = allocateSerialNumber(limited)
    const ttlMs = state.configuration.settings.leafTtlMs
    const { request, warnings } = withHostNames(asked.request, state, authority)
    const leaf = issueLeafCertificate(request, { ...asked.id, trustDomain }, authority, serial, nowMs, ttlMs)
    return { state: next, effects: [...stored, ...warnings, successReplyEffect(requestId, leaf)] }
  } catch (error) {
    return { state: limited, effects: [errorReplyEffect(requestId, error)] }
  }
}

/** Applies a new CA configuration. If the configuration includes a private key, the key is not retained as PEM text. */
export function withCAConfiguration<S extends CommonCAState>(
  state: S,
  configuration: ValidatedCAConfiguration,
  nowMs: number,
): S {
  const { csrMaxPerSecond } = configuration.settings
  const limit = csrMaxPerSecond === state.limit.perSecond ? state.limit : newTokenBucket(csrMaxPerSecond, nowMs)
  const settings = { ...configuration.settings, given: undefined }
  return { ...state, configuration: { settings, shown: configuration.shown }, limit }
}

export function hasSameKeySpec(a: CASettings, b: CASettings): boolean {
  return a.key.type === b.key.type && a.key.bits === b.key.bits
}

/** Returns the ConnectCA.Roots response without its query metadata. */
export function buildCARootsResponse(
  core: Pick<CommonCAState, 'clusterId' | 'roots'>,
): Pick<IndexedCARoots, 'ActiveRootID' | 'TrustDomain' | 'Roots'> {
  return {
    ActiveRootID: core.roots.find(({ Active }) => Active)?.ID ?? '',
    TrustDomain: core.clusterId === '' ? '' : trustDomainForClusterId(core.clusterId),
    Roots: core.roots,
  }
}

/** Marks a root as rotated out if it was active. */
export function markRootRotatedOut(row: CARoot, at: string): CARoot {
  return row.Active ? CARootSchema.of({ ...row, Active: false, RotatedOutAt: at }) : row
}

/**
 * Serializes records for comparison. Bigints become strings, because the serial number of an externally created root
 * can be too large for a JSON number.
 */
export function serializeForComparison(records: StoredCA | StoredCA['roots']): string {
  return JSON.stringify(records, (_, value) => (typeof value === 'bigint' ? String(value) : value))
}
