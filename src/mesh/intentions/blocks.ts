/**
 * Blocks: denies that outrank every intention. Proxies get them as ordinary deny rules, so RBAC filters, SAN matchers and
 * revocation need no special case.
 *
 * Reasons: docs/decisions/0049-blocks.md.
 */
import { intentionPatternCovers, isWildcardName } from '#base'
import { Intention, IntentionBlock, type NodeService } from '#codec'
import { DATACENTER_NAME } from '../entries/intentions.ts'
import { podFactsOf } from '../pod-facts.ts'
import { compareIntentionPrecedence, type IntentionMatch } from './view.ts'

/** Intentions have at most 9. */
const BLOCK_PRECEDENCE = 100
const SCOPE_META_KEY = 'hanse/block'

/** `blocks` applies to the federation's, and to each datacenter's own. Every proxy may get a rule for each. */
export const BLOCK_LIMITS = { blocks: 256, nameLength: 256, descriptionLength: 512 } as const

/** Describes why a block cannot be stored, if it cannot. */
export function findBlockProblem(block: IntentionBlock): string | undefined {
  const { SourceName, SourceDatacenter, DestinationName, Description } = block
  const { nameLength, descriptionLength } = BLOCK_LIMITS
  for (const [field, name] of Object.entries({ source: SourceName, destination: DestinationName })) {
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
    SourceName: block.SourceName,
    SourceDatacenter: block.SourceDatacenter,
    SourceType: 'consul',
    DestinationNS: 'default',
    DestinationName: block.DestinationName,
    Action: 'deny',
    Meta: { [SCOPE_META_KEY]: block.Local ? 'local' : 'federation' },
    Precedence: BLOCK_PRECEDENCE,
  })

/** Returns the block that an intention stands for, if it does. */
export function blockOfIntention(intention: Intention | undefined): IntentionBlock | undefined {
  if (intention?.Precedence !== BLOCK_PRECEDENCE) return undefined
  const { SourceName, SourceDatacenter, DestinationName, Meta } = intention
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

/** Returns the blocks that apply to a service as the source or as the destination. */
export const matchBlocks = (blocks: readonly IntentionBlock[], { by, name }: IntentionMatch) =>
  blocks.filter((each) => intentionPatternCovers(by === 'source' ? each.SourceName : each.DestinationName, name))

/** Puts the denies of some blocks before a list of intentions. */
export const withBlockDenies = <T extends Intention | null>(
  blocks: readonly IntentionBlock[],
  intentions: readonly T[],
): readonly (T | Intention)[] =>
  blocks.length === 0 ? intentions : [...blocks.map(blockAsIntention).sort(compareIntentionPrecedence), ...intentions]
