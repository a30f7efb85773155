/**
 * Chooses the address of a new virtual IP. Clients may have cached a released address, and would reach the wrong service
 * if it were reused. Allocation therefore moves through the whole range before it starts again, and then skips each /24
 * with a recent release. The position is stored, so that it survives restarts, leader changes and restores.
 */
import { HOUR_MS } from '#base'
import { ReservedVirtualIps, ServiceVirtualIp } from '#codec'
import { VIRTUAL_IPV6_RANGE } from '#mesh'
import type { ReadTx, WriteTx } from '#state'

const BASE = 0xf000_0000
const BLOCK_SIZE = 256
/** The /24s of 240.0.0.0/12. Only these have an IPv6 form, and are protected from other claims (mesh/virtual-ipv6.ts). */
export const VIRTUAL_IP_BLOCKS = 4_096
const POOL_SIZE = VIRTUAL_IP_BLOCKS * BLOCK_SIZE
/** The shortest time before a released address is allocated again. Many clients cache an address beyond its TTL. */
export const VIRTUAL_IP_REUSE_MS = 24 * HOUR_MS

const offsetOf = (address: string): number =>
  address.split('.').reduce((sum, byte) => sum * 256 + Number(byte), 0) - BASE
const blockOf = (offset: number): number => Math.floor(offset / BLOCK_SIZE)
const prefixOf = (block: number): string =>
  [24, 16, 8].map((shift) => ((BASE + block * BLOCK_SIZE) >>> shift) & 255).join('.')

/** Returns the pool's record. Earlier releases allocate without one, and leave gaps that may have been released just now. */
export function readVirtualIpPool(tx: ReadTx): ReservedVirtualIps {
  const highest = () => tx.virtualAddresses.all().reduce((most, { Address }) => Math.max(most, offsetOf(Address)), 0)
  return tx.reservedVirtualIps() ?? ReservedVirtualIps.of({ LastOffset: highest() })
}

/**
 * Returns the CIDRs that allocation has reached, and the next /24, which sidecars thus know before DNS gives it out. A
 * cluster may use the rest of the pool for its own addresses.
 */
export function readVirtualIpRanges(tx: ReadTx): readonly string[] {
  const { LastOffset, Released } = readVirtualIpPool(tx)
  const offsets = [LastOffset, ...tx.virtualAddresses.all().map(({ Address }) => offsetOf(Address))]
  const highest = [...offsets.map(blockOf), ...(Released ?? []).map(({ Block }) => Block)]
    .filter((block) => block < VIRTUAL_IP_BLOCKS)
    .reduce((most, block) => Math.max(most, block), 0)
  const end = Math.min(highest + 2, VIRTUAL_IP_BLOCKS)
  const ranges = []
  for (let block = 0; block < end;) {
    const bits = 31 - Math.clz32(end - block)
    ranges.push(`${prefixOf(block)}.0/${24 - bits}`)
    block += 2 ** bits
  }
  return [...ranges, VIRTUAL_IPV6_RANGE]
}

/** Yields the offsets that may be allocated, in order. */
function* freeOffsets(tx: ReadTx, { LastOffset, Released }: ReservedVirtualIps): Generator<number, undefined> {
  function* freeIn(block: number, from: number) {
    const used = new Set(tx.virtualAddresses.inBlock(prefixOf(block)).map(({ Address }) => offsetOf(Address)))
    for (let offset = from; offset < (block + 1) * BLOCK_SIZE; offset++) if (!used.has(offset)) yield offset
  }
  const current = blockOf(Math.min(LastOffset, POOL_SIZE - 1))
  yield* freeIn(current, LastOffset + 1)
  const recent = new Set(Released?.map(({ Block }) => Block))
  for (let step = 1; step < VIRTUAL_IP_BLOCKS; step++) {
    const block = (current + step) % VIRTUAL_IP_BLOCKS
    if (!recent.has(block)) yield* freeIn(block, Math.max(1, block * BLOCK_SIZE))
  }
  return undefined
}

/** Allocates a virtual IP for each name. @returns false if some got none, because no address is free */
export function allocateVirtualIps(tx: WriteTx, names: readonly string[]): boolean {
  if (names.length === 0) return true
  const pool = readVirtualIpPool(tx)
  const free = freeOffsets(tx, pool)
  const offsets = names.flatMap(() => free.next().value ?? [])
  for (const [index, offset] of offsets.entries()) {
    const Address = `${prefixOf(blockOf(offset))}.${offset % BLOCK_SIZE}`
    tx.putVirtualAddress(ServiceVirtualIp.of({ Service: names[index]!, Address }))
  }
  if (offsets.length > 0) tx.putReservedVirtualIps({ ...pool, LastOffset: offsets.at(-1)! })
  return offsets.length === names.length
}

/** Releases the virtual IPs of `names`, and forgets the releases that no cache can remember. */
export function releaseVirtualIps(tx: WriteTx, names: readonly string[], wallMs: number): void {
  const pool = readVirtualIpPool(tx)
  const recent = pool.Released?.filter(({ AtMs }) => wallMs < AtMs + VIRTUAL_IP_REUSE_MS) ?? []
  if (names.length === 0 && recent.length === (pool.Released?.length ?? 0)) return
  const released = new Map(recent.map((each) => [each.Block, each]))
  let { LastOffset } = pool
  for (const { Service, Address } of names.flatMap((name) => tx.virtualAddresses.get(name) ?? [])) {
    tx.deleteVirtualAddress(Service)
    const [offset, Block] = [offsetOf(Address), blockOf(offsetOf(Address))]
    if (offset < 0 || offset >= POOL_SIZE) continue
    released.set(Block, { Block, AtMs: Math.floor(wallMs) })
    // Allocation does not skip its current block.
    if (Block === blockOf(LastOffset)) LastOffset = Math.max(LastOffset, offset)
  }
  tx.putReservedVirtualIps({ ...pool, LastOffset, Released: released.size === 0 ? null : [...released.values()] })
}

/** Returns a pool whose next address is at least `count` further on. It stops at the end of a block, which may have releases. */
export function skipVirtualIps(pool: ReservedVirtualIps, count: number): ReservedVirtualIps {
  return { ...pool, LastOffset: (blockOf((pool.LastOffset + count) % POOL_SIZE) + 1) * BLOCK_SIZE - 1 }
}
