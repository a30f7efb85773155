/**
 * The RPC with which a secondary receives another secondary's own federation state and service records.
 *
 * Source: docs/protocol/federation.md §5.
 */
import { findActiveFederationMember } from '#ca'
import {
  FederatedService,
  type FederatedServiceKey,
  FederationChanges,
  type FederationState,
  PushStateRequest,
  PushStateResponse,
} from '#codec'
import {
  ANY_DATACENTER,
  type CallContext,
  type CallOperation,
  federationState,
  hashSumOfRecords,
  writeServiceRecords,
} from '#endpoints'
import type { ReadTx, WriteTx } from '#state'
import { federationError } from '../errors.ts'
import { haveSameContent } from '../gateways/federation-states.ts'
import { isPushed, type PushedStates } from './pushed-states.ts'

export const PUSH_STATE_METHOD = 'Federation.PushState'
/** The most records in a response. With the longest names, their keys take about 1 MiB. */
export const RECORDS_PER_PAGE = 2_048
/** A push that predates the stored state by more than this was not delayed: the sender's clock has gone back. */
const MAX_DELAY_MS = 30_000

const refused = (datacenter: string | undefined, reason: string) =>
  federationError('PUSH_REFUSED', { datacenter: datacenter ?? '', reason })

/** @param isCutOff - whether the primary's federation states fail to reach this datacenter */
export function createStatePushOperation(
  pushed: Pick<PushedStates, 'recordPush'>,
  isCutOff: () => boolean,
): CallOperation<PushStateRequest, PushStateResponse> {
  return {
    name: PUSH_STATE_METHOD,
    access: 'call',
    args: PushStateRequest,
    reply: PushStateResponse,
    scope: 'here',
    onLeader: true,
    callers: () => ANY_DATACENTER,
    publicReason: 'a member writes only its own state, and must not show its credential to another secondary',
    async run(context, request) {
      const { callerDatacenter: sender, datacenter, primaryDatacenter } = context
      const { State, After } = request
      if (sender === undefined || State?.Datacenter !== sender)
        throw refused(sender, 'a datacenter may push only the state that its server certificate names')
      if (sender === datacenter || sender === primaryDatacenter || datacenter === primaryDatacenter)
        throw refused(sender, 'only a secondary may push, and only to another secondary')
      const alive = context.router.aliveServers(sender)
      const { value: isNeeded } = await context.state.write((tx) => {
        if (findActiveFederationMember(tx.federationTrust(), sender) === undefined)
          throw refused(sender, 'it is not a member of the federation')
        federationState.requireCurrentPublisher(tx, State, alive)
        // A push outruns replication, and makes the receiver request more. A busy sender would then never stop.
        if (!request.IsCutOff && !isCutOff() && !isPushed(tx, tx.federationStates.get(sender))) return false
        storePush(tx, { ...State, HasServiceRecords: true }, request, context)
        return true
      })
      pushed.recordPush(sender, request)
      if (!isNeeded) return PushStateResponse.of({ IsDeclined: true })
      return context.state.read((tx) =>
        PushStateResponse.of({
          ServicesDigest: hashSumOfRecords(tx.federatedServices.publishedBy(sender)),
          Page: After && readPage(tx, { ...After, Datacenter: sender }),
        }),
      ).value
    },
  }
}

/** A push that changes nothing writes nothing, so a replica stays a replica until its datacenter changes. */
function storePush(
  tx: WriteTx,
  state: FederationState,
  { Services, ServicesDigest }: PushStateRequest,
  context: CallContext,
): void {
  const stored = tx.federationStates.get(state.Datacenter)
  if (stored && !Services && haveSameContent(stored, state)) return
  const delayMs = stored ? Date.parse(stored.UpdatedAt) - Date.parse(state.UpdatedAt) : 0
  if (delayMs > 0 && delayMs <= MAX_DELAY_MS) throw refused(state.Datacenter, 'a newer state has arrived')
  if (Services) writeServiceRecords(tx, state.Datacenter, Services, context)
  const Pushes = (stored?.Pushes ?? 0) + 1
  federationState.putPublishedState(tx, { ...state, Pushes }, ServicesDigest, context.clock.wallMs())
}

function readPage(tx: ReadTx, last: FederatedServiceKey): FederationChanges {
  const rest = tx.federatedServices.after(last)
  const Put = rest
    .slice(0, RECORDS_PER_PAGE)
    .map(({ Datacenter, Service, Shard, Hash }) => FederatedService.of({ Datacenter, Service, Shard, Hash }))
  return FederationChanges.of({ Services: { Put, Delete: null }, More: Put.length < rest.length })
}
