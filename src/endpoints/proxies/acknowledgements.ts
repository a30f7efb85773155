/**
 * Hanse.ProxyAcknowledgements: whether the proxies of a datacenter have acknowledged a change.
 *
 * The first request makes the datacenter catch up with the primary, and returns an index that includes every write
 * before that request. The client repeats the request with that index until no affected proxy is pending. A
 * local change needs no catching up.
 */
import { foldCase, intentionPatternCovers, isWildcardName } from '#base'
import { AcknowledgementsReply, AcknowledgementsRequest } from '#codec'
import type { ReadTx } from '#state'
import { canReadInstance } from '../acl-filters.ts'
import { isDefaultIntentionAllow } from '../acl-settings.ts'
import { logicalServiceName } from '../catalog/service-topology.ts'
import { readEgressMode } from '../config/egress-mode.ts'
import { endpointError } from '../errors.ts'
import { type CallContext, defineCallOperation } from '../operation.ts'
import type { AclPermissions } from '../permissions.ts'
import { isOtherDatacenter } from '../routing.ts'
import { affectedBy, deniedDestinationBy, servesNameOf } from './affected-proxies.ts'
import { type EnforcementGap, findEnforcementGaps } from './enforcement-gaps.ts'
import { findHidingEntries } from './hiding-entries.ts'
import { findOpenCalls, namesakesOf, type OpenCall, requestedBlock } from './open-calls.ts'
import { oncePerProcess, type RegisteredProxyState, resolveProxyStates, toProxyStatus } from './proxy-states.ts'
import { surveyDatacenter } from './survey.ts'

const MAX_LISTED = 100
const MAX_CALLERS = 100
const MAX_OPEN_CALLS = 20
const MAX_SIMILAR_NAMES = 5

/** The reply counts proxies that the token may not read, or it would confirm a change that they lack. */
function authorize({ Name }: AcknowledgementsRequest, permissions: AclPermissions): void {
  const { allows } = permissions
  if (allows.meshRead() || allows.serviceReadAll()) return
  if (Name === '') permissions.need(false, 'mesh:read')
  else
    permissions.need(
      allows.intentionRead(Name) || (!isWildcardName(Name) && allows.serviceRead(Name)),
      'service:read',
      Name,
    )
}

/** A member datacenter passes the reply on to its client, whose token it has checked only for `Name`. */
function mayList(node: string, name: string, { Name }: AcknowledgementsRequest, permissions: AclPermissions): boolean {
  const isChecked = permissions.member === undefined || Name === '' || intentionPatternCovers(Name, name)
  return isChecked && canReadInstance(permissions, node, name)
}

function describeGaps(
  gaps: readonly EnforcementGap[],
  args: AcknowledgementsRequest,
  permissions: AclPermissions,
): readonly string[] {
  const listed = gaps.filter(({ node, service }) => mayList(node, service, args, permissions)).slice(0, MAX_LISTED)
  const others = gaps.length - listed.length
  return [
    ...listed.map(({ text }) => text),
    ...(others > 0
      ? [`Instances that the change does not reach, not listed here or hidden from this token: ${others}`]
      : []),
  ]
}

function describeOpenCalls(context: CallContext, tx: ReadTx, args: AcknowledgementsRequest): readonly string[] {
  const { member, allows } = context.permissions
  const all = findOpenCalls(tx, args, isDefaultIntentionAllow(context.acl))
  const mayList = ({ service }: OpenCall) =>
    member === undefined ? allows.intentionRead(service) : foldCase(service) === foldCase(args.Name)
  const listed = all.filter(mayList).slice(0, MAX_OPEN_CALLS)
  const others = all.length - listed.length
  return [
    ...listed.map(({ text }) => text),
    ...(others > 0 ? [`Further calls that may pass, not listed here or hidden from this token: ${others}`] : []),
  ]
}

function similarNames(
  tx: ReadTx,
  { Name }: AcknowledgementsRequest,
  { member, allows }: AclPermissions,
): readonly string[] {
  if (member !== undefined) return []
  return namesakesOf(tx, Name)
    .filter((each) => allows.serviceRead(each))
    .slice(0, MAX_SIMILAR_NAMES)
}

/** Replication may have skipped a new block, or another command may have lifted it. */
const lacksBlock = ({ state }: CallContext, args: AcknowledgementsRequest): boolean =>
  args.IsBlock && !!args.Denied?.length && !state.read((tx) => tx.intentionBlocks.get(requestedBlock(args))).value

/** A proxy that has not started gets the change with its first configuration. A stopping one may be a gap. */
const isRunning = ({ server, phase }: RegisteredProxyState) =>
  server !== undefined || (phase !== 'starting' && phase !== 'stopping')

export const proxyAcknowledgements = defineCallOperation({
  name: 'Hanse.ProxyAcknowledgements',
  args: AcknowledgementsRequest,
  reply: AcknowledgementsReply,
  scope: 'datacenter',
  authorize,
  needsTokenAtOrigin: true,
  async run(context, args) {
    // The reply tells which calls intentions allow. Another datacenter's server sends no token for a client with a local one.
    if (!isOtherDatacenter(context.callerDatacenter, context.datacenter)) context.permissions.needMoreThanCatalog()
    if ([args.Callers, args.Sources, args.Denied].some((each) => (each?.length ?? 0) > MAX_CALLERS))
      throw endpointError('INVALID_REQUEST', { text: `A request may name at most ${MAX_CALLERS} callers` })
    const { ports, state, permissions, clock, datacenter: Datacenter } = context
    const Datacenters = ports.expectedDatacenters?.() ?? [Datacenter]
    const obstacle = args.Index > 0 ? undefined : await catchUp(context, args)
    if (obstacle || lacksBlock(context, args))
      return AcknowledgementsReply.of({
        Datacenter,
        Datacenters,
        Obstacles: [obstacle ?? 'it does not have the block'],
      })
    const Index = args.Index || Math.max(1, state.index)
    const found = await surveyDatacenter(ports, { Index, Keys: null })
    const { affected, serving, gaps, HiddenBy, OpenCalls, MayKeepDirectConnections, SimilarNames } = state.read(
      (tx) => {
        const states = resolveProxyStates(tx, found, ports.proxies, clock.wallMs()).filter(affectedBy(tx, args))
        const all = oncePerProcess(states)
        const servesName = servesNameOf(tx, args)
        const serving = oncePerProcess(states.filter((proxy) => isRunning(proxy) && servesName(proxy.service))).length
        const isDeniedDestination = deniedDestinationBy(tx, args)
        return {
          affected: all.filter(isRunning),
          serving,
          gaps: findEnforcementGaps(tx, found, args, all),
          OpenCalls: describeOpenCalls(context, tx, args),
          MayKeepDirectConnections: states.some(
            ({ service }) => isDeniedDestination(service) && readEgressMode(tx, service) !== 'enforce',
          ),
          HiddenBy:
            args.IsLocal || args.IsBlock
              ? []
              : findHidingEntries(tx, args, permissions, isDefaultIntentionAllow(context.acl)),
          SimilarNames: serving === 0 ? similarNames(tx, args, permissions) : [],
        }
      },
    ).value
    const pending = affected.filter((proxy) => proxy.state !== 'current')
    const holdsRoutes = args.Kind !== 'service-intentions' && found.surveys.some(({ survey }) => survey.HoldsRoutes)
    return AcknowledgementsReply.of({
      Datacenter,
      Datacenters,
      Index,
      Acknowledged: affected.length - pending.length,
      Pending: pending.length,
      Proxies: pending
        .filter(({ node, service }) => mayList(node.Node, logicalServiceName(service), args, permissions))
        .slice(0, MAX_LISTED)
        .map(toProxyStatus),
      Gaps: describeGaps(gaps, args, permissions),
      HiddenBy,
      OpenCalls,
      MayKeepDirectConnections,
      ChecksCalls: true,
      NotServing: affected.length - serving,
      SimilarNames,
      Obstacles: [
        ...(state.index < Index ? ['the responding server has not applied the change'] : []),
        ...(holdsRoutes ? ["a route waits until another datacenter's mesh gateways know its new subset"] : []),
      ],
    })
  },
})

/** Makes this server apply all config entries and blocks that the primary has now. @returns why that failed, if it did */
async function catchUp(
  { ports, state, datacenter, primaryDatacenter }: CallContext,
  { Kind, Name, IsLocal }: AcknowledgementsRequest,
): Promise<string | undefined> {
  if (datacenter !== primaryDatacenter && !IsLocal) {
    const skipped = await ports.replicateConfigEntries?.()
    if (!skipped) return `it cannot replicate config entries from "${primaryDatacenter}"`
    // The list may end with a count of further entries, and an entry that cannot be decoded may have no name.
    const isOther = (line: string) => /^"[^"]/.test(line) && !foldCase(line).includes(foldCase(Name))
    if (skipped.some((line) => Kind === '' || !isOther(line)))
      return 'it cannot store a config entry of the primary: see its `hanse federation status`'
  }
  await state.consistent()
  return undefined
}
