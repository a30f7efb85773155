/**
 * Blocks: denies that outrank every intention. Proxies get them as ordinary deny rules, so RBAC filters, SAN matchers and
 * revocation need no special case.
 *
 * Reasons: docs/decisions/0049-blocks.md.
 */
import { intentionPatternCovers, isWildcardName, joinPeerSource, splitPeerSource } from '#base'
import { Intention, IntentionBlock, type NodeService } from '#codec'
import { DATACENTER_NAME } from '../entries/intentions.ts'
import { isPeerName } from '../peering.ts'
import { podFactsOf } from '../pod-facts.ts'
import { compareIntentionPrecedence, type IntentionMatch } from './view.ts'

/** Intentions have at most 9. */
const BLOCK_PRECEDENCE = 100
const SCOPE_META_KEY = 'hanse/block'
const PEER_META_KEY = 'hanse/block-peer'

/** `blocks` applies to the federation's, and to each datacenter's own. Every proxy may get a rule for each. */
export const BLOCK_LIMITS = { blocks: 256, nameLength: 256, descriptionLength: 512 } as const

/** Describes why a block cannot be stored, if it cannot. */
export function findBlockProblem(block: IntentionBlock): string | undefined {
  const { SourceName, SourceDatacenter, DestinationName, Description } = block
  const { nameLength, descriptionLength } = BLOCK_LIMITS
  const { peer, name: source } = splitPeerSource(SourceName)
  if (peer !== '' && !isPeerName(peer))
    return 'the name of a peer has at most 63 lower-case letters, digits and hyphens'
  if (peer !== '' && SourceDatacenter !== '') return "a peer's service has no source datacenter"
  for (const [field, name] of Object.entries({ source, destination: DestinationName })) {
    if (name === '' || name.length > nameLength || !name.isWellFormed() || /\p{Cc}/u.test(name))
      return `the ${field} must have 1 to ${nameLength} printable characters`
    if (name.includes('*') && !isWildcardName(name)) return `the ${field} must be a service, "NAMESPACE_*" or "*"`
  }
  if (SourceDatacenter !== '' && !DATACENTER_NAME.test(SourceDatacenter))
    return 'the source datacenter may only contain a-z, 0-9, - and _, and at most 64 characters'
  if (SourceName === '*' && SourceDatacenter === '' && DestinationName === '*')
    return 'it would stop every call in the mesh: name a source, its datacenter or a destination'
  if (Description.length > descriptionLength) return `the description has more than ${descriptionLength} characters`
  return undefined
}

/** Returns the deny that enforces a block. */
export const blockAsIntention = (block: IntentionBlock): Intention =>
  Intention.of({
    SourceNS: 'default',
    SourcePeer: splitPeerSource(block.SourceName).peer,
    SourceName: splitPeerSource(block.SourceName).name,
    SourceDatacenter: block.SourceDatacenter,
    SourceType: 'consul',
    DestinationNS: 'default',
    DestinationName: block.DestinationName,
    Action: 'deny',
    Meta: { [SCOPE_META_KEY]: block.Local ? 'local' : 'federation' },
    Precedence: BLOCK_PRECEDENCE,
  })

/** Returns the denies of the blocks that apply to a peer's callers, without their peer. A block of `*` covers all peers. */
export const blockDeniesOfPeer = (blocks: readonly IntentionBlock[], peer: string): readonly Intention[] =>
  blocks.flatMap((block) => {
    const deny = blockAsIntention(block)
    const applies = deny.SourcePeer === peer || (block.SourceName === '*' && block.SourceDatacenter === '')
    return applies ? { ...deny, SourcePeer: '', Meta: { ...deny.Meta, [PEER_META_KEY]: deny.SourcePeer } } : []
  })

/** Returns the block that an intention stands for, if it does. */
export function blockOfIntention(intention: Intention | undefined): IntentionBlock | undefined {
  if (intention?.Precedence !== BLOCK_PRECEDENCE) return undefined
  const { SourcePeer, SourceDatacenter, DestinationName, Meta } = intention
  const SourceName = joinPeerSource(Meta?.[PEER_META_KEY] ?? SourcePeer, intention.SourceName)
  return IntentionBlock.of({ SourceName, SourceDatacenter, DestinationName, Local: Meta?.[SCOPE_META_KEY] === 'local' })
}

/** Returns the blocks of the calls to a proxy that serves these names. One name is enough, because they may share a port. */
export const blocksOfDestinations = (blocks: readonly IntentionBlock[], names: readonly string[]) =>
  blocks.filter(({ DestinationName }) => names.some((name) => intentionPatternCovers(DestinationName, name)))

/** Returns the blocks of the calls to the sidecar that serves these registrations. */
export const blocksOfSidecar = (blocks: readonly IntentionBlock[], proxies: readonly NodeService[]) =>
  blocksOfDestinations(
    blocks,
    proxies.flatMap((each) => [each.Proxy.DestinationServiceName, ...podFactsOf(each).earlierDestinations]),
  )

function coversSource(block: IntentionBlock, source: string): boolean {
  const { peer, name } = splitPeerSource(source)
  if (peer === '') return intentionPatternCovers(block.SourceName, source)
  return blockDeniesOfPeer([block], peer).some(({ SourceName }) => intentionPatternCovers(SourceName, name))
}

/** Returns the blocks that apply to a service as the source or as the destination. */
export const matchBlocks = (blocks: readonly IntentionBlock[], { by, name }: IntentionMatch) =>
  blocks.filter((each) =>
    by === 'source' ? coversSource(each, name) : intentionPatternCovers(each.DestinationName, name),
  )

/** Puts the denies of some blocks before a list of intentions. */
export const withBlockDenies = <T extends Intention | null>(
  blocks: readonly IntentionBlock[],
  intentions: readonly T[],
): readonly (T | Intention)[] =>
  blocks.length === 0 ? intentions : [...blocks.map(blockAsIntention).sort(compareIntentionPrecedence), ...intentions]
