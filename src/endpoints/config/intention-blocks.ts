/**
 * RPC operations for blocks (mesh/intentions/blocks.ts). The primary stores the federation's, and secondaries replicate
 * them. A local block needs no primary. No member credential may write one, so an invited datacenter blocks only locally.
 */
import { foldCase, isWildcardName, splitPeerSource } from '#base'
import {
  DCSpecificRequest,
  IndexedIntentionBlocks,
  IntentionBlock,
  IntentionBlockReply,
  IntentionBlockRequest,
} from '#codec'
import { BLOCK_LIMITS, findBlockProblem } from '#mesh'
import type { ReadTx } from '#state'
import { readServiceEverywhere } from '../catalog/remote-services.ts'
import { endpointError } from '../errors.ts'
import { type CallContext, defineReadOperation, defineWriteOperation } from '../operation.ts'
import { filterVisibleItems } from '../permissions.ts'
import { describeLacking } from './caller-datacenters.ts'

const invalid = (problem: string) => endpointError('BLOCK_INVALID', { problem })

/** Lists the blocks that this datacenter enforces. */
export const listBlocks = defineReadOperation({
  name: 'Hanse.IntentionBlockList',
  args: DCSpecificRequest,
  reply: IndexedIntentionBlocks,
  scope: 'datacenter',
  // A secondary without a replication token would take an empty list for the end of every block.
  authorize: (_, permissions) => permissions.needMoreThanCatalog(),
  query: (tx) => IndexedIntentionBlocks.of({ Blocks: tx.intentionBlocks.all() }),
  filter(reply, { allows }) {
    const { items, filtered } = filterVisibleItems(
      reply.Blocks,
      ({ SourceName, DestinationName }) => allows.intentionRead(DestinationName) || allows.intentionRead(SourceName),
    )
    return { reply: { ...reply, Blocks: items }, filtered }
  },
})

/** Whether a name is a wildcard, or some datacenter has a service or a running pod with it. */
export const isKnownCaller = (tx: ReadTx, name: string): boolean =>
  isWildcardName(name) ||
  tx.services.named(name).length + tx.services.connectFor(name).length + readServiceEverywhere(tx, name).length > 0

/** Names the servers of other datacenters that ignore the federation's blocks. */
function describeServersWithoutBlocks({ ports }: CallContext): readonly string[] {
  const servers = describeLacking({ unaware: ports.callerDatacenters?.([]).unaware ?? [], unheard: [] })
  return servers.length === 0 ? [] : [`These servers ignore blocks, and so do their proxies: ${servers.join(', ')}`]
}

function warningsOf(context: CallContext, tx: ReadTx, block: IntentionBlock): readonly string[] {
  const { SourceName, SourceDatacenter, Local } = block
  const datacenters = (context.ports.expectedDatacenters?.() ?? [context.datacenter]).map(foldCase)
  const { peer } = splitPeerSource(SourceName)
  const isUnknown = peer === '' && context.permissions.allows.serviceRead(SourceName) && !isKnownCaller(tx, SourceName)
  const lacksPeer = peer !== '' && context.permissions.allows.peeringRead() && !tx.peerings.get(peer)
  return [
    ...(lacksPeer ? [`Datacenter "${context.datacenter}" has no peer named "${peer}"`] : []),
    ...(isUnknown ? [`No datacenter is known to have a service named "${SourceName}"`] : []),
    ...(['', ...datacenters].includes(SourceDatacenter) ? [] : [`No datacenter is named "${SourceDatacenter}"`]),
    ...(Local ? [] : describeServersWithoutBlocks(context)),
  ]
}

/** Sets or lifts a block. In an emergency, a block that only some servers enforce is better than an error. */
export const applyBlock = defineWriteOperation({
  name: 'Hanse.IntentionBlockApply',
  args: IntentionBlockRequest,
  reply: IntentionBlockReply,
  scope: 'datacenter',
  inPrimary: ({ Block }) => !Block.Local,
  // The owner of one destination must not lift a block, or set one that it could not lift.
  authorize: (_, permissions) => permissions.need(permissions.allows.intentionWrite('*'), 'intention:write', '*'),
  async run(context, { Op, Block: given }) {
    if (Op !== 'block' && Op !== 'unblock') throw invalid(`the operation "${Op}" is unknown`)
    const { SourceName, DestinationName, Local, Description } = given
    const block = IntentionBlock.of({
      SourceName,
      SourceDatacenter: given.SourceDatacenter.toLowerCase(),
      DestinationName,
      Local,
      Description,
      CreatedAt: new Date(context.wallMs()).toISOString(),
    })
    const problem = findBlockProblem(block)
    if (problem !== undefined) throw invalid(problem)
    const { value: Changed } = await context.state.write((tx) => {
      if (Op === 'unblock') return tx.deleteIntentionBlock(block)
      if (tx.intentionBlocks.get(block)) return false
      if (tx.intentionBlocks.all().filter((each) => each.Local === Local).length < BLOCK_LIMITS.blocks)
        return tx.putIntentionBlock(block)
      context.metrics.count('hanse.catalog.limit_reached', 1, { limit: 'blocks' })
      throw invalid(`there are ${BLOCK_LIMITS.blocks} already. Lift some, or block a whole namespace`)
    })
    const Warnings = Op === 'block' ? context.state.read((tx) => warningsOf(context, tx, block)).value : []
    return IntentionBlockReply.of({ Changed, Warnings })
  },
})
