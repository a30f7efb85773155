/**
 * Decides when a disk or a store is full or nearly full. Pure.
 *
 * Messages give the threshold, not the current size, so that the log does not repeat them.
 */
import type { StatsFs } from 'node:fs'
import type { FederationProblem } from '#federation'
import type { StoreUsage } from '#store'
import type { StoreConfig } from '../config/runtime.ts'

const MIB = 1024 * 1024
/**
 * The free space below which a disk is reported: a fraction of a small disk, but a fixed amount of a large one, where a
 * tenth would last for years. etcd allocates its log in files of 64 MB.
 */
const DISK_LEVELS = [
  { Code: 'DISK_FULL', state: 'full', bytes: 64 * MIB, inodes: 10, fraction: 0.05 },
  { Code: 'DISK_LOW', state: 'nearly full', bytes: 1024 * MIB, inodes: 1_000, fraction: 0.1 },
]
const STORE_FILLING_FRACTION = 0.8
const DELETE_HINT = 'delete data that you do not need, such as large KV entries'

const formatSize = (bytes: number) => `${Math.ceil(bytes / MIB)} MiB`

/** Returns the problem of the file system that holds a server's directory, if it has one. */
export function findDiskProblem(
  nodeName: string,
  path: string,
  { bavail, blocks, bsize, ffree, files }: Pick<StatsFs, 'bavail' | 'blocks' | 'bsize' | 'ffree' | 'files'>,
  holdsEtcd = false,
): FederationProblem | undefined {
  for (const { Code, state, bytes, inodes, fraction } of DISK_LEVELS) {
    // A file system without a fixed size or number of inodes reports 0, which no count is below.
    const leastBytes = Math.min(bytes, blocks * bsize * fraction)
    const leastInodes = Math.ceil(Math.min(inodes, files * fraction))
    const lack = bavail * bsize < leastBytes ? formatSize(leastBytes) : ffree < leastInodes && `${leastInodes} inodes`
    if (!lack) continue
    return {
      Code,
      Server: nodeName,
      ...(holdsEtcd && { Reason: 'holds-etcd' }),
      Message: `Server "${nodeName}": the disk of "${path}" is ${state}, with less than ${lack} free${holdsEtcd ? '. It holds the data of etcd' : ''}`,
      Hint: 'enlarge the disk, or delete other files from it, such as old backups and audit logs. Writes fail while no space is left',
    }
  }
  return undefined
}

/** Returns the problem of a store that nears its size limit, or has reached it. */
export function findStoreSizeProblem(
  kind: StoreConfig['kind'],
  { usedBytes, limitBytes = Infinity, isFull }: StoreUsage,
): FederationProblem | undefined {
  if (!isFull && usedBytes < limitBytes * STORE_FILLING_FRACTION) return undefined
  const isEtcd = kind === 'named-etcd' || kind === 'own-etcd'
  const size = limitBytes === Infinity ? '' : ` of ${formatSize(limitBytes)}`
  const [store, limit] = isEtcd ? ['etcd', `quota${size}`] : ['The store', `limit${size}`]
  const Hint =
    kind === 'named-etcd'
      ? `compact and defragment etcd, raise its --quota-backend-bytes, or ${DELETE_HINT}${isFull ? '. Then run: etcdctl alarm disarm' : ''}`
      : DELETE_HINT
  return isFull
    ? {
        Code: 'STORE_FULL',
        Message: `${store} has reached its ${limit}, and rejects writes${isEtcd ? ' (alarm NOSPACE)' : ''}`,
        Hint,
      }
    : {
        Code: 'STORE_FILLING',
        Message: `${store} uses more than ${STORE_FILLING_FRACTION * 100} % of its ${limit}`,
        Hint,
      }
}
