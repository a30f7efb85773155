/**
 * Manages etcd cluster membership through any member that responds.
 *
 * A new member joins as a learner, which does not count towards quorum, and is promoted once it has caught up. etcd
 * allows one learner at a time, and itself rejects a removal that would leave too few running members.
 */
import { errorMessageOf } from '#base'
import type { EtcdMember } from '#codec'
import { EtcdClient, type EtcdClientOptions } from './client.ts'
import {
  memberAddRpc,
  memberListRpc,
  memberPromoteRpc,
  memberRemoveRpc,
  memberUpdateRpc,
  statusRpc,
} from './methods.ts'

const CALL_TIMEOUT_MS = 10_000
/** Timeout for a member's status check. */
const STATUS_TIMEOUT_MS = 2_000

/** An entry of etcd's member list. */
export interface EtcdMemberInfo {
  /** The member ID in hexadecimal, as etcd's own tools print it. */
  readonly id: string
  /** Empty for a member that was added but has not started. */
  readonly name: string
  readonly peerUrl: string
  readonly clientUrl: string
  readonly learner: boolean
}

/** Call options. `timeoutMs` covers all attempts. */
export interface MembershipCallOptions {
  readonly signal?: AbortSignal
  readonly timeoutMs?: number
}

/** Lists, adds, promotes, updates and removes etcd members. */
export class EtcdMembership {
  readonly #options: EtcdClientOptions
  readonly #client: EtcdClient

  constructor(options: EtcdClientOptions) {
    this.#options = options
    this.#client = new EtcdClient(options)
  }

  useEndpoints(endpoints: readonly string[]): void {
    this.#client.useEndpoints(endpoints)
  }

  /** Returns the member list, read linearizably. @throws STORE_UNREACHABLE, STORE_REFUSED */
  async list(call: MembershipCallOptions = {}): Promise<readonly EtcdMemberInfo[]> {
    const { members } = await this.#client.call(
      memberListRpc,
      { linearizable: true },
      { timeoutMs: CALL_TIMEOUT_MS, ...call },
    )
    return (members ?? []).map(known)
  }

  /**
   * Whether this member is running at its advertised URL. The member ID is compared, because another member may have
   * taken over the URL.
   *
   * @throws the signal's abort reason
   */
  async isRunning({ id, clientUrl }: EtcdMemberInfo, { signal }: MembershipCallOptions = {}): Promise<boolean> {
    if (clientUrl === '') return false
    const client = new EtcdClient({ ...this.#options, endpoints: [clientUrl] })
    try {
      const { header } = await client.call(statusRpc, {}, { timeoutMs: STATUS_TIMEOUT_MS, ...(signal && { signal }) })
      return header?.member === parseMemberId(id)
    } catch {
      signal?.throwIfAborted()
      return false
    } finally {
      client.close()
    }
  }

  /** Adds a learner. Not retried, because etcd would reject a duplicate. @throws the same errors as list() */
  async add(peerUrl: string, call: MembershipCallOptions = {}): Promise<void> {
    const request = { peerUrls: [peerUrl], learner: true }
    await this.#client.call(memberAddRpc, request, { timeoutMs: CALL_TIMEOUT_MS, ...call, once: true })
  }

  /**
   * Promotes a learner to a voting member.
   *
   * @throws STORE_REFUSED until the learner has caught up
   */
  async promote(id: string, call: MembershipCallOptions = {}): Promise<void> {
    try {
      await this.#client.call(memberPromoteRpc, { id: parseMemberId(id) }, { timeoutMs: CALL_TIMEOUT_MS, ...call })
    } catch (error) {
      if (!/can only promote a learner member$/.test(errorMessageOf(error))) throw error
    }
  }

  /** Updates a member's peer URL. */
  async update(id: string, peerUrl: string, call: MembershipCallOptions = {}): Promise<void> {
    await this.#client.call(
      memberUpdateRpc,
      { id: parseMemberId(id), peerUrls: [peerUrl] },
      { timeoutMs: CALL_TIMEOUT_MS, ...call },
    )
  }

  /**
   * Removes a member, and does nothing if it is not in the cluster. @throws STORE_REFUSED if too few members would
   * remain
   */
  async remove(id: string, call: MembershipCallOptions = {}): Promise<void> {
    try {
      await this.#client.call(memberRemoveRpc, { id: parseMemberId(id) }, { timeoutMs: CALL_TIMEOUT_MS, ...call })
    } catch (error) {
      if (!/member not found/i.test(errorMessageOf(error))) throw error
    }
  }

  close(): void {
    this.#client.close()
  }
}

function parseMemberId(id: string): bigint {
  return BigInt(`0x${id}`)
}

function known({ id, name, peerUrls, clientUrls, learner }: EtcdMember): EtcdMemberInfo {
  return { id: id.toString(16), name, peerUrl: peerUrls?.[0] ?? '', clientUrl: clientUrls?.[0] ?? '', learner }
}
