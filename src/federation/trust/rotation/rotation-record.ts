/**
 * Reads and updates the `Rotation` in the trust record. Pure.
 *
 * A step is named `<target>:<stage>`. There is one rotation at a time: a request during a rotation either appends steps
 * to that rotation or supersedes it.
 */
import { type FederationTrust, TrustRotation, ZERO_TIME } from '#codec'

/**
 * The kinds of trust material, in the order of their rotation. Earlier kinds give access to later ones: a stolen token
 * can fetch a snapshot with the keys of both CAs, and a forged server certificate can join the WAN pool and receive its
 * key. "tokens" are the ACL tokens that a stolen replication token could read.
 */
export const ROTATION_TARGETS = ['tokens', 'replication', 'server-ca', 'mesh-root', 'gossip', 'local-ca'] as const
export type RotationTarget = (typeof ROTATION_TARGETS)[number]

const STAGES = ['distribute', 'activate', 'retire'] as const

export interface RotationRequest {
  /** The ID of the rotation, if the request starts one. */
  readonly id: string
  readonly targets: readonly RotationTarget[]
  readonly wallMs: number
  readonly compromised?: boolean
  /**
   * Whether to restart a running rotation with new keys and tokens, and add `targets` to it. Needed if the secrets that
   * the running rotation generated are stolen or lost. `compromised` implies this option.
   */
  readonly supersede?: boolean
  /**
   * Whether to move all `retire` steps to the end. Used after a promotion: `retire` waits for a lost primary, and would
   * otherwise block the remaining targets.
   */
  readonly retireLast?: boolean
}

/** The step that the primary has to run next. */
export interface PendingRotationStep {
  readonly name: string
  /** The step's target. Not typed as RotationTarget, because a newer release may have stored an unknown target. */
  readonly target: string
  /** Undefined if a later release has written a stage that this release does not know. */
  readonly stage: (typeof STAGES)[number] | undefined
  /**
   * Identifies the keys, tokens or CA generated for the target. If a rotation includes a target more than once, each
   * occurrence gets a new ID.
   */
  readonly materialId: string
}

/** Returns the rotation that is in progress, if any. */
export function runningRotation(trust: FederationTrust | undefined): TrustRotation | undefined {
  const rotation = trust?.Rotation ?? undefined
  return rotation?.FinishedAt === ZERO_TIME ? rotation : undefined
}

/** Returns the names of the steps that rotate these targets, in order. */
export function rotationSteps(targets: readonly string[]): readonly string[] {
  return inOrder(targets).flatMap((target) => STAGES.map((stage) => `${target}:${stage}`))
}

const inOrder = (targets: readonly string[]) => ROTATION_TARGETS.filter((target) => targets.includes(target))
const targetOf = (step: string) => step.split(':')[0] ?? ''

/** Returns the targets that have a step left. */
export function unfinishedRotationTargets(rotation: TrustRotation | undefined): readonly RotationTarget[] {
  return inOrder((rotation?.Steps ?? []).slice(rotation?.Done).map(targetOf))
}

/**
 * Starts a rotation, or queues the targets behind the rotation in progress. Either way, each target's new secrets are
 * generated after this change. So if the same transaction evicts a datacenter, that datacenter never receives them.
 */
export function withRotationScheduled(trust: FederationTrust, request: RotationRequest): FederationTrust {
  const { id, targets, wallMs, compromised = false, supersede = compromised } = request
  const running = runningRotation(trust)
  if (running !== undefined && !supersede) return { ...trust, Rotation: withQueuedTargets(running, targets) }
  const Targets = inOrder([...targets, ...unfinishedRotationTargets(running)])
  const steps = rotationSteps(Targets)
  const isLast = (step: string) => request.retireLast === true && step.endsWith(':retire')
  const rotation = TrustRotation.of({
    ID: id,
    Targets,
    Compromised: compromised || running?.Compromised === true,
    StartedAt: new Date(wallMs).toISOString(),
    Steps: [...steps.filter((step) => !isLast(step)), ...steps.filter(isLast)],
  })
  return { ...trust, Rotation: rotation }
}

function withQueuedTargets(rotation: TrustRotation, targets: readonly RotationTarget[]): TrustRotation {
  const steps = rotation.Steps ?? []
  // Skip a target only if it is already queued after the current step. The current step (index `Done`) may have
  // generated its keys before this request.
  const later = steps.slice(rotation.Done + 1)
  const added = targets.filter((target) => !later.includes(`${target}:${STAGES[0]}`))
  return {
    ...rotation,
    Targets: inOrder([...(rotation.Targets ?? []), ...added]),
    Steps: [...steps, ...rotationSteps(added)],
  }
}

/** Returns the first step that is not complete, or undefined if all are. */
export function nextRotationStep({ ID, Steps, Done }: TrustRotation): PendingRotationStep | undefined {
  const name = Steps?.[Done]
  if (name === undefined) return undefined
  const target = targetOf(name)
  const earlier = (Steps ?? []).slice(0, Done).filter((step) => step === name).length
  const stage = STAGES.find((each) => name === `${target}:${each}`)
  return { name, target, stage, materialId: earlier === 0 ? ID : `${ID}-${earlier + 1}` }
}

/** Marks the current step as complete. */
export function withRotationStepDone(rotation: TrustRotation, wallMs: number): TrustRotation {
  const Done = rotation.Done + 1
  const FinishedAt = Done < (rotation.Steps?.length ?? 0) ? ZERO_TIME : new Date(wallMs).toISOString()
  return { ...rotation, Done, FinishedAt, WaitingFor: null }
}
