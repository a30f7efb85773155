/**
 * The CA of a secondary datacenter: signs leaves with an intermediate that the primary's root has signed.
 *
 * When roots arrive from the primary, the secondary generates a key and CSR and has the primary sign the intermediate.
 * It requests a new intermediate when the primary rotates its root, when the intermediate is halfway through its
 * lifetime, or when the key type changes. Until that succeeds, the old intermediate keeps signing and its root stays
 * active here, so the secondary keeps working without the primary. A rejected request (missing or insufficient
 * replication token) is retried indefinitely.
 *
 * With issuer binding, a new intermediate is staged, and signs only after the primary has approved it
 * (secondary-staging.ts).
 *
 * The secondary trusts all of the primary's roots. It also keeps trusting a root that the primary has pruned, for as
 * long as local leaves may still chain to that root.
 *
 * Source: docs/protocol/federation.md §9, §13.
 */
import { type KeyObject, X509Certificate } from 'node:crypto'
import { type BackoffLimits, backoffMs, errorMessageOf, HanseError } from '#base'
import {
  type CAConfiguration,
  type CARoot,
  createCertificateRequest,
  createSigner,
  readPathLenConstraint,
  summarizeCertificate,
} from '#codec'
import {
  type CADatacenter,
  type CAEffect,
  type CAStepContext,
  type CAStepResult,
  type CommonCAState,
  currentLeafSigner,
  errorReplyEffect,
  hasSameKeySpec,
  type LeafCsr,
  newCommonCAState,
  persistCAStateEffect,
  requireSameProvider,
  restoreCommonCAState,
  type StoredCA,
  serializeForComparison,
  signLeaf,
  successReplyEffect,
  usesVault,
  withCAConfiguration,
  withProvider,
} from './authority.ts'
import { certificateNotAfterMs, unexpiredCrossSignedCerts } from './certificates.ts'
import {
  BUILT_IN_CA_PROVIDER,
  DEFAULT_CA_CONFIGURATION,
  validateCAConfiguration,
  validateInitialCAConfiguration,
  validateRequestedCAConfiguration,
} from './configuration.ts'
import { caError } from './errors.ts'
import { trustDomainForClusterId } from './names.ts'
import {
  findActiveRoot,
  findIssuingRoot,
  type RootsResponse,
  validateRoots,
  withPublishedRoots,
} from './secondary-roots.ts'
import {
  evaluateStagedIssuer,
  ISSUER_REPLICATION_GRACE_MS,
  isAwaitingIssuerReplication,
  issuerNeedsReplacement,
} from './secondary-staging.ts'
import { type StagedSigner, signerReplacementDeadlineMs } from './staging.ts'

/**
 * Backoff after the primary rejects a request. The cause, such as a missing replication token, is often fixed within
 * minutes.
 */
const RETRY: BackoffLimits = { minMs: 1_000, maxMs: 60_000 }
/** A key or signed intermediate that has not arrived within this time is requested again. */
export const INTERMEDIATE_REQUEST_TIMEOUT_MS = 120_000

/** A request for an intermediate that is in progress. */
interface PendingIntermediate {
  readonly rootId: string
  readonly sinceMs: number
  /** The private key of the new intermediate. Set once the key has been generated and the CSR sent. */
  readonly key: KeyObject | undefined
}

/** The state of a secondary CA. */
export interface SecondaryCA extends CommonCAState {
  readonly kind: 'secondary'
  /** The primary's root records; empty until they first arrive after startup. */
  readonly primaryRoots: readonly CARoot[]
  /** Arrives with `primaryRoots`. During a handover, `clusterId` follows only when the new intermediate signs. */
  readonly primaryClusterId: string
  readonly wanted: PendingIntermediate | undefined
  /** Whether the intermediate must be renewed immediately because a different key type has been configured. */
  readonly renewNow: boolean
  /**
   * Set if the intermediate was already past its renewal time when it arrived. Holds the grace period, in wall-clock
   * time, during which the intermediate is used without being renewed.
   */
  readonly lateArrival: { readonly atMs: number; readonly untilMs: number } | undefined
  /**
   * The wall-clock deadline for the newest intermediate to appear in the trust record, allowing for replication lag.
   */
  readonly listingGraceUntilMs: number
  readonly failures: number
  readonly retryAtMs: number
  /** The last attempt's error, for display; empty after a success. */
  readonly lastError: string
}

/** Inputs to a secondary CA. */
export type SecondaryCAInput =
  | { readonly kind: 'start'; readonly stored: StoredCA | undefined }
  /** State that another server has stored. */
  | { readonly kind: 'adopt'; readonly stored: StoredCA }
  /** This server is no longer the leader; another server now watches the primary. */
  | { readonly kind: 'follow' }
  /** The primary's ConnectCA.Roots response, on every change. */
  | { readonly kind: 'roots'; readonly roots: RootsResponse }
  | { readonly kind: 'key'; readonly key: KeyObject }
  | { readonly kind: 'key-failed'; readonly reason: string }
  /** The ConnectCA.SignIntermediate response. */
  | { readonly kind: 'intermediate'; readonly pem: string }
  /** The primary rejected the request or was unreachable. */
  | { readonly kind: 'intermediate-refused'; readonly reason: string }
  | { readonly kind: 'configure'; readonly requestId: number; readonly configuration: CAConfiguration }
  | { readonly kind: 'sign-leaf'; readonly requestId: number; readonly csr: LeafCsr; readonly isExempt?: boolean }
  | { readonly kind: 'sign-intermediate'; readonly requestId: number; readonly csr: string }
  /** Runs scheduled work. Sent at `nextSecondaryCATickMs()`, and harmless at any other time. */
  | { readonly kind: 'tick' }

/**
 * Returns the initial state of a secondary CA.
 *
 * @throws CA_UNKNOWN_PROVIDER, CA_BAD_CONFIG
 */
export function newSecondaryCA(
  place: CADatacenter,
  nowMs: number,
  configuration = DEFAULT_CA_CONFIGURATION,
): SecondaryCA {
  return {
    ...newCommonCAState(place, validateInitialCAConfiguration(configuration), nowMs),
    kind: 'secondary',
    primaryRoots: [],
    primaryClusterId: '',
    wanted: undefined,
    renewNow: false,
    lateArrival: undefined,
    listingGraceUntilMs: 0,
    failures: 0,
    retryAtMs: 0,
    lastError: '',
  }
}

type On = {
  readonly [K in SecondaryCAInput['kind']]: (
    state: SecondaryCA,
    input: Extract<SecondaryCAInput, { kind: K }>,
    context: CAStepContext,
  ) => CAStepResult<SecondaryCA>
}

const on: On = {
  start: (state, { stored }, { nowMs, trust }) => {
    const listingGraceUntilMs = trust?.IssuerBinding ? nowMs + ISSUER_REPLICATION_GRACE_MS : 0
    return { state: stored ? { ...restored(state, stored), listingGraceUntilMs } : state, effects: [] }
  },
  adopt: (state, { stored }, context) => reconcileIntermediate(restored(state, stored), context),
  follow: (state) => ({ state: { ...state, ...IDLE_STATE, primaryRoots: [] }, effects: [] }),
  roots: (state, { roots }, context) => onRoots(state, roots, context),
  key: (state, { key }, context) => onKey(state, key, context),
  'key-failed': (state, { reason }, context) => failed(state, caError('CA_NO_KEY', { reason }).message, context),
  intermediate: (state, { pem }, context) => onIntermediate(state, pem, context),
  'intermediate-refused': (state, { reason }, context) =>
    failed(state, `the primary did not sign the intermediate certificate: ${reason}`, context),
  configure: (state, { requestId, configuration }, context) => {
    try {
      return configure(state, configuration, requestId, context)
    } catch (error) {
      return { state, effects: [errorReplyEffect(requestId, error)] }
    }
  },
  'sign-leaf': (state, { requestId, csr, isExempt }, { nowMs }) => signLeaf(state, requestId, csr, nowMs, isExempt),
  'sign-intermediate': (state, { requestId }) => ({
    state,
    effects: [errorReplyEffect(requestId, caError('CA_NOT_PRIMARY', {}))],
  }),
  tick: (state, _input, context) => tick(state, context),
}

/**
 * Applies one input to a secondary CA.
 *
 * @throws CA_BAD_STATE for `start` with an unusable record
 */
export function applySecondaryCAInput(
  state: SecondaryCA,
  input: SecondaryCAInput,
  context: CAStepContext,
): CAStepResult<SecondaryCA> {
  // The cast is safe: the handler is looked up by the input's own kind.
  const handle = on[input.kind] as (
    state: SecondaryCA,
    input: SecondaryCAInput,
    context: CAStepContext,
  ) => CAStepResult<SecondaryCA>
  return handle(state, input, context)
}

function restored(state: SecondaryCA, stored: StoredCA): SecondaryCA {
  const next = restoreCommonCAState(state, stored, validateCAConfiguration(stored.configuration))
  const same = state.authority?.signer.certPem === next.authority?.signer.certPem
  return { ...next, renewNow: (same && state.renewNow) || hasKeyTypeChanged(next) }
}

/**
 * Whether the configured key type differs from the type of the intermediate's key. The configuration may have been
 * changed by another server, or before a restart.
 */
function hasKeyTypeChanged({ authority, configuration }: SecondaryCA): boolean {
  if (!authority) return false
  const { namedCurve = '', modulusLength } = authority.signer.key.asymmetricKeyDetails ?? {}
  const { type, bits } = configuration.settings.key
  return authority.signer.key.asymmetricKeyType !== type || (modulusLength ?? CURVE_BITS[namedCurve]) !== bits
}

const CURVE_BITS: Readonly<Record<string, number>> = { secp224r1: 224, prime256v1: 256, secp384r1: 384, secp521r1: 521 }

function onRoots(state: SecondaryCA, roots: RootsResponse, context: CAStepContext): CAStepResult<SecondaryCA> {
  let rows: readonly CARoot[]
  try {
    rows = validateRoots(roots)
  } catch (error) {
    return { state, effects: [{ kind: 'log', level: 'error', text: errorMessageOf(error) }] }
  }
  const clusterId = roots.TrustDomain.slice(0, -'.consul'.length)
  const effects: CAEffect[] = []
  if (state.clusterId !== '' && state.clusterId !== clusterId && state.primaryClusterId !== clusterId) {
    const text = `the primary's trust domain is now "${roots.TrustDomain}", but was previously "${trustDomainForClusterId(state.clusterId)}"`
    effects.push({ kind: 'log', level: 'warn', text })
  }
  const activeChanged = findActiveRoot(state.primaryRoots)?.ID !== roots.ActiveRootID
  const updated = {
    ...state,
    clusterId: context.handover && state.authority ? state.clusterId : clusterId,
    primaryClusterId: clusterId,
    primaryRoots: rows,
    ...(activeChanged ? { failures: 0, retryAtMs: 0 } : {}),
  }
  // A former primary no longer talks to Vault.
  const next = withProvider(withPublishedRoots(updated, context), BUILT_IN_CA_PROVIDER)
  if (changed(state, next) || usesVault(state)) effects.push(persistCAStateEffect(next))
  return prependEffects(effects, reconcileIntermediate(next, context))
}

function changed(before: CommonCAState, after: CommonCAState): boolean {
  return (
    before.clusterId !== after.clusterId || serializeForComparison(before.roots) !== serializeForComparison(after.roots)
  )
}

function prependEffects<S>(effects: readonly CAEffect[], step: CAStepResult<S>): CAStepResult<S> {
  return { state: step.state, effects: [...effects, ...step.effects] }
}

interface Lifetime {
  readonly fromMs: number
  readonly renewAtMs: number
  readonly untilMs: number
}

/** Returns the start, renewal time (halfway) and end of the intermediate's lifetime, in wall-clock time. */
function lifetimeOf({ authority }: SecondaryCA): Lifetime {
  if (!authority) return { fromMs: 0, renewAtMs: 0, untilMs: 0 }
  const { notBeforeMs, notAfterMs } = summarizeCertificate(new X509Certificate(authority.signer.certPem))
  return { fromMs: notBeforeMs, renewAtMs: notBeforeMs + (notAfterMs - notBeforeMs) / 2, untilMs: notAfterMs }
}

/**
 * Whether an intermediate that arrived past its renewal time is still within its grace period. Renewing it immediately
 * would not help, because the replacement would arrive past its renewal time too.
 */
function isInLateGrace({ lateArrival }: SecondaryCA, nowMs: number): boolean {
  return lateArrival !== undefined && lateArrival.atMs <= nowMs && nowMs < lateArrival.untilMs
}

/** Whether the intermediate was signed by this root and does not need renewal. */
function hasIntermediateUnder(state: SecondaryCA, rootId: string, nowMs: number): boolean {
  const { fromMs, renewAtMs } = lifetimeOf(state)
  // Check the start time too: after the clock is set back, the intermediate may not be valid yet.
  const valid = fromMs <= nowMs && (nowMs < renewAtMs || isInLateGrace(state, nowMs))
  return state.authority?.rootId === rootId && state.clusterId === state.primaryClusterId && !state.renewNow && valid
}

/** Requests a new intermediate if one is needed and no request is in progress. */
function reconcileIntermediate(state: SecondaryCA, context: CAStepContext): CAStepResult<SecondaryCA> {
  const { nowMs } = context
  const active = findActiveRoot(state.primaryRoots)
  if (!active) return { state, effects: [] }
  if (state.staging.nextIssuer) return reconcileNextIssuer(state, state.staging.nextIssuer, active, context)
  if (hasIntermediateUnder(state, active.ID, nowMs) && !issuerNeedsReplacement(state, context))
    return { state: { ...state, ...IDLE_STATE }, effects: [] }
  const isInProgress =
    state.wanted?.rootId === active.ID && Math.abs(nowMs - state.wanted.sinceMs) < INTERMEDIATE_REQUEST_TIMEOUT_MS
  const waits = nowMs < state.retryAtMs && state.retryAtMs <= nowMs + RETRY.maxMs
  if (isInProgress || waits) return { state, effects: [] }
  const wanted: PendingIntermediate = { rootId: active.ID, sinceMs: nowMs, key: undefined }
  return { state: { ...state, wanted }, effects: [{ kind: 'make-key', key: state.configuration.settings.key }] }
}

/** Activates the staged intermediate, discards it, or leaves it staged. */
function reconcileNextIssuer(
  state: SecondaryCA,
  next: StagedSigner,
  active: CARoot,
  context: CAStepContext,
): CAStepResult<SecondaryCA> {
  const isDue = !hasIntermediateUnder(state, active.ID, context.nowMs)
  const verdict = evaluateStagedIssuer(state, next, { activeRootId: active.ID, isDue }, context)
  if (verdict === 'wait') return { state, effects: [] }
  if (verdict === 'activate') return activate(state, next, active, context)
  const discarded = { ...state, staging: { ...state.staging, nextIssuer: undefined } }
  const step =
    verdict === 'outdated' ? reconcileIntermediate(discarded, context) : failed(discarded, UNLISTED_ERROR, context)
  return prependEffects([persistCAStateEffect(discarded)], step)
}

function onKey(state: SecondaryCA, key: KeyObject, { nowMs }: CAStepContext): CAStepResult<SecondaryCA> {
  const { wanted } = state
  // Ignore a key that was requested before a restart, or for a root that is no longer active.
  if (!wanted || wanted.key) return { state, effects: [] }
  const uris = [`spiffe://${trustDomainForClusterId(state.primaryClusterId)}`]
  const csr = createCertificateRequest({ key, uris, authority: true })
  return {
    state: { ...state, wanted: { ...wanted, key, sinceMs: nowMs } },
    effects: [{ kind: 'sign-intermediate', csr }],
  }
}

/** Schedules a retry with exponential backoff and jitter, so that secondaries do not retry all at once. */
function failed(state: SecondaryCA, reason: string, { nowMs, random }: CAStepContext): CAStepResult<SecondaryCA> {
  const retryAtMs = nowMs + backoffMs(RETRY, state.failures, random)
  const next = { ...state, wanted: undefined, failures: state.failures + 1, retryAtMs, lastError: reason }
  // Do not log the same error twice in a row.
  const effects: CAEffect[] = reason === state.lastError ? [] : [{ kind: 'log', level: 'warn', text: reason }]
  return { state: next, effects }
}

function onIntermediate(state: SecondaryCA, pem: string, context: CAStepContext): CAStepResult<SecondaryCA> {
  const { wanted } = state
  if (!wanted?.key) return { state, effects: [] }
  let intermediate: X509Certificate
  try {
    intermediate = new X509Certificate(pem)
    const signer = createSigner(intermediate.toString(), wanted.key, 'intermediate')
    const row = findIssuingRoot(intermediate, state.primaryRoots)
    const trustDomain = trustDomainForClusterId(state.primaryClusterId)
    const facts = summarizeCertificate(intermediate)
    if (!row) return failed(state, 'the intermediate certificate was signed by an unknown root', context)
    if (!facts.uris.includes(`spiffe://${trustDomain}`) || facts.notAfterMs <= context.nowMs) {
      return failed(state, `the intermediate certificate is not currently valid for "${trustDomain}"`, context)
    }
    if (readPathLenConstraint(new X509Certificate(row.RootCert)) === 0)
      return failed(state, ROOT_FORBIDS_INTERMEDIATES_ERROR, context)
    if (!row.Active && hasIntermediateUnder(state, row.ID, context.nowMs))
      return failed(state, INACTIVE_ROOT_ERROR, context)
    const next = { signer, rootId: row.ID }
    const isListable = facts.subject !== '' || context.trust?.IssuerBinding
    const arrived = { ...state, listingGraceUntilMs: isListable ? context.nowMs + ISSUER_REPLICATION_GRACE_MS : 0 }
    if (!(context.trust?.IssuerBinding || context.handover) || !state.authority)
      return activate(arrived, next, row, context)
    // The primary may have just activated this root, and the update has not reached this datacenter yet. Retry later.
    if (!row.Active) return failed(state, INACTIVE_ROOT_ERROR, context)
    const staged = { ...arrived, wanted: undefined, lastError: '', staging: { ...state.staging, nextIssuer: next } }
    return prependEffects([persistCAStateEffect(staged)], reconcileIntermediate(staged, context))
  } catch (error) {
    const reason = error instanceof HanseError ? error.message : 'unreadable'
    return failed(state, `cannot use the intermediate certificate that the primary signed: ${reason}`, context)
  }
}

const LATE_INTERMEDIATE_WARNING =
  "the new intermediate certificate was already past half of its lifetime on arrival: the local clock is ahead of the primary's, or the root expires soon"
const INACTIVE_ROOT_ERROR = 'the primary signed the intermediate certificate with a root other than the active root'
const UNLISTED_ERROR = "the new intermediate certificate is not on the federation's list of trusted issuers"
const ROOT_FORBIDS_INTERMEDIATES_ERROR =
  'the root certificate of the primary allows no intermediate CA (pathlen:0): set a different root in the primary with "hanse connect ca set-config"'
const IDLE_STATE = { wanted: undefined, renewNow: false, failures: 0, retryAtMs: 0, lastError: '' }

/**
 * Activates the new intermediate. Leaves signed by the old intermediate stay valid, because the old intermediate's root
 * is kept for twice the leaf TTL.
 */
function activate(
  before: SecondaryCA,
  { signer }: StagedSigner,
  row: CARoot,
  context: CAStepContext,
): CAStepResult<SecondaryCA> {
  const { nowMs } = context
  const rootId = row.ID
  const oldRootId = currentLeafSigner(before)?.rootId
  const chain = [...unexpiredCrossSignedCerts(row, nowMs), signer.certPem]
  // If this datacenter used to be the primary, activation discards the root's private key and all staged certificates.
  const authority = { signer, chain, rootId, trustDomain: trustDomainForClusterId(before.primaryClusterId) }
  const state = { ...before, clusterId: before.primaryClusterId, authority, staging: {} }
  const rotated = oldRootId !== undefined && oldRootId !== rootId
  const oldRoot = state.roots.find(({ ID }) => ID === oldRootId)
  const expiresMs = oldRoot ? certificateNotAfterMs(oldRoot.RootCert) : Number.POSITIVE_INFINITY
  const until = Math.min(nowMs + 2 * state.configuration.settings.leafTtlMs, expiresMs)
  const retained = rotated ? { ...state.pruneAtMs, [oldRootId]: until } : state.pruneAtMs
  // The roots of another trust domain are trusted only until the handover ends.
  const pruneAtMs = state.clusterId === before.clusterId ? retained : {}
  // If the primary's clock is ahead, the intermediate is not valid here yet. Do not request another intermediate
  // immediately.
  const { fromMs, renewAtMs, untilMs } = lifetimeOf(state)
  const retryAtMs = fromMs > nowMs ? nowMs + RETRY.maxMs : 0
  const restMs = Math.max(RETRY.maxMs, (untilMs - nowMs) / 2)
  const lateArrival = renewAtMs <= nowMs ? { atMs: nowMs, untilMs: nowMs + restMs } : undefined
  // Check the key type again, because the configuration may have changed while the intermediate was staged.
  const renewNow = hasKeyTypeChanged(state)
  const next = withPublishedRoots({ ...state, ...IDLE_STATE, renewNow, lateArrival, retryAtMs, pruneAtMs }, context)
  const text = `intermediate certificate of datacenter "${state.datacenter}" signed under root ${rootId}`
  const effects: CAEffect[] = [persistCAStateEffect(next), { kind: 'log', level: 'info', text }]
  if (lateArrival) effects.push({ kind: 'log', level: 'warn', text: LATE_INTERMEDIATE_WARNING })
  if (rootId === findActiveRoot(state.primaryRoots)?.ID)
    return prependEffects(effects, reconcileIntermediate(next, context))
  // An intermediate that was signed by an inactive root is better than no intermediate, but must be replaced. The next
  // attempt backs off like any other retry.
  return prependEffects(effects, failed({ ...next, failures: state.failures }, INACTIVE_ROOT_ERROR, context))
}

function configure(
  state: SecondaryCA,
  requested: CAConfiguration,
  requestId: number,
  context: CAStepContext,
): CAStepResult<SecondaryCA> {
  const checked = validateRequestedCAConfiguration(requested)
  requireSameProvider(state, checked)
  if (checked.settings.given) {
    throw caError('CA_BAD_CONFIG', { reason: 'RootCert and PrivateKey can only be set in the primary datacenter' })
  }
  const renewNow = state.renewNow || !hasSameKeySpec(state.configuration.settings, checked.settings)
  const next = { ...withCAConfiguration(state, checked, context.nowMs), renewNow }
  return prependEffects(
    [persistCAStateEffect(next), successReplyEffect(requestId, true)],
    reconcileIntermediate(next, context),
  )
}

function tick(state: SecondaryCA, context: CAStepContext): CAStepResult<SecondaryCA> {
  const { nowMs } = context
  const pruneAtMs = Object.fromEntries(Object.entries(state.pruneAtMs).filter(([, at]) => at > nowMs))
  const listingGraceUntilMs = isAwaitingIssuerReplication(state, nowMs) ? state.listingGraceUntilMs : 0
  const next = withPublishedRoots({ ...state, pruneAtMs, listingGraceUntilMs }, context)
  const effects: CAEffect[] = changed(state, next) ? [persistCAStateEffect(next)] : []
  return prependEffects(effects, reconcileIntermediate(next, context))
}

/** When the next `tick` is due, in wall-clock milliseconds; undefined if nothing is scheduled. */
export function nextSecondaryCATickMs(state: SecondaryCA): number | undefined {
  const { authority } = state
  // Select the chain's cross-signed certificates. Skip the local intermediate, which has a separate renewal time.
  const crossed = authority?.chain.filter((pem) => pem !== authority.signer.certPem) ?? []
  const times = [...Object.values(state.pruneAtMs), ...crossed.map(certificateNotAfterMs)]
  if (state.primaryRoots.length > 0) {
    const current = currentLeafSigner(state)
    if (state.listingGraceUntilMs > 0) times.push(state.listingGraceUntilMs)
    if (state.staging.nextIssuer && current)
      times.push(signerReplacementDeadlineMs(current, state.configuration.settings.leafTtlMs))
    else if (state.wanted) times.push(state.wanted.sinceMs + INTERMEDIATE_REQUEST_TIMEOUT_MS)
    else if (state.lastError !== '') times.push(state.retryAtMs)
    else times.push(Math.max(lifetimeOf(state).renewAtMs, state.lateArrival?.untilMs ?? 0))
  }
  return times.length === 0 ? undefined : Math.min(...times)
}
