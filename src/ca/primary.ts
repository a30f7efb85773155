/**
 * The CA of the primary datacenter: creates the federation's root, signs the secondaries' intermediates and its own
 * leaves, rotates the root without downtime, and prunes old roots.
 *
 * Root rotation: a new key is generated, and the new root is self-signed and also cross-signed by the old root. Both
 * roots are then trusted, and new leaves carry the cross-signed certificate. After twice the leaf TTL the old root is
 * pruned. Throughout, old leaves verify because their root is still trusted, and new leaves verify against either the
 * new root or, through the cross-signed certificate, the old one.
 *
 * Staged rotation: the new root is published first, and signs only once all proxies trust it (primary-staging.ts). This
 * applies when issuer binding is enforced, and to rotations and promotions started with `hanse federation`. With issuer
 * binding, the primary also signs its leaves with an intermediate (primary-issuers.ts). If Vault holds the root's key,
 * it signs all intermediates (primary-vault.ts).
 *
 * Source: docs/protocol/federation.md §9.
 */
import { createPublicKey, type KeyObject, X509Certificate } from 'node:crypto'
import { uuid } from '#base'
import {
  type CAConfiguration,
  type CertificateSigner,
  computeMeshKeyIdentifier,
  privateKeyFromPem,
  signerFromPem,
} from '#codec'
import {
  type CADatacenter,
  type CAEffect,
  type CAStepContext,
  type CAStepResult,
  type CommonCAState,
  errorReplyEffect,
  hasSameKeySpec,
  type IntermediateCall,
  type LeafCsr,
  MAX_TRUSTED_ROOTS,
  newCommonCAState,
  persistCAStateEffect,
  requireSameProvider,
  restoreCommonCAState,
  type StoredCA,
  signLeaf,
  successReplyEffect,
  usesVault,
  type VaultPurpose,
  withCAConfiguration,
} from './authority.ts'
import { certificateId } from './certificates.ts'
import {
  DEFAULT_CA_CONFIGURATION,
  type ValidatedCAConfiguration,
  validateCAConfiguration,
  validateInitialCAConfiguration,
  validateRequestedCAConfiguration,
} from './configuration.ts'
import { caError } from './errors.ts'
import { trustDomainForClusterId } from './names.ts'
import {
  primaryIssuerDeadlinesMs,
  reconcilePrimaryIssuer,
  signIntermediate,
  stagePrimaryIssuer,
} from './primary-issuers.ts'
import {
  activateRoot,
  generateRoot,
  hasActiveRootKey,
  pruneRoots,
  rootPruneDeadlinesMs,
  rootsExcept,
} from './primary-roots.ts'
import {
  advanceRootRotation,
  hasRoomForRoot,
  isRootRotationPending,
  needsGeneratedRoot,
  type RootRotationRequest,
  shouldStageRootChanges,
  stagedRootDeadlinesMs,
  stageOrActivateNextRoot,
  stageRoot,
} from './primary-staging.ts'
import {
  reconcileVault,
  requestOwnIntermediate,
  useOwnIntermediate,
  type VaultFailure,
  type VaultResult,
} from './primary-vault.ts'
import { isSupportedCAKey, validateRootCertificate } from './root-check.ts'

/** The purpose of the key that the driver is generating. */
type PendingKey =
  /** The first root, or a root that a configuration change needs. */
  | {
      readonly purpose: 'root'
      readonly configuration: ValidatedCAConfiguration
      readonly requestId: number | undefined
    }
  /** The root of a rotation or a promotion, or the primary's own intermediate. */
  | { readonly purpose: 'staged root' | 'issuer'; readonly requestId?: undefined }
  /** The primary's intermediate from Vault. It stays pending until Vault has responded. */
  | { readonly purpose: 'vault'; readonly requestId?: undefined }

/** The state of the primary CA. */
export interface PrimaryCA extends CommonCAState {
  readonly kind: 'primary'
  /** Whether secondary datacenters can join, so that the root has to sign intermediates. */
  readonly isFederated: boolean
  readonly making: PendingKey | undefined
  readonly vaultFailure?: VaultFailure | undefined
}

/** Inputs to the primary CA. */
export type PrimaryCAInput =
  /** This server has become the leader. `stored` is the persisted CA state, or undefined for a new federation. */
  | { readonly kind: 'start'; readonly stored: StoredCA | undefined; readonly clusterId?: string }
  /** State that another server has stored. */
  | { readonly kind: 'adopt'; readonly stored: StoredCA }
  | { readonly kind: 'key'; readonly key: KeyObject }
  | { readonly kind: 'key-failed'; readonly reason: string }
  | { readonly kind: 'configure'; readonly requestId: number; readonly configuration: CAConfiguration }
  | { readonly kind: 'sign-leaf'; readonly requestId: number; readonly csr: LeafCsr; readonly isExempt?: boolean }
  | ({ readonly kind: 'sign-intermediate' } & IntermediateCall)
  /** The result of the effect `ask-vault`. */
  | { readonly kind: 'vault'; readonly purpose: VaultPurpose; readonly rootPem: string; readonly result: VaultResult }
  | { readonly kind: 'rotation'; readonly rotation: RootRotationRequest }
  /** Runs scheduled work. Sent at `nextPrimaryCATickMs()`, and harmless at any other time. */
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
  configuration = DEFAULT_CA_CONFIGURATION,
  isFederated = true,
): PrimaryCA {
  return {
    ...newCommonCAState(place, validateInitialCAConfiguration(configuration), nowMs),
    kind: 'primary',
    isFederated,
    making: undefined,
  }
}

type On = {
  readonly [K in PrimaryCAInput['kind']]: (
    state: PrimaryCA,
    input: Extract<PrimaryCAInput, { kind: K }>,
    context: CAStepContext,
  ) => CAStepResult<PrimaryCA>
}

const on: On = {
  start: (state, { stored, clusterId }, context) => {
    if (stored) {
      const restored = restoreCommonCAState(state, stored, validateCAConfiguration(stored.configuration))
      if (hasActiveRootKey(restored) || usesVault(restored)) return tick(restored, context)
      // A secondary datacenter has been promoted to primary. The datacenter's intermediate cannot sign other
      // intermediates, so the datacenter needs a new root.
      if (restored.authority && shouldStageRootChanges(context)) return tick(restored, context)
      if (restored.authority) return change(restored, restored.configuration, undefined, context)
    }
    const begun = { ...state, clusterId: stored?.clusterId || clusterId || uuid(context.random) }
    return context.files || context.vault
      ? tick(begun, context)
      : change(begun, begun.configuration, undefined, context)
  },
  adopt: (state, { stored }) => ({
    // An import from Consul can make a root usable whose trial has failed.
    state: {
      ...restoreCommonCAState(state, stored, validateCAConfiguration(stored.configuration)),
      ...(stored.clusterId !== state.clusterId && { vaultFailure: undefined }),
    },
    effects: [],
  }),
  key: (state, { key }, context) => onKey(state, key, context),
  'key-failed': (state, { reason }) => {
    const { requestId } = state.making ?? {}
    const error = caError('CA_NO_KEY', { reason })
    const effects: CAEffect[] = [{ kind: 'log', level: 'error', text: error.message }]
    if (requestId !== undefined) effects.push(errorReplyEffect(requestId, error))
    return { state: { ...state, making: undefined }, effects }
  },
  configure: (state, { requestId, configuration }, context) => {
    try {
      return configure(state, configuration, requestId, context)
    } catch (error) {
      return { state, effects: [errorReplyEffect(requestId, error)] }
    }
  },
  'sign-leaf': (state, { requestId, csr, isExempt }, { nowMs }) => signLeaf(state, requestId, csr, nowMs, isExempt),
  'sign-intermediate': (state, request, context) => {
    try {
      return signIntermediate(state, request, context)
    } catch (error) {
      return { state, effects: [errorReplyEffect(request.requestId, error)] }
    }
  },
  vault: (state, { purpose, rootPem, result }, context) => {
    if ('key' in purpose) {
      const idle = state.making?.purpose === 'vault' ? withoutPendingRotation(state) : state
      return useOwnIntermediate(idle, { key: purpose.key, rootPem }, result, context)
    }
    const { call, memberId } = purpose
    try {
      if ('problem' in result) throw caError('CA_ISSUER_REFUSED', { reason: result.problem })
      return signIntermediate(state, { ...call, signed: { certPem: result.certPem, rootPem, memberId } }, context)
    } catch (error) {
      return { state, effects: [errorReplyEffect(call.requestId, error)] }
    }
  },
  rotation: (state, { rotation }, context) => advanceRootRotation(state, rotation, context),
  tick: (state, _input, context) => tick(state, context),
}

/**
 * Applies one input to the primary CA.
 *
 * @throws CA_BAD_STATE for `start` with an unusable record; X509_* for `start` with an unusable supplied root
 */
export function applyPrimaryCAInput(
  state: PrimaryCA,
  input: PrimaryCAInput,
  context: CAStepContext,
): CAStepResult<PrimaryCA> {
  // The cast is safe: the handler is looked up by the input's own kind.
  const handle = on[input.kind] as (
    state: PrimaryCA,
    input: PrimaryCAInput,
    context: CAStepContext,
  ) => CAStepResult<PrimaryCA>
  return handle(state, input, context)
}

function configure(
  state: PrimaryCA,
  requested: CAConfiguration,
  requestId: number,
  context: CAStepContext,
): CAStepResult<PrimaryCA> {
  const checked = validateRequestedCAConfiguration(requested)
  if (state.making) throw caError('CA_BUSY', {})
  if (!state.authority) throw caError('CA_NOT_READY', {})
  requireSameProvider(state, checked)
  const source = context.files ? '"connect.ca_cert_file"' : context.vault || usesVault(state) ? 'Vault' : undefined
  if (source && checked.settings.given)
    throw caError('CA_BAD_CONFIG', { reason: `RootCert and PrivateKey cannot be set while ${source} is configured` })
  if (source || !needsNewRoot(state, checked)) {
    const next = withCAConfiguration(state, checked, context.nowMs)
    return { state: next, effects: [persistCAStateEffect(next), successReplyEffect(requestId, true)] }
  }
  if (isRootRotationPending(state)) throw caError('CA_BUSY', {})
  const rootPem = checked.settings.given?.rootPem
  const givenId = rootPem ? certificateId(new X509Certificate(givenCertificate(rootPem))) : undefined
  const isFull = rootsExcept(state.roots, givenId).length >= MAX_TRUSTED_ROOTS
  if (isFull && !(stagesConfiguredRoot(state, context) && hasRoomForRoot(state, context)))
    throw caError('CA_TOO_MANY_ROOTS', { limit: MAX_TRUSTED_ROOTS })
  return change(state, checked, requestId, context)
}

/**
 * Abandons the pending root rotation, if any, because the key that was requested for the new root will never arrive.
 */
export function withoutPendingRotation(state: PrimaryCA): PrimaryCA {
  return { ...state, making: undefined }
}

/** Whether the requested configuration needs a root other than the active one. */
function needsNewRoot(state: PrimaryCA, { settings, shown }: ValidatedCAConfiguration): boolean {
  const current = state.configuration
  const latestPem = (state.staging.nextRoot ?? state.authority)?.signer.certPem ?? ''
  if (settings.given?.rootPem) {
    const requested = new X509Certificate(givenCertificate(settings.given.rootPem))
    return requested.fingerprint256 !== new X509Certificate(latestPem).fingerprint256
  }
  if (settings.given?.keyPem) {
    const requested = createPublicKey(privateKeyFromPem(settings.given.keyPem, 'PrivateKey'))
    // Avoids KeyObject.equals(): for keys of different types it leaves an error in OpenSSL's error queue, which makes
    // parsing the next key fail.
    const activeKey = new X509Certificate(latestPem).publicKey
    return !computeMeshKeyIdentifier(activeKey).equals(computeMeshKeyIdentifier(requested))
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

/**
 * Starts a root rotation, or the creation of the first root: immediately if a key was supplied, otherwise once a key
 * has been generated.
 */
function change(
  state: PrimaryCA,
  configuration: ValidatedCAConfiguration,
  requestId: number | undefined,
  context: CAStepContext,
): CAStepResult<PrimaryCA> {
  const making = { purpose: 'root', configuration, requestId } as const
  const { given, key } = configuration.settings
  if (!given) return { state: { ...state, making }, effects: [{ kind: 'make-key', key }] }
  if (given.keyPem === '') throw caError('CA_BAD_CONFIG', { reason: 'RootCert needs its PrivateKey' })
  const givenKey = privateKeyFromPem(given.keyPem, 'PrivateKey')
  if (!isSupportedCAKey(givenKey)) {
    throw caError('CA_BAD_CONFIG', { reason: 'PrivateKey must be EC on a NIST curve, or RSA of 2048 bits or more' })
  }
  if (given.rootPem === '') return rotate(state, givenKey, making, context)
  const signer = signerFromPem(given.rootPem, given.keyPem, 'RootCert')
  const { datacenter, isFederated } = state
  validateRootCertificate(signer, {
    trustDomain: trustDomainForClusterId(state.clusterId),
    datacenter,
    isFederated,
    nowMs: context.nowMs,
  })
  return rotate(state, signer, making, context)
}

/**
 * Rotates the root after a configuration change. The new root is either activated immediately or staged until all
 * proxies trust it.
 */
function rotate(
  state: PrimaryCA,
  root: CertificateSigner | KeyObject,
  { configuration, requestId }: Extract<PendingKey, { purpose: 'root' }>,
  context: CAStepContext,
): CAStepResult<PrimaryCA> {
  // Another server has created the first root in the meantime.
  if (requestId === undefined && hasActiveRootKey(state)) return { state, effects: [] }
  const configured = withCAConfiguration(state, configuration, context.nowMs)
  const made = 'certPem' in root ? { state: configured, signer: root } : generateRoot(configured, root, context)
  const crossSigns = !configuration.settings.forceWithoutCrossSigning
  const leafTtlMs = Math.max(state.configuration.settings.leafTtlMs, configuration.settings.leafTtlMs)
  const step =
    requestId !== undefined && stagesConfiguredRoot(state, context)
      ? stageRoot(made.state, { signer: made.signer }, context)
      : activateRoot(made.state, { signer: made.signer }, { crossSigns, leafTtlMs }, context)
  return requestId === undefined ? step : { ...step, effects: [...step.effects, successReplyEffect(requestId, true)] }
}

/**
 * Whether a root from a configuration change must be staged instead of activated immediately. With issuer binding
 * enforced, proxies would reject the leaves of an unstaged root even if it is cross-signed. Peers must get it first.
 */
function stagesConfiguredRoot(state: PrimaryCA, context: CAStepContext): boolean {
  const hasPeers = Boolean(context.peers?.length || context.members?.havePeers?.())
  return hasPeers || context.trust?.IssuerBinding === 'enforced' || state.staging.nextRoot !== undefined
}

function onKey(waiting: PrimaryCA, key: KeyObject, context: CAStepContext): CAStepResult<PrimaryCA> {
  const { making } = waiting
  const state = withoutPendingRotation(waiting)
  // Ignore a generated key that nothing is waiting for. Such a key was requested before a restart, or was requested
  // twice.
  if (!making) return { state, effects: [] }
  if (making.purpose === 'root') return rotate(state, key, making, context)
  if (making.purpose === 'issuer') return stagePrimaryIssuer(state, key, context)
  if (making.purpose === 'vault') {
    const request = requestOwnIntermediate(state, key, context)
    return request ? { state: waiting, effects: [request] } : { state, effects: [] }
  }
  if (!needsGeneratedRoot(state, context)) return { state, effects: [] }
  const made = generateRoot(state, key, context)
  return stageRoot(made.state, { signer: made.signer }, context)
}

/** Runs the first background task that is due. The driver ticks again after every change that it stores. */
function tick(state: PrimaryCA, context: CAStepContext): CAStepResult<PrimaryCA> {
  if (state.making) return { state, effects: [] }
  const withKey = (purpose: 'staged root' | 'issuer' | 'vault'): CAStepResult<PrimaryCA> => ({
    state: { ...state, making: { purpose } },
    effects: [{ kind: 'make-key', key: state.configuration.settings.key }],
  })
  const forVault = reconcileVault(state, context)
  if (forVault) return forVault === 'needs key' ? withKey('vault') : forVault
  // Vault's settings were removed before it had signed for a new federation.
  if (state.clusterId !== '' && state.roots.length === 0 && !context.files && !context.vault)
    return change(state, state.configuration, undefined, context)
  if (needsGeneratedRoot(state, context)) return withKey('staged root')
  const step =
    stageOrActivateNextRoot(state, context) ?? reconcilePrimaryIssuer(state, context) ?? pruneRoots(state, context)
  return step === 'needs key' ? withKey('issuer') : (step ?? { state, effects: [] })
}

/**
 * When the next `tick` is due, in wall-clock milliseconds; undefined if nothing is scheduled.
 *
 * @param tickedAtMs - the time of the last tick. Staging deadlines up to this time are ignored: that tick handled them,
 *   and any remaining work is waiting for other datacenters
 */
export function nextPrimaryCATickMs(state: PrimaryCA, tickedAtMs = 0): number | undefined {
  const deadlines = [
    ...stagedRootDeadlinesMs(state),
    ...primaryIssuerDeadlinesMs(state),
    state.vaultFailure?.retryAtMs ?? 0,
  ]
  const staged = deadlines.filter((at) => at > tickedAtMs)
  const times = [...rootPruneDeadlinesMs(state), ...staged]
  return times.length === 0 ? undefined : Math.min(...times)
}
