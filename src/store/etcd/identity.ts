/**
 * Records which datacenter owns an etcd prefix. The first server writes the ID key, and all others verify it.
 *
 * A prefix that has keys but no ID key, or that belongs to another datacenter, is never modified.
 */
import { storeError } from '../errors.ts'
import { STORE_VERSION } from '../version.ts'
import type { EtcdClient } from './client.ts'
import type { GenerationRef, Keyspace } from './keyspace.ts'
import { rangeRpc, txnRpc } from './methods.ts'
import {
  decodeOperationReply,
  etcdPutOp,
  etcdReadOp,
  expectRevision,
  keyValueFromTxnReply,
  prefixRangeRequest,
  rangeRequest,
} from './operations.ts'

/** Timeout for the first request to etcd. It is long because etcd may be starting too. */
const CLAIM_TIMEOUT_MS = 30_000
/** Timeout for verifying that etcd still holds the same store. */
const VERIFY_TIMEOUT_MS = 2_000

/**
 * Claims the prefix for the datacenter, unless the prefix is already claimed.
 *
 * @param name - a unique name for the store, used if the store is created now
 * @returns the name of the existing or new store
 * @throws STORE_FOREIGN, STORE_VERSION, STORE_UNREACHABLE, STORE_REFUSED
 */
export async function claimEtcdPrefix(
  client: EtcdClient,
  keyspace: Keyspace,
  datacenter: string,
  name: string,
): Promise<string> {
  const limits = { timeoutMs: CLAIM_TIMEOUT_MS }
  const found = await client.call(
    txnRpc,
    {
      compare: [],
      success: [
        etcdReadOp(keyspace.id),
        { range: prefixRangeRequest(keyspace.prefix, { countOnly: true }), put: null, delete: null, group: null },
      ],
      failure: [],
    },
    limits,
  )
  const stored = keyValueFromTxnReply(found, 0)?.value?.toString()
  if (stored !== undefined) return check(stored, client.endpointList, datacenter)
  if ((decodeOperationReply(found, 1)?.range?.count ?? 0) > 0) {
    throw foreign(client.endpointList, `the keys under "${keyspace.prefix}" were not written by Hanse`)
  }
  const own = Buffer.from(JSON.stringify({ layout: STORE_VERSION, datacenter, name }))
  const made = await client.call(
    txnRpc,
    {
      compare: [expectRevision(keyspace.id, 0)],
      success: [etcdPutOp(keyspace.id, own), etcdPutOp(keyspace.generation, Buffer.from('1'))],
      failure: [etcdReadOp(keyspace.id)],
    },
    limits,
  )
  // Another server of this datacenter may have claimed the prefix first.
  return made.succeeded
    ? name
    : check(keyValueFromTxnReply(made, 0)?.value?.toString() ?? '', client.endpointList, datacenter)
}

/**
 * Verifies that etcd still holds the store with this name.
 *
 * @returns the etcd member that responded
 * @throws STORE_OTHER_ETCD, STORE_FOREIGN, STORE_VERSION, STORE_UNREACHABLE
 */
export async function verifyStoreIdentity(client: EtcdClient, keyspace: Keyspace, datacenter: string, name: string) {
  const { kvs, header } = await client.call(rangeRpc, rangeRequest(keyspace.id), { timeoutMs: VERIFY_TIMEOUT_MS })
  const stored = kvs?.[0]?.value?.toString()
  if (stored === undefined || check(stored, client.endpointList, datacenter) !== name) {
    const reason = stored === undefined ? 'it is empty' : 'its data was recreated'
    throw storeError('STORE_OTHER_ETCD', { path: client.endpointList, reason })
  }
  return { member: header?.member }
}

/**
 * Raises the store's format version so that earlier Hanse releases refuse to open the store. Safe to run concurrently
 * on several servers.
 * @throws STORE_UNREACHABLE
 */
export async function raiseStoreFormatVersion(client: EtcdClient, keyspace: Keyspace): Promise<void> {
  const limits = { timeoutMs: CLAIM_TIMEOUT_MS }
  const { kvs } = await client.call(rangeRpc, rangeRequest(keyspace.id), limits)
  const [found] = kvs ?? []
  const id = JSON.parse(found?.value?.toString() ?? '{}')
  if (found === undefined || id.layout >= STORE_VERSION) return
  const raised = Buffer.from(JSON.stringify({ ...id, layout: STORE_VERSION }))
  const compare = [expectRevision(keyspace.id, found.modRevision)]
  await client.call(txnRpc, { compare, success: [etcdPutOp(keyspace.id, raised)], failure: [] }, limits)
}

/** Reads which generation (complete set of records; see keyspace.ts) is current. @throws STORE_FOREIGN */
export async function readCurrentGeneration(client: EtcdClient, keyspace: Keyspace): Promise<GenerationRef> {
  const { kvs } = await client.call(rangeRpc, rangeRequest(keyspace.generation), { timeoutMs: CLAIM_TIMEOUT_MS })
  const number = Number(kvs?.[0]?.value?.toString())
  if (!Number.isSafeInteger(number)) {
    throw foreign(client.endpointList, `"${keyspace.generation}" does not hold a valid generation number`)
  }
  return { number, floor: kvs?.[0]?.modRevision ?? 0 }
}

/** Validates the value of the store's ID key. @returns the store's name */
function check(stored: string, place: string, datacenter: string): string {
  let id: unknown
  try {
    id = JSON.parse(stored)
  } catch {
    throw foreign(place, 'its ID key is not valid JSON')
  }
  const { layout, datacenter: owner, name } = Object(id)
  if (typeof layout !== 'number' || typeof owner !== 'string') {
    throw foreign(place, 'its ID key has no layout or datacenter')
  }
  if (layout > STORE_VERSION) {
    throw storeError('STORE_VERSION', {
      path: place,
      reason: `its layout version is ${layout}, but this release supports up to ${STORE_VERSION}`,
    })
  }
  if (owner !== datacenter) throw foreign(place, `its keys belong to datacenter "${owner}", not "${datacenter}"`)
  if (typeof name !== 'string') throw foreign(place, 'its ID key has no name')
  return name
}

function foreign(path: string, reason: string): Error {
  return storeError('STORE_FOREIGN', { path, reason })
}
