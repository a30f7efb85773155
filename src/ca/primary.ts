/**
 * The CA of the primary datacenter: creates the federation's root, signs the secondaries' intermediates and its own
 * leaves, rotates the root without downtime, and prunes old roots.
 *
 * Root rotation: a new key is generated, and the new root is self-signed and also cross-signed by the old root. Both
 * roots are then trusted, and new leaves carry the cross-signed certificate. After twice the leaf TTL the old root is
 * pruned. Throughout, old leaves verify because their root is still trusted, and new leaves verify against either the
 * new root or, through the cross-signed certificate, the old one.
 *
 * Source: docs/protocol/federation.md §9.
 */
import { createPublicKey, type KeyObject, X509Certificate } from 'node:crypto'
import { uuid } from '#base'
import {
  type CAConfiguration,
  type CARoot,
  meshKeyIdentifier,
  parseCertificateRequest,
  privateKeyFromPem,
  signerFrom,
  signerFromPem,
  summarizeCertificate,
} from '#codec'
import {
  allocateSerialNumber,
  type CACore,
  type CADatacenter,
  type CAEffect,
  type CAStepContext,
  hasSameKeySpec,
  MAX_ROOTS,
  markRotatedOut,
  newCACore,
  replyError,
  replyOk,
  restoreCACore,
  type SigningAuthority,
  type Step,
  type StoredCA,
  signLeaf,
  storeEffect,
  withCAConfiguration,
} from './authority.ts'
import {
  authorityKeyIdOf,
  caRootRecord,
  certificateId,
  crossSign,
  isIssuedBy,
  keyIdOf,
  makeIntermediate,
  makeRoot,
  timeText,
} from './certificates.ts'
import { type CheckedConfiguration, checkConfiguration, DEFAULT_CONFIGURATION } from './configuration.ts'
import { caError } from './errors.ts'
import { formatSpiffeId, parseSpiffeId, trustDomainOf } from './names.ts'
import { checkRoot } from './root-check.ts'

/** The number of random bytes in a root's common name. */
const NAME_ID_BYTES = 5
const CURVES = ['secp224r1', 'prime256v1', 'secp384r1', 'secp521r1']
const MIN_RSA_BITS = 2048

/** The state of the primary CA. */
export interface PrimaryCA extends CACore {
  readonly kind: 'primary'
  /** Whether secondary datacenters can join, so that the root has to sign intermediates. */
  readonly isFederated: boolean
  /** A root creation or rotation that is waiting for its new key to be generated. */
  readonly making: { readonly configuration: CheckedConfiguration; readonly requestId: number | undefined } | undefined
}

/** Inputs to the primary CA. */
export type PrimaryInput =
  /** This server becomes the leader, with the stored state or for a new federation. */
  | { readonly kind: 'start'; readonly stored: StoredCA | undefined; readonly clusterId?: string }
  /** State that another server has stored. */
  | { readonly kind: 'adopt'; readonly stored: StoredCA }
  | { readonly kind: 'key'; readonly key: KeyObject }
  | { readonly kind: 'key-failed'; readonly reason: string }
  | { readonly kind: 'configure'; readonly requestId: number; readonly configuration: CAConfiguration }
  | { readonly kind: 'sign-leaf'; readonly requestId: number; readonly csr: string }
  | { readonly kind: 'sign-intermediate'; readonly requestId: number; readonly csr: string }
  /** Runs scheduled work. Sent at `primaryWakeAtMs()`, and harmless at any other time. */
  | { readonly kind: 'tick' }

/**
 * Returns the initial state of a primary CA.
 *
 * @param configuration - from the configuration file, used on the first start only; afterwards the stored configuration
 *   applies
 * @throws CA_UNKNOWN_PROVIDER, CA_BAD_CONFIG
 */
export function newPrimaryCA(
  place: CADatacenter,
  nowMs: number,
  configuration = DEFAULT_CONFIGURATION,
  isFederated = true,
): PrimaryCA {
  return {
    ...newCACore(place, checkConfiguration(configuration), nowMs),
    kind: 'primary',
    isFederated,
    making: undefined,
  }
}

type On = {
  readonly [K in PrimaryInput['kind']]: (
    state: PrimaryCA,
    input: Extract<PrimaryInput, { kind: K }>,
    context: CAStepContext,
  ) => Step<PrimaryCA>
}

const on: On = {
  start: (state, { stored, clusterId }, context) => {
    if (stored) {
      const restored = restoreCACore(state, stored, checkConfiguration(stored.configuration))
      if (signsWithRoot(restored)) return tick(restored, context)
      // A secondary datacenter has been promoted to primary. The datacenter's intermediate cannot sign other
      // intermediates, so the datacenter needs a new root.
      if (restored.authority) return change(restored, restored.configuration, undefined, context)
    }
    const begun = { ...state, clusterId: stored?.clusterId || clusterId || uuid(context.random) }
    return change(begun, begun.configuration, undefined, context)
  },
  adopt: (state, { stored }) => ({
    state: restoreCACore(state, stored, checkConfiguration(stored.configuration)),
    effects: [],
  }),
  key: (state, { key }, context) => rotate(state, key, undefined, context),
  'key-failed': (state, { reason }) => {
    const { requestId } = state.making ?? {}
    const error = caError('CA_NO_KEY', { reason })
    const effects: CAEffect[] = [{ kind: 'log', level: 'error', text: error.message }]
    if (requestId !== undefined) effects.push(replyError(requestId, error))
    return { state: { ...state, making: undefined }, effects }
  },
  configure: (state, { requestId, configuration }, context) => {
    try {
      return configure(state, configuration, requestId, context)
    } catch (error) {
      return { state, effects: [replyError(requestId, error)] }
    }
  },
  'sign-leaf': (state, { requestId, csr }, { nowMs }) => signLeaf(state, requestId, csr, nowMs),
  'sign-intermediate': (state, { requestId, csr }, { nowMs }) => {
    try {
      return signIntermediate(state, requestId, csr, nowMs)
    } catch (error) {
      return { state, effects: [replyError(requestId, error)] }
    }
  },
  tick: (state, _input, context) => tick(state, context),
}

/**
 * Applies one input to the primary CA.
 *
 * @throws CA_BAD_STATE for `start` with an unusable record; X509_* for `start` with an unusable supplied root
 */
export function stepPrimary(state: PrimaryCA, input: PrimaryInput, context: CAStepContext): Step<PrimaryCA> {
  // The cast is safe: the handler is looked up by the input's own kind.
  const handle = on[input.kind] as (state: PrimaryCA, input: PrimaryInput, context: CAStepContext) => Step<PrimaryCA>
  return handle(state, input, context)
}

function configure(
  state: PrimaryCA,
  requested: CAConfiguration,
  requestId: number,
  context: CAStepContext,
): Step<PrimaryCA> {
  const checked = checkConfiguration(requested)
  if (state.making) throw caError('CA_BUSY', {})
  if (!state.authority) throw caError('CA_NOT_READY', {})
  if (!needsNewRoot(state, checked)) {
    const next = withCAConfiguration(state, checked, context.nowMs)
    return { state: next, effects: [storeEffect(next), replyOk(requestId, true)] }
  }
  const rootPem = checked.settings.given?.rootPem
  const givenId = rootPem ? certificateId(new X509Certificate(givenCertificate(rootPem))) : undefined
  if (otherRoots(state.roots, givenId).length >= MAX_ROOTS) throw caError('CA_TOO_MANY_ROOTS', { limit: MAX_ROOTS })
  return change(state, checked, requestId, context)
}

/**
 * Returns all roots except `exceptId`, without duplicates. Earlier Hanse versions stored a second record for a root
 * when the CA rotated back to that root.
 */
function otherRoots(roots: readonly CARoot[], exceptId: string | undefined): CARoot[] {
  return [...new Map(roots.map((row) => [row.ID, row])).values()].filter(({ ID }) => ID !== exceptId)
}

/**
 * Abandons the pending root rotation, if any, because the key that was requested for the new root will never arrive.
 */
export function withoutPendingRotation(state: PrimaryCA): PrimaryCA {
  return { ...state, making: undefined }
}

/** Whether the requested configuration needs a root other than the active one. */
function needsNewRoot(state: PrimaryCA, { settings, shown }: CheckedConfiguration): boolean {
  const current = state.configuration
  if (settings.given?.rootPem) {
    const requested = new X509Certificate(givenCertificate(settings.given.rootPem))
    return requested.fingerprint256 !== new X509Certificate(state.authority?.signer.certPem ?? '').fingerprint256
  }
  if (settings.given?.keyPem) {
    const requested = createPublicKey(privateKeyFromPem(settings.given.keyPem, 'PrivateKey'))
    // Avoids KeyObject.equals(): for keys of different types it leaves an error in OpenSSL's error queue, which makes
    // parsing the next key fail.
    const activeKey = new X509Certificate(state.authority?.signer.certPem ?? '').publicKey
    return !meshKeyIdentifier(activeKey).equals(meshKeyIdentifier(requested))
  }
  const wasGiven = current.shown.Config?.RootCert !== undefined && shown.Config?.RootCert === undefined
  return wasGiven || !hasSameKeySpec(current.settings, settings)
}

function givenCertificate(pem: string): string {
  try {
    return new X509Certificate(pem).toString()
  } catch (error) {
    throw caError('CA_BAD_CONFIG', { reason: 'RootCert is not a PEM-encoded certificate' }, error)
  }
}

/** Whether the CA has the active root's private key. */
function signsWithRoot({ authority, roots }: PrimaryCA): boolean {
  return authority !== undefined && isRootCertificate(authority.signer.certPem, authority.rootId, roots)
}

/**
 * Whether a CA's signing certificate is the root itself rather than an intermediate. Only a primary datacenter signs
 * with the root.
 */
export function isRootCertificate(certPem: string, rootId: string, roots: readonly CARoot[]): boolean {
  const root = roots.find(({ ID }) => ID === rootId)
  if (root === undefined || certPem === '') return false
  const [one, other] = [root.RootCert, certPem].map((pem) => new X509Certificate(pem).fingerprint256)
  return one === other
}

/**
 * Starts a root rotation, or the creation of the first root: immediately if a key was supplied, otherwise once a key
 * has been generated.
 */
function change(
  state: PrimaryCA,
  configuration: CheckedConfiguration,
  requestId: number | undefined,
  context: CAStepContext,
): Step<PrimaryCA> {
  const making = { configuration, requestId }
  const { given, key } = configuration.settings
  if (!given) return { state: { ...state, making }, effects: [{ kind: 'make-key', key }] }
  if (given.keyPem === '') throw caError('CA_BAD_CONFIG', { reason: 'RootCert needs its PrivateKey' })
  const givenKey = privateKeyFromPem(given.keyPem, 'PrivateKey')
  checkKeyKind(givenKey)
  if (given.rootPem === '') return rotate({ ...state, making }, givenKey, undefined, context)
  const signer = signerFromPem(given.rootPem, given.keyPem, 'RootCert')
  const { datacenter, isFederated } = state
  checkRoot(signer, { trustDomain: trustDomainOf(state.clusterId), datacenter, isFederated, nowMs: context.nowMs })
  return rotate({ ...state, making }, signer.key, signer.certPem, context)
}

/**
 * An operator-supplied key must be of a type that the CA also generates. Proxies cannot verify signatures from other
 * key types.
 */
function checkKeyKind(key: KeyObject): void {
  const { namedCurve = '', modulusLength = 0 } = key.asymmetricKeyDetails ?? {}
  if (key.asymmetricKeyType === 'ec' && CURVES.includes(namedCurve)) return
  if (key.asymmetricKeyType === 'rsa' && modulusLength >= MIN_RSA_BITS) return
  throw caError('CA_BAD_CONFIG', { reason: 'PrivateKey must be EC on a NIST curve, or RSA of 2048 bits or more' })
}

/** Rotates to a new root, either created with `key` or supplied as `certPem`. */
function rotate(
  state: PrimaryCA,
  key: KeyObject,
  certPem: string | undefined,
  context: CAStepContext,
): Step<PrimaryCA> {
  const { making } = state
  // Ignore a generated key that no rotation is waiting for. Such a key was requested before a restart, or was requested
  // twice.
  if (!making) return { state, effects: [] }
  // Another server has created the first root in the meantime.
  if (making.requestId === undefined && signsWithRoot(state))
    return { state: { ...state, making: undefined }, effects: [] }
  const { nowMs, random } = context
  const { settings } = making.configuration
  const own = allocateSerialNumber({ ...state, making: undefined })
  const cross = allocateSerialNumber(own.state)
  const clusterId = state.clusterId
  const nameId = random
    .bytes(NAME_ID_BYTES)
    .reduce((id, byte) => id * 256 + byte, 0)
    .toString(36)
  const publicKey = createPublicKey(key)
  const root = { clusterId, nameId, serial: own.serial, publicKey, privateKey: key, nowMs, ttlMs: settings.rootTtlMs }
  const rootPem = certPem ?? makeRoot(root)
  const old = state.authority
  const crossed =
    old && signsWithRoot(state) && !settings.forceWithoutCrossSigning
      ? crossSigned(rootPem, old, cross.serial, nowMs)
      : []
  const row = caRootRecord(rootPem, clusterId, crossed)
  const signer = signerFrom(rootPem, key, 'root')
  const authority: SigningAuthority = { signer, chain: crossed, rootId: row.ID, trustDomain: trustDomainOf(clusterId) }
  const oldTtlMs = Math.max(state.configuration.settings.leafTtlMs, settings.leafTtlMs)
  // Prune the old root no later than its expiry. If the new root is a renewal of the old root, a proxy that trusts both
  // could pick the expired root and reject the chain.
  const oldExpiresMs = old && signsWithRoot(state) ? old.signer.notAfterMs : Number.POSITIVE_INFINITY
  const { [row.ID]: _, ...others } = state.pruneAtMs
  const pruneAtMs = old ? { ...others, [old.rootId]: Math.min(nowMs + 2 * oldTtlMs, oldExpiresMs) } : others
  const roots = [...otherRoots(state.roots, row.ID).map((each) => markRotatedOut(each, timeText(nowMs))), row]
  const next = { ...withCAConfiguration(cross.state, making.configuration, nowMs), authority, roots, pruneAtMs }
  const text = old ? `root certificate ${old.rootId} rotated out by ${row.ID}` : `root certificate ${row.ID} created`
  const done: CAEffect[] = making.requestId === undefined ? [] : [replyOk(making.requestId, true)]
  return { state: next, effects: [storeEffect(next), { kind: 'log', level: 'info', text }, ...done] }
}

/**
 * Returns the cross-signed certificates that link a new root to earlier roots. A certificate that was signed by the new
 * root's own key is omitted, because it would only form a loop in the chain. Such certificates occur after a renewal
 * with the same key, or after a rotation back to an earlier root.
 */
function crossSigned(rootPem: string, old: SigningAuthority, serial: number, nowMs: number): string[] {
  const root = new X509Certificate(rootPem)
  return [crossSign(rootPem, old.signer, serial, nowMs), ...old.chain].filter((pem) => {
    const certificate = new X509Certificate(pem)
    return summarizeCertificate(certificate).notAfterMs > nowMs && !isIssuedBy(certificate, root)
  })
}

function signIntermediate(state: PrimaryCA, requestId: number, csr: string, nowMs: number): Step<PrimaryCA> {
  const { authority } = state
  if (!authority) throw caError('CA_NOT_READY', {})
  const request = parseCertificateRequest(csr)
  const { uris, dnsNames, ipAddresses, otherNames } = request
  const uri = uris[0] ?? ''
  if (uris.length !== 1 || dnsNames.length + ipAddresses.length + otherNames > 0) {
    throw caError('CA_CSR_NAMES', { reason: `it requests ${uris.length} URIs and other names` })
  }
  const id = parseSpiffeId(uri)
  if (id.trustDomain !== authority.trustDomain) {
    throw caError('CA_CSR_TRUST_DOMAIN', { asked: id.trustDomain, ours: authority.trustDomain })
  }
  if (id.kind !== 'authority' || !request.authority || formatSpiffeId(id) !== uri) {
    throw caError('CA_CSR_AUTHORITY', { uri, wanted: 'a CA certificate for the trust domain' })
  }
  const { state: next, serial, stored } = allocateSerialNumber(state)
  const ttlMs = state.configuration.settings.intermediateTtlMs
  const pem = makeIntermediate(request, authority.signer, serial, nowMs, ttlMs)
  return { state: next, effects: [...stored, replyOk(requestId, pem)] }
}

/** Whether a cross-signed certificate is still useful: it has not expired, and its issuer is still trusted. */
function isStillUseful(pem: string, trustedKeyIds: readonly string[], nowMs: number): boolean {
  const certificate = new X509Certificate(pem)
  return summarizeCertificate(certificate).notAfterMs > nowMs && trustedKeyIds.includes(authorityKeyIdOf(certificate))
}

/** Prunes retired roots that are due, and cross-signed certificates that are no longer useful. */
function tick(state: PrimaryCA, { nowMs }: CAStepContext): Step<PrimaryCA> {
  const { authority } = state
  const wakeAt = primaryWakeAtMs(state)
  if (!authority || wakeAt === undefined || wakeAt > nowMs) return { state, effects: [] }
  const gone = state.roots.filter(({ ID, Active }) => !Active && (state.pruneAtMs[ID] ?? 0) <= nowMs)
  const kept = state.roots.filter((row) => !gone.includes(row))
  const keyIds = kept.map(({ RootCert }) => keyIdOf(new X509Certificate(RootCert)))
  const chain = authority.chain.filter((pem) => isStillUseful(pem, keyIds, nowMs))
  const intermediates = chain.length === 0 ? null : chain
  const roots = kept.map((row) => (row.Active ? { ...row, IntermediateCerts: intermediates } : row))
  const pruneAtMs = Object.fromEntries(
    Object.entries(state.pruneAtMs).filter(([id]) => roots.some(({ ID }) => ID === id)),
  )
  const next = { ...state, roots, pruneAtMs, authority: { ...authority, chain } }
  const logs = gone.map(({ ID }): CAEffect => ({ kind: 'log', level: 'info', text: `root certificate ${ID} pruned` }))
  return { state: next, effects: [storeEffect(next), ...logs] }
}

/** When the next `tick` is due, in wall-clock milliseconds; undefined if nothing is scheduled. */
export function primaryWakeAtMs(state: PrimaryCA): number | undefined {
  const pruned = state.roots.filter(({ Active }) => !Active).map(({ ID }) => state.pruneAtMs[ID] ?? 0)
  const crossed = (state.authority?.chain ?? []).map((pem) => summarizeCertificate(new X509Certificate(pem)).notAfterMs)
  const times = [...pruned, ...crossed]
  return times.length === 0 ? undefined : Math.min(...times)
}
