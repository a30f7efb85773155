/**
 * Replaces the primary's root in stages: the new root is published as an inactive root, and becomes the active one when
 * the proxies of all members trust it. Pure.
 *
 * The new root comes from `hanse federation rotate`, from a promotion, from the operator's files, or from a
 * configuration change while issuer binding is enforced. Staging does not need the old root's private key.
 */
import { X509Certificate } from 'node:crypto'
import { CAConfiguration, type CARoot, type FederationTrust, maxPathLength, type Signer } from '#codec'
import { type CACore, type CAEffect, type CAStepContext, MAX_ROOTS, type Step, storeEffect } from './authority.ts'
import { caRootRecord, certificateId } from './certificates.ts'
import { withIssuersOutdated } from './issuers.ts'
import { trustDomainOf } from './names.ts'
import { writableTrustRecord } from './primary-issuers.ts'
import { installRoot, keyHashOf, retiredRoots, rootsExcept, signsWithRoot, withoutRoots } from './primary-roots.ts'
import { isSupportedKey, rootProblem } from './root-check.ts'
import { forcedReplacementAtMs } from './staging.ts'

/**
 * Delay before activating a new root that is not cross-signed, if some datacenters send no trust reports. They cannot
 * confirm that they have the root, so the delay gives them time to fetch it.
 */
export const ROOT_PROPAGATION_GRACE_MS = 30_000
/**
 * Maximum length of the trust record's `DroppedRoots` list. Older entries are unnecessary, because a secondary removes
 * a retired root by itself within days.
 */
const MAX_DROPPED_ROOTS = 4 * MAX_ROOTS
/** A cross-signed chain has two CAs below the old root: the new root and a datacenter's intermediate. */
const CROSS_SIGNED_PATH_LENGTH = 2

type Primary = CACore & { readonly isFederated: boolean }

/** One step of `hanse federation rotate mesh-root`. */
export interface RotationRequest {
  readonly step: 'distribute' | 'activate' | 'retire'
  readonly id: string
  readonly compromised: boolean
}

/**
 * Whether a newly promoted primary must stage its new root (publish first, activate later). True if the root comes from
 * files, the trust record has a promotion, or issuer binding is enabled.
 */
export function shouldStageRootChanges({ trust, files }: CAStepContext): boolean {
  return Boolean(files || trust?.Promotion || trust?.IssuerBinding)
}

/** Whether a root rotation has started and the new root is not active yet. */
export function isRotating({ staging }: CACore): boolean {
  return staging.rotation !== undefined && !staging.rotation.isDone
}

/** Whether a rotation is in progress, and this root has a key that did not exist before the rotation. */
export function isRotationRoot(state: CACore, certPem: string): boolean {
  return isRotating(state) && !state.staging.rotation?.oldKeys.includes(keyHashOf(certPem))
}

function isCompromised(state: CACore): boolean {
  return isRotating(state) && state.staging.rotation?.compromised === true
}

/** Returns the retired roots to drop so that another root fits, or undefined if too many are still needed. */
function rootsToDrop(state: CACore, { members }: CAStepContext): readonly CARoot[] | undefined {
  const excess = rootsExcept(state.roots, state.staging.nextRoot?.rootId).length + 1 - MAX_ROOTS
  if (excess <= 0) return []
  const isSpare = ({ ID }: CARoot) => isCompromised(state) || members?.useOf(ID) === 'no'
  const spare = retiredRoots(state).filter((row) => row.ID !== state.staging.issuer?.rootId && isSpare(row))
  return spare.length >= excess ? spare.slice(0, excess) : undefined
}

/** Whether the list of roots has room for another one, if necessary after dropping roots that nobody uses. */
export function hasRoomForRoot(state: CACore, context: CAStepContext): boolean {
  return rootsToDrop(state, context) !== undefined
}

/** Whether a rotation or a promotion is waiting for the primary to generate a root. */
export function needsGeneratedRoot(state: CACore, context: CAStepContext): boolean {
  if (context.files || !state.authority) return false
  const { nextRoot } = state.staging
  const isMissing = isRotating(state)
    ? !nextRoot || !isRotationRoot(state, nextRoot.signer.certPem)
    : !nextRoot && shouldStageRootChanges(context) && !signsWithRoot(state)
  return isMissing && hasRoomForRoot(state, context)
}

/** Returns the effects that make all datacenters drop these roots and their issuers at once. */
function dropEffects(state: CACore, dropped: readonly CARoot[], context: CAStepContext): readonly CAEffect[] {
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
  return writableTrustRecord(state, context) ? [{ kind: 'store-trust', change }, ...logs] : logs
}

/** Stages a root: publishes it as trusted but inactive. Replaces any previously staged root. */
export function stageRoot<S extends CACore>(before: S, signer: Signer, context: CAStepContext): Step<S> {
  const { nowMs } = context
  const row = { ...caRootRecord(signer.certPem, before.clusterId, []), Active: false }
  const isKnown = before.roots.some(({ ID }) => ID === row.ID)
  const dropped = isKnown ? [] : (rootsToDrop(before, context) ?? [])
  // Remove the previously staged root, unless it has a prune time. A prune time means that the root was once active, so
  // it must stay trusted until that time.
  const isSuperseded = ({ ID, Active }: CARoot) =>
    !Active && ID !== row.ID && ID === before.staging.nextRoot?.rootId && before.pruneAtMs[ID] === undefined
  const state = withoutRoots(before, [...dropped, ...before.roots.filter(isSuperseded)], nowMs)
  const staging = { ...state.staging, nextRoot: { signer, rootId: row.ID, stagedAtMs: nowMs } }
  const next = { ...state, roots: isKnown ? state.roots : [...state.roots, row], staging }
  const text = `root certificate ${row.ID} published: it becomes active when all proxies trust it`
  const effects = [storeEffect(next), ...dropEffects(state, dropped, context)]
  return { state: next, effects: [...effects, { kind: 'log', level: 'info', text }] }
}

function isInUse(state: CACore, signer: Signer): boolean {
  const isSame = (pem: string | undefined) => pem === signer.certPem
  return isSame(state.staging.nextRoot?.signer.certPem) || isSame(state.authority?.signer.certPem)
}

/**
 * Returns why the CA in the operator's files cannot become the root, if there is a reason. The text completes a
 * sentence such as `the CA in "ca.pem" …`.
 */
export function rootFilesProblem(state: Primary, signer: Signer, context: CAStepContext): string | undefined {
  if (isInUse(state, signer) || state.clusterId === '') return undefined
  if (!isSupportedKey(signer.key)) return 'has a key that is neither EC on a NIST curve nor RSA of 2048 bits or more'
  // Reject a root that has already been replaced. Servers receive updated files at different times, and a new leader
  // that still has the old files must not roll the root back.
  const id = certificateId(new X509Certificate(signer.certPem))
  if (retiredRoots(state).some(({ ID }) => ID === id) || context.trust?.DroppedRoots?.includes(id)) {
    return 'has already been replaced by a later root'
  }
  const { datacenter, isFederated, clusterId } = state
  const problem = rootProblem(signer, {
    trustDomain: trustDomainOf(clusterId),
    datacenter,
    isFederated,
    nowMs: context.nowMs,
  })
  return (
    problem ??
    (hasRoomForRoot(state, context)
      ? undefined
      : `cannot be added yet, because ${MAX_ROOTS} roots (the maximum) are still in use`)
  )
}

function canCrossSign(state: CACore): boolean {
  const { authority, configuration } = state
  if (!authority || !signsWithRoot(state) || isCompromised(state)) return false
  const isLongEnough = maxPathLength(new X509Certificate(authority.signer.certPem)) >= CROSS_SIGNED_PATH_LENGTH
  // `hanse federation rotate` ignores a `ForceWithoutCrossSigning` flag left by an earlier configuration change.
  return isLongEnough && (isRotating(state) || !configuration.settings.forceWithoutCrossSigning)
}

/** Whether to activate the staged root: either proxies will accept its leaves, or the active CA is about to expire. */
function shouldActivateStagedRoot(state: CACore, { nowMs, members }: CAStepContext): boolean {
  const { authority, staging, configuration } = state
  const { nextRoot, rotation } = staging
  if (!nextRoot || !authority) return false
  if (nextRoot.rootId === authority.rootId) return true
  if (nowMs >= forcedReplacementAtMs(authority, configuration.settings.leafTtlMs)) return true
  if (isRotationRoot(state, nextRoot.signer.certPem) && !rotation?.isReleased) return false
  const trusting = members?.trustOf(nextRoot.rootId) ?? 'reporting'
  if (trusting !== 'reporting') return trusting === 'all'
  return canCrossSign(state) || Math.abs(nowMs - nextRoot.stagedAtMs) >= ROOT_PROPAGATION_GRACE_MS
}

function activate<S extends CACore>(state: S, signer: Signer, context: CAStepContext): Step<S> {
  const { rotation } = state.staging
  const { settings, shown } = state.configuration
  const options = { crossSigns: canCrossSign(state), leafTtlMs: settings.leafTtlMs }
  const isDone = rotation && isRotationRoot(state, signer.certPem)
  const staging = isDone ? { ...state.staging, rotation: { ...rotation, isDone: true } } : state.staging
  // Remove an operator-supplied `RootCert` from the displayed configuration if it is no longer the active root.
  const { RootCert, ...others } = shown.Config ?? {}
  const isStale = typeof RootCert === 'string' && keyHashOf(RootCert) !== keyHashOf(signer.certPem)
  const configuration = { settings, shown: isStale ? CAConfiguration.of({ ...shown, Config: others }) : shown }
  return installRoot({ ...state, staging, configuration }, signer, options, context)
}

/** Stages a new root found in the operator's files, or activates the staged root if it is ready. */
export function reconcileNextRoot<S extends Primary>(state: S, context: CAStepContext): Step<S> | undefined {
  const supplied = context.files?.signer
  if (supplied && !isInUse(state, supplied) && state.clusterId !== '' && !rootFilesProblem(state, supplied, context)) {
    return state.authority ? stageRoot(state, supplied, context) : activate(state, supplied, context)
  }
  const { nextRoot } = state.staging
  if (!nextRoot) return undefined
  // Publish the staged root again if it is missing. A leader that runs an older release treats every inactive root as
  // retired and prunes it.
  if (!state.roots.some(({ ID }) => ID === nextRoot.rootId)) return stageRoot(state, nextRoot.signer, context)
  return shouldActivateStagedRoot(state, context) ? activate(state, nextRoot.signer, context) : undefined
}

/**
 * Returns the wall-clock times at which a timeout may activate the staged root, even if no new trust report arrives.
 */
export function stagedRootDeadlinesMs({ authority, staging: { nextRoot }, configuration }: CACore): readonly number[] {
  if (!authority || !nextRoot) return []
  return [
    nextRoot.stagedAtMs + ROOT_PROPAGATION_GRACE_MS,
    forcedReplacementAtMs(authority, configuration.settings.leafTtlMs),
  ]
}

/** Records the requested step of a root rotation. Later ticks generate, publish and activate the new root. */
export function advanceRotation<S extends CACore>(state: S, request: RotationRequest, context: CAStepContext): Step<S> {
  const { step, id, compromised } = request
  const known = state.staging.rotation
  if (!state.authority) return { state, effects: [] }
  if (known?.id === id && !isRotating(state)) {
    // Consider only roots that predate this rotation. The root that it created may also be retired by now, but is still
    // in use.
    const old = retiredRoots(state).filter(({ RootCert }) => known.oldKeys.includes(keyHashOf(RootCert)))
    const dropped = step === 'retire' && compromised ? old : []
    if (dropped.length === 0) return { state, effects: [] }
    const next = withoutRoots(state, dropped, context.nowMs)
    return { state: next, effects: [storeEffect(next), ...dropEffects(state, dropped, context)] }
  }
  // Only the operator can replace a root that comes from files. Unless the root is compromised, do not wait for new
  // files: retain the root and rotate only the intermediates.
  if (context.files && !compromised) {
    const rotation = { id, compromised, isReleased: true, isDone: true, oldKeys: [] }
    const next = { ...state, staging: { ...state.staging, rotation } }
    return { state: next, effects: [storeEffect(next), { kind: 'store-trust', change: withIssuersOutdated }] }
  }
  const isReleased = step !== 'distribute'
  if (known?.id === id && (known.isReleased || !isReleased)) return { state, effects: [] }
  const oldKeys = known?.id === id ? known.oldKeys : state.roots.map(({ RootCert }) => keyHashOf(RootCert))
  const next = {
    ...state,
    staging: { ...state.staging, rotation: { id, compromised, isReleased, isDone: false, oldKeys } },
  }
  return { state: next, effects: [storeEffect(next)] }
}

/**
 * The progress of a root rotation. The new root is `staged` or `active`, or the rotation is `starting`, `needs files`
 * from the operator, or `needs room` in the list of roots.
 */
export type RotationProgress =
  | { readonly kind: 'staged' | 'active'; readonly rootId: string }
  | { readonly kind: 'starting' | 'needs files' | 'needs room' }

/** Returns the progress of the root rotation with this ID. */
export function rotationProgress(state: CACore, id: string, context: CAStepContext): RotationProgress {
  const { authority, staging } = state
  const { nextRoot } = staging
  if (!authority || staging.rotation?.id !== id) return { kind: 'starting' }
  if (!isRotating(state)) return { kind: 'active', rootId: authority.rootId }
  if (nextRoot && isRotationRoot(state, nextRoot.signer.certPem)) return { kind: 'staged', rootId: nextRoot.rootId }
  if (!hasRoomForRoot(state, context)) return { kind: 'needs room' }
  return { kind: context.files ? 'needs files' : 'starting' }
}
