/**
 * FederationState.*: the mesh gateways of each datacenter. These operations write states only in the primary. Every
 * secondary replicates them, so reads work while the primary is unreachable.
 *
 * Source: docs/protocol/federation.md §5.
 */
import { findActiveFederationMember, isFormerFederationMember } from '#ca'
import {
  bool,
  DatacenterIndexedCheckServiceNodes,
  DCSpecificRequest,
  type FederationState,
  FederationStateListRequest,
  FederationStateQuery,
  type FederationStateReporter,
  FederationStateRequest,
  FederationStateResponse,
  type FederationTrust,
  IndexedFederationStates,
  ZERO_TIME,
} from '#codec'
import type { ReadTx, WriteTx } from '#state'
import { canReadCheckServiceNode } from '../acl-filters.ts'
import { deleteFederationStateRetainingExports, exportAgeConfirmation } from '../catalog/service-imports.ts'
import { endpointError } from '../errors.ts'
import { ANY_DATACENTER, defineReadOperation, defineWriteOperation, type ReadContext } from '../operation.ts'
import { type AclPermissions, filterVisibleItems } from '../permissions.ts'
import { hashSumOfRecords, readFederationChanges, writeServiceRecords } from './federated-services.ts'

/**
 * Writes or deletes one datacenter's federation state in the primary, or changes its service records.
 * @returns false if the state refers to service records that the primary does not have
 */
export const apply = defineWriteOperation({
  name: 'FederationState.Apply',
  args: FederationStateRequest,
  reply: bool,
  scope: 'primary',
  // A datacenter may write only its own state.
  callers: ({ State }) => State?.Datacenter || ANY_DATACENTER,
  authorize: (_, permissions) => permissions.need(permissions.allows.operatorWrite(), 'operator:write'),
  async run(context, { Op, State, Services, ServicesDigest }) {
    if (State === null || State.Datacenter === '') throw invalid('Must provide a federation state with a datacenter')
    if (Op === 'delete') {
      await context.state.write((tx) => deleteFederationStateRetainingExports(tx, State.Datacenter))
      return true
    }
    if (Op !== 'upsert' && Op !== 'services') throw invalid(`Invalid federation state operation "${Op}"`)
    // Require a plain lower-case name. The caller check also accepts "*" and upper-case spellings, but a state stored
    // under such a name would not be removed when the datacenter is evicted.
    if (!/^[a-z0-9_-]+$/.test(State.Datacenter)) throw invalid('The federation state has an invalid datacenter name')
    const alive = context.router.aliveServers(State.Datacenter)
    const UpdatedAt = State.UpdatedAt === ZERO_TIME ? new Date(context.clock.wallMs()).toISOString() : State.UpdatedAt
    const { value: isStored } = await context.state.write((tx) => {
      requireCurrentPublisher(tx, State, alive)
      const state = { ...State, UpdatedAt, Pushes: 0 }
      if (Op === 'upsert') return putPublishedState(tx, state, ServicesDigest, context.clock.wallMs())
      if (Services) writeServiceRecords(tx, State.Datacenter, Services, context)
      return true
    })
    return isStored
  },
})

/**
 * Rejects a state whose datacenter has left, or has the name of another one.
 * @param alive - the IDs of the live servers that have the state's datacenter name
 */
export function requireCurrentPublisher(tx: ReadTx, state: FederationState, alive: readonly string[]): void {
  rejectDepartedDatacenter(tx.federationTrust(), state.Datacenter, alive)
  rejectDuplicateDatacenter(tx.federationStates.get(state.Datacenter)?.Servers ?? [], state, alive)
}

/** Stores a state that its datacenter has sent. @returns false if it refers to service records that are missing */
export function putPublishedState(tx: WriteTx, state: FederationState, digest: number, wallMs: number): boolean {
  const { Datacenter, HasServiceRecords } = state
  // Readers switch to the records with this write, and would take a missing one for a deleted service.
  const isSwitch = HasServiceRecords && !tx.federationStates.get(Datacenter)?.HasServiceRecords
  if (isSwitch && hashSumOfRecords(tx.federatedServices.publishedBy(Datacenter)) !== digest) return false
  const ServiceExports = state.ServiceExports?.map(exportAgeConfirmation(tx, Datacenter, wallMs)) ?? null
  tx.putFederationState({ ...state, ServiceExports, PrimaryModifyIndex: 0, ReplicatedIndex: 0 })
  return true
}

/**
 * Rejects the federation state of a datacenter that has left. Its servers keep running for a few seconds while they
 * leave, and would otherwise republish the state that was just deleted.
 */
function rejectDepartedDatacenter(trust: FederationTrust | undefined, name: string, alive: readonly string[]): void {
  const refused = (reason: string) => invalid(`Cannot write the federation state of "${name}": ${reason}`)
  if (isFormerFederationMember(trust, name)) throw refused('it is no longer a member of the federation')
  if (findActiveFederationMember(trust, name)?.Absent && alive.length === 0)
    throw refused('its servers have left the WAN pool')
}

/**
 * Rejects a federation state from a datacenter whose name is already used by another datacenter, because the write
 * would overwrite the other datacenter's mesh gateways. The datacenter that had the name first keeps the name as long
 * as one of its servers is alive.
 *
 * @throws DATACENTER_NAME_TAKEN, naming the servers of both datacenters
 */
function rejectDuplicateDatacenter(
  holders: readonly FederationStateReporter[],
  { Datacenter, Servers }: FederationState,
  alive: readonly string[],
): void {
  const claimants = Servers ?? []
  const known = new Set(holders.map(({ ID }) => ID))
  if (claimants.some(({ ID }) => known.has(ID))) return
  const living = holders.filter(({ ID }) => alive.includes(ID))
  if (living.length === 0) return
  const names = (servers: readonly FederationStateReporter[]) =>
    servers.map(({ Name, Address }) => `"${Name}" at ${Address}`).join(', ') || 'unidentified servers'
  const facts = { datacenter: Datacenter, holder: names(living), refused: names(claimants) }
  throw endpointError('DATACENTER_NAME_TAKEN', facts)
}

function requireOperatorRead(permissions: AclPermissions): void {
  permissions.need(permissions.allows.operatorRead(), 'operator:read')
}

function invalid(text: string): Error {
  return endpointError('INVALID_REQUEST', { text })
}

/** Reads one datacenter's state. `Datacenter` selects the state, and `TargetDatacenter` routes the request. */
export const get = defineReadOperation({
  name: 'FederationState.Get',
  args: FederationStateQuery,
  reply: FederationStateResponse,
  scope: 'datacenter',
  route: {
    get: (args) => args.TargetDatacenter,
    with: (args, TargetDatacenter) => ({ ...args, TargetDatacenter }),
  },
  authorize: (_, permissions) => requireOperatorRead(permissions),
  query(tx, args, context) {
    const state = tx.federationStates.get(args.Datacenter)
    return FederationStateResponse.of({ State: state === undefined ? null : withPrimaryIndex(state, context) })
  },
})

/** Lists all states, or the changes since a cursor. Secondaries watch this query for replication. */
export const list = defineReadOperation({
  name: 'FederationState.List',
  args: FederationStateListRequest,
  reply: IndexedFederationStates,
  scope: 'datacenter',
  authorize: (_, permissions) => requireOperatorRead(permissions),
  query(tx, { Cursor }, context) {
    const { States, Changes } = Cursor
      ? readFederationChanges(tx, Cursor)
      : { States: tx.federationStates.all(), Changes: null }
    return IndexedFederationStates.of({ States: States.map((state) => withPrimaryIndex(state, context)), Changes })
  },
})

/** Lists the mesh gateways of every datacenter that has any. */
export const listMeshGateways = defineReadOperation({
  name: 'FederationState.ListMeshGateways',
  args: DCSpecificRequest,
  reply: DatacenterIndexedCheckServiceNodes,
  scope: 'datacenter',
  query(tx) {
    const having = tx.federationStates
      .all()
      .filter(({ MeshGateways }) => MeshGateways !== null && MeshGateways.length > 0)
    const DatacenterNodes = Object.fromEntries(having.map((state) => [state.Datacenter, state.MeshGateways]))
    return DatacenterIndexedCheckServiceNodes.of({ DatacenterNodes })
  },
  filter(reply, permissions) {
    let filtered = false
    const entries = Object.entries(reply.DatacenterNodes ?? {}).flatMap(([datacenter, gateways]) => {
      const seen = filterVisibleItems(gateways, (gateway) => canReadCheckServiceNode(permissions, gateway))
      filtered ||= seen.filtered
      return seen.items === null || seen.items.length === 0 ? [] : [[datacenter, seen.items] as const]
    })
    return { reply: { ...reply, DatacenterNodes: Object.fromEntries(entries) }, filtered }
  },
})

/**
 * Fills in `PrimaryModifyIndex` when a state is read. In the primary, the field equals the state's `ModifyIndex`, which
 * is unknown until the commit and so cannot be stored with the write.
 */
function withPrimaryIndex(state: FederationState, { datacenter, primaryDatacenter }: ReadContext): FederationState {
  const replicated = state.ReplicatedIndex || state.PrimaryModifyIndex
  const PrimaryModifyIndex = datacenter === primaryDatacenter ? state.ModifyIndex : replicated
  return { ...state, PrimaryModifyIndex, ReplicatedIndex: 0, Pushes: 0 }
}
