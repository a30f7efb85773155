/**
 * How a server gets a place among the members of an etcd that others run already.
 *
 * etcd adds one learner at a time and refuses while too few members run. Both pass, so it is asked again and again; only a
 * learner whose server is gone for good is taken out of the way.
 */

import { type Clock, type Logger, messageOf } from '#base'
import { type EtcdMemberProcess, type EtcdMembership, type KnownMember, type MembershipCall, storeError } from '#store'
import { agentError } from '../agent-errors.ts'
import type { InitialMember } from './bootstrap.ts'
import type { EtcdPeers } from './peers.ts'

/** Between two attempts at what etcd refuses for now. */
const RETRY_MS = 300
/** How long a learner may stand in the way while no server says that it is its own. */
const ABANDONED_MS = 30_000
/** How often the log says what is waited for. */
const SAY_MS = 10_000
/** How often etcd is asked whether it has a leader. */
const READY_LOOK_MS = 100
/** How long one such question may take. */
const READY_CALL_MS = 2_000
/** How long one question may take, before the members known by then are asked. */
const CALL_MS = 5_000

export interface JoiningDependencies {
  readonly peers: Pick<EtcdPeers, 'memberUrls' | 'others' | 'isAlive' | 'changed'>
  readonly membership: EtcdMembership
  readonly clock: Clock
  readonly log: Logger
  readonly signal: AbortSignal
}

/**
 * Adds a server as a learner, in the place of the member that it was before, whose data is lost.
 *
 * @returns all members
 * @throws ETCD_ADDRESS_TAKEN, ETCD_NAME_TAKEN; the reason of the signal
 */
export async function joinMembers(
  self: InitialMember,
  dependencies: JoiningDependencies,
): Promise<readonly InitialMember[]> {
  const { peers, membership, clock, log, signal } = dependencies
  const startedMs = clock.nowMs()
  let toldMs = startedMs
  for (;;) {
    const endpoints = peers.memberUrls()
    try {
      if (endpoints.length > 0) {
        membership.useEndpoints(endpoints)
        const members = await attempt(self, dependencies, clock.nowMs() - startedMs > ABANDONED_MS)
        if (members) return clusterOf(members, self)
        continue
      }
    } catch (error) {
      if (!mayPass(error)) throw error
      if (clock.nowMs() - toldMs >= SAY_MS) {
        toldMs = clock.nowMs()
        log.warn('etcd does not take this server in yet', { error: messageOf(error) })
      }
    }
    await peers.changed(RETRY_MS, signal)
  }
}

/** @returns undefined where it was added just now: who is a member is asked again */
async function attempt(self: InitialMember, { peers, membership, log, signal }: JoiningDependencies, late: boolean) {
  const call = { signal, timeoutMs: CALL_MS }
  const members = await membership.list(call)
  for (const member of members) {
    const { id, name, peerUrl, learner } = member
    const mine = peerUrl === self.peerUrl || name === self.name
    // One that was added and not started has nothing to lose.
    if (mine && name === '' && learner) return members
    if (mine && name !== self.name && peers.isAlive(name)) {
      throw agentError('ETCD_ADDRESS_TAKEN', { peerUrl, name })
    }
    if (mine) await refuseNamesake(self, member, membership, call)
    const abandoned = learner && late && !peers.others().some((other) => other.peerUrl === peerUrl)
    if (!mine && !abandoned) continue
    log.info('removing a member of etcd that is gone', { name, peerUrl })
    await membership.remove(id, call)
  }
  await membership.add(self.peerUrl, call)
  return undefined
}

/**
 * A member of this server's name at another address is the one that it ran before, unless that still runs: then it is
 * another server's.
 *
 * @throws ETCD_NAME_TAKEN
 */
async function refuseNamesake(
  self: InitialMember,
  member: KnownMember,
  membership: EtcdMembership,
  call: MembershipCall,
): Promise<void> {
  const { name, peerUrl } = member
  if (name !== self.name || peerUrl === self.peerUrl || !(await membership.isRunning(member, call))) return
  throw agentError('ETCD_NAME_TAKEN', { name, peerUrl })
}

/**
 * Makes sure that the member whose data this server has does not run elsewhere, as after a machine was copied: it would
 * vote twice, and what etcd has agreed on could be lost. Where no member can be asked, no other one votes.
 *
 * @throws ETCD_NAME_TAKEN; the reason of the signal
 */
export async function refuseTwin(
  self: InitialMember,
  { peers, membership, log, signal }: JoiningDependencies,
): Promise<void> {
  const endpoints = peers.memberUrls()
  if (endpoints.length === 0) return
  const call = { signal, timeoutMs: READY_CALL_MS }
  membership.useEndpoints(endpoints)
  try {
    for (const member of await membership.list(call)) await refuseNamesake(self, member, membership, call)
  } catch (error) {
    if (!mayPass(error)) throw error
    log.debug('who is a member of etcd could not be asked', { error: messageOf(error) })
  }
}

function mayPass(error: unknown): boolean {
  return storeError.is(error, 'STORE_REFUSED') || storeError.is(error, 'STORE_UNREACHABLE')
}

/** The others as they are known, and ourselves by our name; etcd goes by the URLs, but wants a name for each. */
function clusterOf(members: readonly KnownMember[], { name, peerUrl }: InitialMember): readonly InitialMember[] {
  return members.map((member, position) => ({
    name: member.peerUrl === peerUrl ? name : member.name || `member-${position}`,
    peerUrl: member.peerUrl,
  }))
}

/** A member that has been started. */
export interface StartedMember extends InitialMember {
  readonly clientUrl: string
  readonly process: EtcdMemberProcess
  /** Whether the others have removed it. */
  readonly isOver: () => boolean
}

/** Resolves with true when the member answers and votes, with false when it is over. @throws ETCD_ENDS, ETCD_NAME_TAKEN */
export async function becomeVoter(self: StartedMember, dependencies: JoiningDependencies): Promise<boolean> {
  const { peers, membership, clock, log, signal } = dependencies
  let toldMs = clock.nowMs()
  while (!self.isOver()) {
    self.process.assertAlive()
    try {
      await takePlace(self, dependencies)
      membership.useEndpoints([self.clientUrl])
      const members = await membership.list({ signal, timeoutMs: READY_CALL_MS })
      // Where another member has its port, that one answers.
      if (members.some(({ name, peerUrl }) => name === self.name && peerUrl === self.peerUrl)) return true
    } catch (error) {
      signal.throwIfAborted()
      if (agentError.is(error, 'ETCD_NAME_TAKEN')) throw error
      if (clock.nowMs() - toldMs >= SAY_MS) {
        toldMs = clock.nowMs()
        log.warn('etcd beside this server has no leader yet', {
          error: messageOf(error),
          last: self.process.lastWords,
        })
      }
    }
    await peers.changed(READY_LOOK_MS, signal)
  }
  return false
}

/**
 * Asks for a vote, and tells the members where this one is now. A member that was added begins as a learner, also where
 * the server was killed while it caught up; and one may have a new address.
 */
async function takePlace(
  { name, peerUrl, clientUrl }: StartedMember,
  { peers, membership, log, signal }: JoiningDependencies,
): Promise<void> {
  const call = { signal, timeoutMs: READY_CALL_MS }
  const isNew = (each: KnownMember) => each.peerUrl === peerUrl && each.name === ''
  const others = peers.memberUrls()
  membership.useEndpoints(others.length > 0 ? others : [clientUrl])
  const members = await membership.list(call)
  const own = members.find((each) => each.name === name) ?? members.find(isNew)
  if (own && own.peerUrl !== peerUrl) {
    // Another server may have taken this one's place and name. An old address may also still lead to our own member.
    if ((await membership.isRunning(own, call)) && !(await membership.isRunning({ ...own, clientUrl }, call))) {
      throw agentError('ETCD_NAME_TAKEN', { name, peerUrl: own.peerUrl })
    }
    log.info('this server has a new address, telling the other members of etcd', { was: own.peerUrl })
    await membership.update(own.id, peerUrl, call)
  }
  if (own?.learner) await membership.promote(own.id, call)
}
