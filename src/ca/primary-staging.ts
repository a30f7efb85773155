/**
 * Replaces the primary's root in stages: the new root is published as an inactive root, and becomes the active one when
 * the proxies of all members trust it. Pure.
 *
 * The new root comes from `hanse federation rotate`, from a promotion, from the operator's files, or from a
 * configuration change while proxies check issuers. None of them depends on the old root's key.
 */
import { X509Certificate } from 'node:crypto'
import { CAConfiguration, type CARoot, type FederationTrust, maxPathLength, type Signer } from '#codec'
import { type CACore, type CAEffect, type CAStepContext, MAX_ROOTS, type Step, storeEffect } from './authority.ts'
import { caRootRecord, certificateId } from './certificates.ts'
import { withIssuersOutdated } from './issuers.ts'
import { trustDomainOf } from './names.ts'
import { ownTrust } from './primary-issuers.ts'
import { installRoot, keyHashOf, otherRoots, retiredRoots, signsWithRoot, withoutRoots } from './primary-roots.ts'
import { isSupportedKey, rootProblem } from './root-check.ts'
import { lastResortAtMs } from './staging.ts'

/** How long members that never report get to fetch a new root that the old root does not cross-sign. */
export const UNREPORTED_GRACE_MS = 30_000
/** A secondary keeps a root for days at most, so the record needs only the latest dropped roots. */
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

/** Whether one of the commands or settings that stage a promoted primary's root is in use. */
export function stagesRootChanges({ trust, files }: CAStepContext): boolean {
  return Boolean(files || trust?.Promotion || trust?.IssuerBinding)
}

/** Whether a rotation has begun whose root is not active yet. */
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
  const excess = otherRoots(state.roots, state.staging.nextRoot?.rootId).length + 1 - MAX_ROOTS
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
    : !nextRoot && stagesRootChanges(context) && !signsWithRoot(state)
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
  return ownTrust(state, context) ? [{ kind: 'store-trust', change }, ...logs] : logs
}

/** Publishes a root as an inactive one, in place of any root that was staged before. */
export function stageRoot<S extends CACore>(before: S, signer: Signer, context: CAStepContext): Step<S> {
  const { nowMs } = context
  const row = { ...caRootRecord(signer.certPem, before.clusterId, []), Active: false }
  const isKnown = before.roots.some(({ ID }) => ID === row.ID)
  const dropped = isKnown ? [] : (rootsToDrop(before, context) ?? [])
  // A retired root that was staged again has a prune time, and stays until then.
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

/** Returns why the CA in the operator's files cannot become the root, as a phrase that follows the CA's name. */
export function rootFilesProblem(state: Primary, signer: Signer, context: CAStepContext): string | undefined {
  if (isInUse(state, signer) || state.clusterId === '') return undefined
  if (!isSupportedKey(signer.key)) return 'has a key that is neither EC on a NIST curve nor RSA of 2048 bits or more'
  // The servers of a datacenter get new files at different times, and a new leader must not undo the change.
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
    problem ?? (hasRoomForRoot(state, context) ? undefined : `has to wait, because ${MAX_ROOTS} roots are still in use`)
  )
}

function canCrossSign(state: CACore): boolean {
  const { authority, configuration } = state
  if (!authority || !signsWithRoot(state) || isCompromised(state)) return false
  const isLongEnough = maxPathLength(new X509Certificate(authority.signer.certPem)) >= CROSS_SIGNED_PATH_LENGTH
  // A rotation by command does not inherit the flag of an earlier configuration change.
  return isLongEnough && (isRotating(state) || !configuration.settings.forceWithoutCrossSigning)
}

/** Whether the staged root can sign without a failed call, or must sign because the active CA is about to expire. */
function maySign(state: CACore, { nowMs, members }: CAStepContext): boolean {
  const { authority, staging, configuration } = state
  const { nextRoot, rotation } = staging
  if (!nextRoot || !authority) return false
  if (nextRoot.rootId === authority.rootId) return true
  if (nowMs >= lastResortAtMs(authority, configuration.settings.leafTtlMs)) return true
  if (isRotationRoot(state, nextRoot.signer.certPem) && !rotation?.isReleased) return false
  const trusting = members?.trustOf(nextRoot.rootId) ?? 'reporting'
  if (trusting !== 'reporting') return trusting === 'all'
  return canCrossSign(state) || Math.abs(nowMs - nextRoot.stagedAtMs) >= UNREPORTED_GRACE_MS
}

function activate<S extends CACore>(state: S, signer: Signer, context: CAStepContext): Step<S> {
  const { rotation } = state.staging
  const { settings, shown } = state.configuration
  const options = { crossSigns: canCrossSign(state), leafTtlMs: settings.leafTtlMs }
  const isDone = rotation && isRotationRoot(state, signer.certPem)
  const staging = isDone ? { ...state.staging, rotation: { ...rotation, isDone: true } } : state.staging
  // The configuration must not show a root that the operator supplied earlier as if it were still the active one.
  const { RootCert, ...others } = shown.Config ?? {}
  const isStale = typeof RootCert === 'string' && keyHashOf(RootCert) !== keyHashOf(signer.certPem)
  const configuration = { settings, shown: isStale ? CAConfiguration.of({ ...shown, Config: others }) : shown }
  return installRoot({ ...state, staging, configuration }, signer, options, context)
}

/** Stages the root in the operator's files, or activates the staged root, if either is due. */
export function reconcileNextRoot<S extends Primary>(state: S, context: CAStepContext): Step<S> | undefined {
  const supplied = context.files?.signer
  if (supplied && !isInUse(state, supplied) && state.clusterId !== '' && !rootFilesProblem(state, supplied, context)) {
    return state.authority ? stageRoot(state, supplied, context) : activate(state, supplied, context)
  }
  const { nextRoot } = state.staging
  if (!nextRoot) return undefined
  // A leader of an earlier release prunes a staged root, because it takes every inactive root for a retired one.
  if (!state.roots.some(({ ID }) => ID === nextRoot.rootId)) return stageRoot(state, nextRoot.signer, context)
  return maySign(state, context) ? activate(state, nextRoot.signer, context) : undefined
}

/** Returns the wall-clock times at which the staged root may become active without another report. */
export function nextRootWakeAtMs({ authority, staging: { nextRoot }, configuration }: CACore): readonly number[] {
  if (!authority || !nextRoot) return []
  return [nextRoot.stagedAtMs + UNREPORTED_GRACE_MS, lastResortAtMs(authority, configuration.settings.leafTtlMs)]
}

/** Records how far a rotation may go. Ticks then generate, publish and activate its root. */
export function advanceRotation<S extends CACore>(state: S, request: RotationRequest, context: CAStepContext): Step<S> {
  const { step, id, compromised } = request
  const known = state.staging.rotation
  if (!state.authority) return { state, effects: [] }
  if (known?.id === id && !isRotating(state)) {
    // The rotation's own root may have been rotated out too by now, and is still in use.
    const old = retiredRoots(state).filter(({ RootCert }) => known.oldKeys.includes(keyHashOf(RootCert)))
    const dropped = step === 'retire' && compromised ? old : []
    if (dropped.length === 0) return { state, effects: [] }
    const next = withoutRoots(state, dropped, context.nowMs)
    return { state: next, effects: [storeEffect(next), ...dropEffects(state, dropped, context)] }
  }
  // Only the operator can replace a root that comes from files, and only a stolen key is a reason to wait for that.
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

/** How far a rotation has come: its root is `staged` or `active`, or something else has to happen first. */
export type RotationProgress =
  | { readonly kind: 'staged' | 'active'; readonly rootId: string }
  | { readonly kind: 'starting' | 'needs files' | 'needs room' }

/** Returns how far the rotation with this ID has come. */
export function rotationProgress(state: CACore, id: string, context: CAStepContext): RotationProgress {
  const { authority, staging } = state
  const { nextRoot } = staging
  if (!authority || staging.rotation?.id !== id) return { kind: 'starting' }
  if (!isRotating(state)) return { kind: 'active', rootId: authority.rootId }
  if (nextRoot && isRotationRoot(state, nextRoot.signer.certPem)) return { kind: 'staged', rootId: nextRoot.rootId }
  if (!hasRoomForRoot(state, context)) return { kind: 'needs room' }
  return { kind: context.files ? 'needs files' : 'starting' }
}
