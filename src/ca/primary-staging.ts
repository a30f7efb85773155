/**
 * Replaces the primary's root in stages: the new root is published as an inactive root, and is activated once the
 * proxies of all member datacenters trust it. Pure.
 *
 * The new root comes from `hanse federation rotate`, from a promotion, from the operator's files, from Vault, or from a
 * configuration change while issuer binding is enforced. Staging does not need the old root's private key.
 */
import { X509Certificate } from 'node:crypto'
import {
  CAConfiguration,
  type CARoot,
  type CertificateSigner,
  type FederationTrust,
  readPathLenConstraint,
  ZERO_TIME,
} from '#codec'
import {
  type CAEffect,
  type CAStepContext,
  type CAStepResult,
  type CommonCAState,
  MAX_TRUSTED_ROOTS,
  persistCAStateEffect,
} from './authority.ts'
import { certificateId } from './certificates.ts'
import { markAllIssuersOutdated } from './issuers.ts'
import { trustDomainForClusterId } from './names.ts'
import { peersWithoutRoot } from './peer-roots.ts'
import { recordOwnIssuer, trustRecordIfPrimary } from './primary-issuers.ts'
import {
  activateRoot,
  certificatePublicKeyHash,
  hasActiveRootKey,
  ownsActiveRoot,
  retiredRoots,
  rootRecordOf,
  rootsExcept,
  withoutRoots,
} from './primary-roots.ts'
import { findRootCertificateProblem, isSupportedCAKey } from './root-check.ts'
import { type RootCandidate, rootPemOf, signerReplacementDeadlineMs } from './staging.ts'

/**
 * Delay before activating a new root that is not cross-signed, if some datacenters send no trust reports. They cannot
 * confirm that they have the root, so the delay gives them time to fetch it.
 */
export const ROOT_PROPAGATION_GRACE_MS = 30_000
/**
 * Maximum length of the trust record's `DroppedRoots` list. Older entries are unnecessary, because a secondary removes
 * a retired root by itself within days.
 */
const MAX_DROPPED_ROOTS = 4 * MAX_TRUSTED_ROOTS
/** A cross-signed chain has two CAs below the old root: the new root and a datacenter's intermediate. */
const CROSS_SIGNED_PATH_LENGTH = 2

type Primary = CommonCAState & { readonly isFederated: boolean }

/** One step of `hanse federation rotate mesh-root`. */
export interface RootRotationRequest {
  readonly step: 'distribute' | 'activate' | 'retire'
  readonly id: string
  readonly compromised: boolean
}

/**
 * Whether a newly promoted primary must stage its new root (publish first, activate later). True if the root comes from
 * files or Vault, the trust record lists a promotion, or issuer binding is enabled.
 */
export function shouldStageRootChanges({ trust, files, vault }: CAStepContext): boolean {
  return Boolean(files || vault || trust?.Promotion || trust?.IssuerBinding)
}

/** Whether a root rotation has started and the new root is not active yet. */
export function isRootRotationPending({ staging }: CommonCAState): boolean {
  return staging.rotation !== undefined && !staging.rotation.isDone
}

/** Whether a rotation is in progress, and this root has a key that did not exist before the rotation. */
export function isNewRootInRotation(state: CommonCAState, certPem: string): boolean {
  return isRootRotationPending(state) && !state.staging.rotation?.oldKeys.includes(certificatePublicKeyHash(certPem))
}

function isCompromised(state: CommonCAState): boolean {
  return isRootRotationPending(state) && state.staging.rotation?.compromised === true
}

/** Returns the retired roots to drop so that another root fits, or undefined if too many are still needed. */
function rootsToDrop(state: CommonCAState, { members }: CAStepContext): readonly CARoot[] | undefined {
  const excess = rootsExcept(state.roots, state.staging.nextRoot?.rootId).length + 1 - MAX_TRUSTED_ROOTS
  if (excess <= 0) return []
  const isSpare = ({ ID }: CARoot) => isCompromised(state) || members?.useOf(ID) === 'no'
  const spare = retiredRoots(state).filter((row) => row.ID !== state.staging.issuer?.rootId && isSpare(row))
  if (spare.length >= excess) return spare.slice(0, excess)
  // A promoted primary signs no intermediate until it has a root, so no member could move off an old root to make room.
  // Secondaries accept twice the limit.
  return !ownsActiveRoot(state) && excess - spare.length <= MAX_TRUSTED_ROOTS ? spare : undefined
}

/** Whether the list of roots has room for another one, if necessary after dropping roots that nobody uses. */
export function hasRoomForRoot(state: CommonCAState, context: CAStepContext): boolean {
  return rootsToDrop(state, context) !== undefined
}

/** Whether a rotation or a promotion is waiting for the primary to generate a root. */
export function needsGeneratedRoot(state: CommonCAState, context: CAStepContext): boolean {
  if (context.files || context.vault || !state.authority) return false
  const { nextRoot } = state.staging
  const isMissing = isRootRotationPending(state)
    ? !nextRoot || !isNewRootInRotation(state, rootPemOf(nextRoot))
    : !nextRoot && shouldStageRootChanges(context) && !ownsActiveRoot(state)
  return isMissing && hasRoomForRoot(state, context)
}

/** Returns the effects that make all datacenters drop these roots and their issuers at once. */
function dropEffects(state: CommonCAState, dropped: readonly CARoot[], context: CAStepContext): readonly CAEffect[] {
  const ids = dropped.map(({ ID }) => ID)
  if (ids.length === 0) return []
  const logs = ids.map((id): CAEffect => ({ kind: 'log', level: 'info', text: `root certificate ${id} dropped` }))
  const change = (trust: FederationTrust) => ({
    ...trust,
    DroppedRoots: [...new Set([...(trust.DroppedRoots ?? []), ...ids])].slice(-MAX_DROPPED_ROOTS),
    Members: (trust.Members ?? []).map((member) => ({
      ...member,
      Issuers: member.Issuers?.filter(({ RootID }) => !ids.includes(RootID)) ?? null,
    })),
  })
  return trustRecordIfPrimary(state, context) ? [{ kind: 'store-trust', change }, ...logs] : logs
}

/**
 * Removes the staged root. If it has a prune time, it was once active, and must stay trusted until that time.
 * @param keptId - a root that stays published in any case
 */
export function withoutStagedRoot<S extends CommonCAState>(state: S, nowMs: number, keptId?: string): S {
  const isUnused = ({ ID, Active }: CARoot) =>
    !Active && ID !== keptId && ID === state.staging.nextRoot?.rootId && state.pruneAtMs[ID] === undefined
  const next = withoutRoots(state, state.roots.filter(isUnused), nowMs)
  return { ...next, staging: { ...next.staging, nextRoot: undefined } }
}

/** Stages a root: publishes it as trusted but inactive. Replaces any previously staged root. */
export function stageRoot<S extends CommonCAState>(
  before: S,
  candidate: RootCandidate,
  context: CAStepContext,
): CAStepResult<S> {
  const { nowMs } = context
  const row = { ...rootRecordOf(candidate, before.clusterId), Active: false }
  const isKnown = before.roots.some(({ ID }) => ID === row.ID)
  const dropped = isKnown ? [] : (rootsToDrop(before, context) ?? [])
  const state = withoutStagedRoot(withoutRoots(before, dropped, nowMs), nowMs, row.ID)
  const staging = { ...state.staging, nextRoot: { ...candidate, rootId: row.ID, stagedAtMs: nowMs } }
  const next = { ...state, roots: isKnown ? state.roots : [...state.roots, row], staging }
  const peers = peersWithoutRoot(context.peers, row.ID).map((name) => ` and the peer "${name}"`)
  const text = `root certificate ${row.ID} published: it becomes active when all proxies${peers.join('')} trust it`
  const effects = [persistCAStateEffect(next), ...dropEffects(state, dropped, context)]
  return { state: next, effects: [...effects, { kind: 'log', level: 'info', text }] }
}

function isInUse(state: CommonCAState, signer: CertificateSigner): boolean {
  const isSame = (pem: string | undefined) => pem === signer.certPem
  return isSame(state.staging.nextRoot?.signer.certPem) || isSame(state.authority?.signer.certPem)
}

/**
 * Returns why a certificate cannot be added to the roots, as far as that does not depend on what it signs. The text
 * completes a sentence such as `the root in Vault …`.
 */
export function findNewRootProblem(
  state: CommonCAState,
  root: X509Certificate,
  context: CAStepContext,
): string | undefined {
  if (!isSupportedCAKey(root.publicKey))
    return 'has a key that is neither EC on a NIST curve nor RSA of 2048 bits or more'
  // Reject a root that has already been replaced. Servers receive updated files and settings at different times, and a
  // new leader that still has the old ones must not roll the root back.
  const id = certificateId(root)
  // A promoted secondary also lists a root as inactive if it had not switched to that root yet, even after it has taken
  // over the earlier root in Vault.
  const isReplaced = ({ ID, RotatedOutAt }: CARoot) =>
    ID === id && (hasActiveRootKey(state) || RotatedOutAt !== ZERO_TIME)
  if (retiredRoots(state).some(isReplaced) || context.trust?.DroppedRoots?.includes(id)) {
    return 'has already been replaced by a later root'
  }
  if (state.roots.some(({ ID }) => ID === id) || hasRoomForRoot(state, context)) return undefined
  return `cannot be added yet, because ${MAX_TRUSTED_ROOTS} roots (the maximum) are still in use`
}

/**
 * Returns why the CA in the operator's files cannot become the root, or undefined if the CA is usable. The text
 * completes a sentence such as `the CA in "ca.pem" …`.
 */
export function findRootCAFilesProblem(
  state: Primary,
  signer: CertificateSigner,
  context: CAStepContext,
): string | undefined {
  if (isInUse(state, signer) || state.clusterId === '') return undefined
  const { datacenter, isFederated, clusterId } = state
  const use = { trustDomain: trustDomainForClusterId(clusterId), datacenter, isFederated, nowMs: context.nowMs }
  return (
    findNewRootProblem(state, new X509Certificate(signer.certPem), context) ?? findRootCertificateProblem(signer, use)
  )
}

function canCrossSign(state: CommonCAState): boolean {
  const { authority, configuration } = state
  if (!authority || !hasActiveRootKey(state) || isCompromised(state)) return false
  const isLongEnough = readPathLenConstraint(new X509Certificate(authority.signer.certPem)) >= CROSS_SIGNED_PATH_LENGTH
  // `hanse federation rotate` ignores a `ForceWithoutCrossSigning` flag left by an earlier configuration change.
  return isLongEnough && (isRootRotationPending(state) || !configuration.settings.forceWithoutCrossSigning)
}

/** Whether to activate the staged root: either proxies will accept its leaves, or the active CA is about to expire. */
function shouldActivateStagedRoot(state: CommonCAState, { nowMs, members, peers, vault }: CAStepContext): boolean {
  const { authority, staging, configuration } = state
  const { nextRoot, rotation } = staging
  if (!nextRoot || !authority) return false
  if (nextRoot.rootId === authority.rootId) return true
  if (nowMs >= signerReplacementDeadlineMs(authority, configuration.settings.leafTtlMs)) return true
  // Every secondary needs an intermediate from Vault as soon as the root is active.
  if (nextRoot.rootPem && (vault?.certPem !== nextRoot.rootPem || vault.problem !== undefined)) return false
  if (isNewRootInRotation(state, rootPemOf(nextRoot)) && !rotation?.isReleased) return false
  if (peersWithoutRoot(peers, nextRoot.rootId).length > 0) return false
  const trusting = members?.trustOf(nextRoot.rootId) ?? 'reporting'
  if (trusting !== 'reporting') return trusting === 'all'
  return canCrossSign(state) || Math.abs(nowMs - nextRoot.stagedAtMs) >= ROOT_PROPAGATION_GRACE_MS
}

/** Makes a staged root, or the first root, the active one. */
export function activateStagedRoot<S extends CommonCAState>(
  state: S,
  candidate: RootCandidate,
  context: CAStepContext,
): CAStepResult<S> {
  const { rotation } = state.staging
  const { settings, shown } = state.configuration
  const options = { crossSigns: canCrossSign(state), leafTtlMs: settings.leafTtlMs }
  const isDone = rotation && isNewRootInRotation(state, rootPemOf(candidate))
  const staging = isDone ? { ...state.staging, rotation: { ...rotation, isDone: true } } : state.staging
  // Remove an operator-supplied `RootCert` from the displayed configuration if it is no longer the active root.
  const { RootCert, ...others } = shown.Config ?? {}
  const isStale =
    typeof RootCert === 'string' &&
    certificatePublicKeyHash(RootCert) !== certificatePublicKeyHash(candidate.signer.certPem)
  const configuration = { settings, shown: isStale ? CAConfiguration.of({ ...shown, Config: others }) : shown }
  const step = activateRoot({ ...state, staging, configuration }, candidate, options, context)
  const own = candidate.rootPem === undefined ? undefined : step.state.authority
  return own ? { ...step, effects: [...step.effects, ...recordOwnIssuer(state, own, context)] } : step
}

/** Stages a new root found in the operator's files, or activates the staged root if it is ready. */
export function stageOrActivateNextRoot<S extends Primary>(
  state: S,
  context: CAStepContext,
): CAStepResult<S> | undefined {
  const supplied = context.files?.signer
  if (
    supplied &&
    !isInUse(state, supplied) &&
    state.clusterId !== '' &&
    !findRootCAFilesProblem(state, supplied, context)
  ) {
    return (state.authority ? stageRoot : activateStagedRoot)(state, { signer: supplied }, context)
  }
  const { nextRoot } = state.staging
  if (!nextRoot) return undefined
  // Publish the staged root again if it is missing. A leader that runs an older release treats every inactive root as
  // retired and prunes it.
  if (!state.roots.some(({ ID }) => ID === nextRoot.rootId)) return stageRoot(state, nextRoot, context)
  return shouldActivateStagedRoot(state, context) ? activateStagedRoot(state, nextRoot, context) : undefined
}

/**
 * Returns the wall-clock times at which a timeout may activate the staged root, even if no new trust report arrives.
 */
export function stagedRootDeadlinesMs({
  authority,
  staging: { nextRoot },
  configuration,
}: CommonCAState): readonly number[] {
  if (!authority || !nextRoot) return []
  return [
    nextRoot.stagedAtMs + ROOT_PROPAGATION_GRACE_MS,
    signerReplacementDeadlineMs(authority, configuration.settings.leafTtlMs),
  ]
}

/** Records the requested step of a root rotation. Later ticks generate, publish and activate the new root. */
export function advanceRootRotation<S extends CommonCAState>(
  state: S,
  request: RootRotationRequest,
  context: CAStepContext,
): CAStepResult<S> {
  const { step, id, compromised } = request
  const known = state.staging.rotation
  if (!state.authority) return { state, effects: [] }
  if (known?.id === id && !isRootRotationPending(state)) {
    // Consider only roots that predate this rotation. The root that this rotation created may itself have been replaced
    // by now, but is still in use.
    const old = retiredRoots(state).filter(({ RootCert }) => known.oldKeys.includes(certificatePublicKeyHash(RootCert)))
    const dropped = step === 'retire' && compromised ? old : []
    if (dropped.length === 0) return { state, effects: [] }
    const next = withoutRoots(state, dropped, context.nowMs)
    return { state: next, effects: [persistCAStateEffect(next), ...dropEffects(state, dropped, context)] }
  }
  // Only the operator can replace a root that comes from files or Vault. Unless the root is compromised, do not wait
  // for a new one: retain the root and rotate only the intermediates.
  if ((context.files || context.vault) && !compromised) {
    const rotation = { id, compromised, isReleased: true, isDone: true, oldKeys: [] }
    const next = { ...state, staging: { ...state.staging, rotation } }
    return {
      state: next,
      effects: [persistCAStateEffect(next), { kind: 'store-trust', change: markAllIssuersOutdated }],
    }
  }
  const isReleased = step !== 'distribute'
  if (known?.id === id && (known.isReleased || !isReleased)) return { state, effects: [] }
  const oldKeys =
    known?.id === id ? known.oldKeys : state.roots.map(({ RootCert }) => certificatePublicKeyHash(RootCert))
  const next = {
    ...state,
    staging: { ...state.staging, rotation: { id, compromised, isReleased, isDone: false, oldKeys } },
  }
  return { state: next, effects: [persistCAStateEffect(next)] }
}

/**
 * The progress of a root rotation. `staged` and `active` describe the new root. Before that root exists, the state is
 * `starting`, `needs files` or `needs Vault` (waiting for the operator's new root) or `needs room` (the list of roots is full).
 */
export type RootRotationProgress =
  | { readonly kind: 'staged' | 'active'; readonly rootId: string }
  | { readonly kind: 'starting' | 'needs files' | 'needs Vault' | 'needs room' }

/** Returns the progress of the root rotation with this ID. */
export function rootRotationProgress(state: CommonCAState, id: string, context: CAStepContext): RootRotationProgress {
  const { authority, staging } = state
  const { nextRoot } = staging
  if (!authority || staging.rotation?.id !== id) return { kind: 'starting' }
  if (!isRootRotationPending(state)) return { kind: 'active', rootId: authority.rootId }
  if (nextRoot && isNewRootInRotation(state, rootPemOf(nextRoot))) return { kind: 'staged', rootId: nextRoot.rootId }
  if (!hasRoomForRoot(state, context)) return { kind: 'needs room' }
  return { kind: context.files ? 'needs files' : context.vault ? 'needs Vault' : 'starting' }
}
