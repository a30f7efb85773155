/**
 * Adds this server's etcd member to a running etcd cluster, first as a learner and then as a voter.
 *
 * etcd admits one learner at a time, and rejects additions while too few members are running. Both conditions are
 * transient, so the request is retried. If another server's learner blocks the join, that learner is removed only if
 * its server is permanently gone.
 */

import { type Clock, errorMessageOf, type Logger } from '#base'
import {
  type EtcdMemberInfo,
  type EtcdMemberProcess,
  type EtcdMembership,
  type MembershipCallOptions,
  storeError,
} from '#store'
import { agentError } from '../agent-errors.ts'
import type { InitialEtcdMember } from './bootstrap.ts'
import type { EtcdPeerDiscovery } from './peers.ts'

/** Delay between retries of a request that etcd rejected. */
const RETRY_MS = 300
/**
 * How long a joining server waits before it removes a dead server's etcd learner. That learner blocks the join, because
 * etcd admits only one learner at a time.
 */
const ABANDONED_LEARNER_TIMEOUT_MS = 30_000
/** Interval between log messages while this server waits to join. */
const LOG_INTERVAL_MS = 10_000
/** How often etcd is polled for a leader. */
const READY_POLL_MS = 100
/** Timeout of one readiness request. */
const READY_TIMEOUT_MS = 2_000
/** Timeout of one membership request. The next attempt looks up the endpoints again. */
const CALL_TIMEOUT_MS = 5_000

export interface EtcdJoinDependencies {
  readonly peers: Pick<EtcdPeerDiscovery, 'memberUrls' | 'others' | 'isAlive' | 'changed'>
  readonly membership: EtcdMembership
  readonly clock: Clock
  readonly log: Logger
  readonly signal: AbortSignal
}

/**
 * Adds a server to etcd as a learner. If the server was a member before and has lost its data, the old member is
 * removed first.
 *
 * @returns all etcd members
 * @throws ETCD_ADDRESS_TAKEN, ETCD_NAME_TAKEN; the signal's reason
 */
export async function joinEtcdCluster(
  self: InitialEtcdMember,
  dependencies: EtcdJoinDependencies,
): Promise<readonly InitialEtcdMember[]> {
  const { peers, membership, clock, log, signal } = dependencies
  const startedMs = clock.nowMs()
  let lastLoggedMs = startedMs
  for (;;) {
    const endpoints = peers.memberUrls()
    try {
      if (endpoints.length > 0) {
        membership.useEndpoints(endpoints)
        const members = await attempt(self, dependencies, clock.nowMs() - startedMs > ABANDONED_LEARNER_TIMEOUT_MS)
        if (members) return clusterOf(members, self)
        continue
      }
    } catch (error) {
      if (!isTransient(error)) throw error
      if (clock.nowMs() - lastLoggedMs >= LOG_INTERVAL_MS) {
        lastLoggedMs = clock.nowMs()
        log.warn('etcd has not accepted this server as a member yet', { error: errorMessageOf(error) })
      }
    }
    await peers.changed(RETRY_MS, signal)
  }
}

/**
 * Makes one attempt to add this server as a learner.
 * @returns the members, or undefined if the learner was just added and the list must be read again
 */
async function attempt(
  self: InitialEtcdMember,
  { peers, membership, log, signal }: EtcdJoinDependencies,
  late: boolean,
) {
  const call = { signal, timeoutMs: CALL_TIMEOUT_MS }
  const members = await membership.list(call)
  for (const member of members) {
    const { id, name, peerUrl, learner } = member
    const mine = peerUrl === self.peerUrl || name === self.name
    // If this server's learner was added earlier but never started, reuse that learner. A learner that never started
    // has no data that could have been lost.
    if (mine && name === '' && learner) return members
    if (mine && name !== self.name && peers.isAlive(name)) {
      throw agentError('ETCD_ADDRESS_TAKEN', { peerUrl, name })
    }
    if (mine) await rejectDuplicateName(self, member, membership, call)
    const abandoned = learner && late && !peers.others().some((other) => other.peerUrl === peerUrl)
    if (!mine && !abandoned) continue
    log.info('removing a stale etcd member', { name, peerUrl })
    await membership.remove(id, call)
  }
  await membership.add(self.peerUrl, call)
  return undefined
}

/**
 * Checks an etcd member that has this server's name but a different address. If that member is running, another server
 * is using the name. Otherwise the member is left over from an earlier run of this server.
 *
 * @throws ETCD_NAME_TAKEN
 */
async function rejectDuplicateName(
  self: InitialEtcdMember,
  member: EtcdMemberInfo,
  membership: EtcdMembership,
  call: MembershipCallOptions,
): Promise<void> {
  const { name, peerUrl } = member
  if (name !== self.name || peerUrl === self.peerUrl || !(await membership.isRunning(member, call))) return
  throw agentError('ETCD_NAME_TAKEN', { name, peerUrl })
}

/**
 * Verifies that this server's etcd member is not also running elsewhere, as it would be after a machine is cloned. The
 * member would then vote twice, and committed data could be lost. The check passes if no member is reachable, because
 * then no duplicate is voting either.
 *
 * @throws ETCD_NAME_TAKEN; the signal's reason
 */
export async function assertEtcdMemberNotCloned(
  self: InitialEtcdMember,
  { peers, membership, log, signal }: EtcdJoinDependencies,
): Promise<void> {
  const endpoints = peers.memberUrls()
  if (endpoints.length === 0) return
  const call = { signal, timeoutMs: READY_TIMEOUT_MS }
  membership.useEndpoints(endpoints)
  try {
    for (const member of await membership.list(call)) await rejectDuplicateName(self, member, membership, call)
  } catch (error) {
    if (!isTransient(error)) throw error
    log.debug('failed to list etcd members', { error: errorMessageOf(error) })
  }
}

function isTransient(error: unknown): boolean {
  return storeError.is(error, 'STORE_REFUSED') || storeError.is(error, 'STORE_UNREACHABLE')
}

/**
 * Builds the initial cluster list. etcd matches members by URL but requires a name for each, so unnamed members get a
 * placeholder.
 */
function clusterOf(
  members: readonly EtcdMemberInfo[],
  { name, peerUrl }: InitialEtcdMember,
): readonly InitialEtcdMember[] {
  return members.map((member, position) => ({
    name: member.peerUrl === peerUrl ? name : member.name || `member-${position}`,
    peerUrl: member.peerUrl,
  }))
}

/** An etcd member whose process has been started. */
export interface StartedEtcdMember extends InitialEtcdMember {
  readonly clientUrl: string
  readonly process: EtcdMemberProcess
  /** Whether the other members have removed this member. */
  readonly isRemoved: () => boolean
}

/**
 * Resolves with true once the member responds and is a voter, or with false if it was removed.
 * @throws ETCD_ENDS, ETCD_NAME_TAKEN
 */
export async function becomeEtcdVoter(self: StartedEtcdMember, dependencies: EtcdJoinDependencies): Promise<boolean> {
  const { peers, membership, clock, log, signal } = dependencies
  let lastLoggedMs = clock.nowMs()
  while (!self.isRemoved()) {
    self.process.assertAlive()
    try {
      await promoteAndUpdate(self, dependencies)
      membership.useEndpoints([self.clientUrl])
      const members = await membership.list({ signal, timeoutMs: READY_TIMEOUT_MS })
      // Check that the member list includes this server's member. If an unrelated etcd process had bound the port, the
      // response would have come from that process.
      if (members.some(({ name, peerUrl }) => name === self.name && peerUrl === self.peerUrl)) return true
    } catch (error) {
      signal.throwIfAborted()
      if (agentError.is(error, 'ETCD_NAME_TAKEN')) throw error
      if (clock.nowMs() - lastLoggedMs >= LOG_INTERVAL_MS) {
        lastLoggedMs = clock.nowMs()
        log.warn('the local etcd member has no leader yet', {
          error: errorMessageOf(error),
          last: self.process.lastOutput,
        })
      }
    }
    await peers.changed(READY_POLL_MS, signal)
  }
  return false
}

/**
 * Promotes this member to a voter, and updates the member's peer URL if the URL has changed. A new member starts as a
 * learner, and is still a learner if the server was killed while catching up.
 */
async function promoteAndUpdate(
  { name, peerUrl, clientUrl }: StartedEtcdMember,
  { peers, membership, log, signal }: EtcdJoinDependencies,
): Promise<void> {
  const call = { signal, timeoutMs: READY_TIMEOUT_MS }
  const isNew = (each: EtcdMemberInfo) => each.peerUrl === peerUrl && each.name === ''
  const others = peers.memberUrls()
  membership.useEndpoints(others.length > 0 ? others : [clientUrl])
  const members = await membership.list(call)
  const own = members.find((each) => each.name === name) ?? members.find(isNew)
  if (own && own.peerUrl !== peerUrl) {
    // This server's address has changed. If the etcd member still responds at the old address, either another server is
    // using the member's name, or the old address still routes to this server. To distinguish the two cases, check
    // whether the local etcd has the same member ID.
    if ((await membership.isRunning(own, call)) && !(await membership.isRunning({ ...own, clientUrl }, call))) {
      throw agentError('ETCD_NAME_TAKEN', { name, peerUrl: own.peerUrl })
    }
    log.info('updating the local etcd member because this server has a new address', { was: own.peerUrl })
    await membership.update(own.id, peerUrl, call)
  }
  if (own?.learner) await membership.promote(own.id, call)
}
