/**
 * Plans a requested rotation: its targets and steps, and the manual follow-up tasks for the operator. Pure.
 */
import { createHash } from 'node:crypto'
import { formatHostPort } from '#base'
import { activeFederationMembers } from '#ca'
import {
  type FederationState,
  type FederationTrust,
  RotationPlan,
  type RotationRecipient,
  type TrustRotation,
} from '#codec'
import { tunnelRoleOf } from '#mesh'
import { usableGatewayAddresses } from '../../gateways/gateway-locator.ts'
import type { RotationImpact } from '../staged-rotation.ts'
import { rotationError } from './errors.ts'
import {
  ROTATION_TARGETS,
  type RotationRequest,
  type RotationTarget,
  runningRotation,
  unfinishedRotationTargets,
  withRotationScheduled,
} from './rotation-record.ts'

export interface RotationPlanInputs {
  readonly trust: FederationTrust
  readonly states: readonly FederationState[]
  readonly acls: boolean
  /** Whether a rotation of the local CAs would replace at least one, and cut off nobody. */
  readonly canRotateLocalCa: boolean
  outlookOf(target: string, compromised: boolean): RotationImpact
}

export interface RotationOptions {
  readonly Target: string
  readonly Compromised: boolean
}

/**
 * Returns the targets that a request covers. With `-compromised`, this includes every secret that an attacker could
 * obtain with the compromised one.
 *
 * @throws ROTATION_TARGET_UNKNOWN
 */
export function expandRotationTargets(
  { Target, Compromised }: RotationOptions,
  { acls, canRotateLocalCa }: Pick<RotationPlanInputs, 'acls' | 'canRotateLocalCa'>,
): readonly RotationTarget[] {
  // A routine rotation omits the local CA, because the files for new servers then have to change. Backups have its key,
  // though. An obstacle to its rotation must not delay the response to a leak.
  const all = ROTATION_TARGETS.filter(
    (target) =>
      (target !== 'local-ca' || (Compromised && canRotateLocalCa)) && (target !== 'tokens' || (Compromised && acls)),
  )
  if (Target === 'all') return all
  const named = ROTATION_TARGETS.find((target) => target === Target && target !== 'tokens')
  if (named === undefined) throw rotationError('ROTATION_TARGET_UNKNOWN', { target: Target.slice(0, 64) })
  // A stolen replication token compromises every target: the attacker can create any token, and with it save a snapshot
  // and list the gossip keys. Without ACLs, a server certificate gives the same access.
  const opensAll = named === 'replication' || (named === 'server-ca' && !acls)
  return Compromised && opensAll ? all : [named]
}

/**
 * Returns the targets to start or queue for a request, or undefined if the rotation in progress already does what was
 * asked.
 *
 * @throws ROTATION_TARGET_UNKNOWN
 */
export function rotationToSchedule(
  choice: RotationOptions,
  inputs: Pick<RotationPlanInputs, 'trust' | 'acls' | 'canRotateLocalCa'>,
): Pick<RotationRequest, 'targets' | 'compromised'> | undefined {
  const { Compromised: compromised } = choice
  const { trust } = inputs
  // Until the server CA is first rotated, the local CA also secures the connections between datacenters.
  const isShared = !trust.ServerCAs?.length || trust.ServerCAs.some(({ Source }) => Source === 'tls')
  const first =
    choice.Target === 'local-ca' && isShared ? expandRotationTargets({ ...choice, Target: 'server-ca' }, inputs) : []
  const targets = [...new Set([...first, ...expandRotationTargets(choice, inputs)])]
  const running = runningRotation(trust)
  const unfinished = unfinishedRotationTargets(running)
  const isCovered =
    targets.every((target) => running?.Targets?.includes(target)) &&
    targets.some((target) => unfinished.includes(target))
  if (compromised) {
    // Always start over if tokens are included. An attacker may have started the running rotation, and would then have
    // its new management token.
    const isSame = isCovered && running?.Compromised === true && !targets.includes('tokens')
    return isSame ? undefined : { targets, compromised }
  }
  const missing = targets.filter((target) => !unfinished.includes(target))
  return isCovered || missing.length === 0 ? undefined : { targets: missing, compromised }
}

/** Returns a preview of the requested rotation, without changing anything. @throws ROTATION_TARGET_UNKNOWN */
export function planRotation(choice: RotationOptions, inputs: RotationPlanInputs): RotationPlan {
  const { trust, outlookOf } = inputs
  const change = rotationToSchedule(choice, inputs)
  const { Rotation: after } = change ? withRotationScheduled(trust, { ...change, id: '', wallMs: 0 }) : trust
  const outlooks = (change?.targets ?? []).map((Target) => ({
    Target,
    ...outlookOf(Target, after?.Compromised === true),
  }))
  const Recipients = recipientsOf(inputs)
  const duringAnother = choice.Compromised ? 'supersede' : 'queue'
  return RotationPlan.of({
    Action: change === undefined ? 'attach' : runningRotation(trust) ? duringAnother : 'start',
    Targets: unfinishedRotationTargets(after ?? undefined),
    Steps: (after?.Steps ?? []).slice(after?.Done),
    Recipients,
    RecipientsDigest: createHash('sha256').update(JSON.stringify(Recipients)).digest('hex'),
    PreventedBy: outlooks.flatMap(({ Target, preventedBy = [] }) => preventedBy.map((each) => ({ Target, ...each }))),
    Revokes: outlooks.flatMap(({ revokes = [] }) => revokes),
    ReplacesManagementToken: change?.targets.includes('tokens') === true,
  })
}

function recipientsOf({ trust, states }: RotationPlanInputs): readonly RotationRecipient[] {
  return activeFederationMembers(trust).map(({ Datacenter, JoinedBy }) => {
    // Unhealthy gateways are listed too, because they receive traffic as soon as they recover.
    const gateways = states
      .find((state) => state.Datacenter === Datacenter)
      ?.MeshGateways?.map((gateway) => ({ ...gateway, Checks: null }))
    const addresses = usableGatewayAddresses(gateways, 'wan', 'federation-state')
    const Gateways = [...new Set(addresses.map(({ host, port }) => formatHostPort(host, port)))].sort()
    const OutboundOnly = gateways?.some(({ Service }) => tunnelRoleOf(Service) === 'outbound') ?? false
    return { Datacenter, JoinedBy, Gateways, OutboundOnly }
  })
}

/** Returns what the operator has to do after a rotation. */
export function manualStepsAfterRotation(
  rotation: TrustRotation,
  { trust, outlookOf }: RotationPlanInputs,
): readonly string[] {
  const targets = rotation.Targets ?? []
  const members = activeFederationMembers(trust)
  const remaining = targets.flatMap((target) => outlookOf(target, rotation.Compromised).remaining ?? [])
  const sharing = members.filter(({ HeldSecret, JoinedBy }) => HeldSecret || JoinedBy === 'founder')
  if (targets.includes('server-ca') && !targets.includes('local-ca') && sharing.length > 0) {
    remaining.push(
      `The CA in the tls settings of ${namesOf(sharing)} was not replaced. That CA is no longer trusted for cross-datacenter connections, but it still protects HTTPS, gRPC and RPC inside each listed datacenter. If its key was in a federation secret${rotation.Compromised ? ', the attacker has the key, so' : ' that you want to retire,'} replace that CA with \`hanse federation rotate local-ca\`.`,
    )
  }
  if (rotation.Compromised && targets.includes('replication') && !targets.includes('local-ca')) {
    remaining.push(
      'The local CAs could not be rotated, and backups and snapshots can have their keys. To see why, or to try again, run: hanse federation rotate local-ca -compromised',
    )
  }
  const absent = members.filter(({ Absent }) => Absent)
  if (absent.length > 0) {
    remaining.push(
      `All servers of ${namesOf(absent)} have left the WAN pool, so the rotation did not wait for them. Evict each of these datacenters. To bring one back later, invite it again.`,
    )
  }
  return [...new Set(remaining)]
}

const namesOf = (members: readonly { readonly Datacenter: string }[]) =>
  members.map(({ Datacenter }) => Datacenter).join(', ')
