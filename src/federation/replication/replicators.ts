/**
 * The replicators of a secondary, which its leader runs: for federation states, config entries and, where there is access
 * control, policies, roles and tokens. All use the replication token.
 */
import { type Clock, type Logger, type Metrics, messageOf, type Random } from '#base'
import {
  type ACLReplicationStatus,
  CONFIG_ENTRY_KINDS,
  ConfigEntryListAllRequest,
  DCSpecificRequest,
  ReplicationStatusReply,
  ReplicationStatusRequest,
} from '#codec'
import { type AclPort, type CallOperation, configEntry, type Endpoints, federationState } from '#endpoints'
import { netError } from '#net'
import type { State } from '#state'
import { federationError } from '../errors.ts'
import { replicatedFederationStates } from '../gateways/federation-states.ts'
import type { GatewayLocator } from '../gateways/gateway-locator.ts'
import { AccessControlCopies } from './access-control-copies.ts'
import {
  aclReplicationStatus,
  anonymousToken,
  replicatedPolicies,
  replicatedRoles,
  replicatedTokens,
} from './acl-replication.ts'
import { replicatedConfigEntries } from './config-entries.ts'
import { CopyingTerm } from './copying-term.ts'
import { globalTokens } from './primary-access-control.ts'
import type { PrimaryIdentity } from './primary-identity.ts'
import {
  type Copied,
  listed,
  MAX_STALE_MS,
  type ReplicatedType,
  type ReplicationStatus,
  Replicator,
} from './replication.ts'
import { TokenAudit } from './token-audit.ts'

const NS_PER_MS = 1e6
/**
 * How long a request for the primary's list may block: so long replication may stand still if the server that was asked loses its
 * store meanwhile.
 */
const LIST_WAIT_MS = 60_000

type RunningReplicator = Pick<Replicator<Copied>, 'name' | 'status' | 'stop' | 'wake' | 'again' | 'copyNow'>

export interface ReplicatorsDependencies {
  readonly state: State
  readonly locator: Pick<GatewayLocator, 'replicationSucceeded' | 'replicationFailed'>
  /** Throws where a server does not know federation states yet. */
  readonly requireFederationStates: () => void
  readonly identity: PrimaryIdentity
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
  readonly metrics: Metrics
}

export class Replicators {
  readonly #primaryDatacenter: string
  readonly #dependencies: ReplicatorsDependencies
  readonly #replicators: RunningReplicator[] = []
  #told: Readonly<Record<string, ReplicationStatus>> = {}
  #audit: TokenAudit | undefined
  #forget = () => {}
  #term = 0

  constructor(primaryDatacenter: string, dependencies: ReplicatorsDependencies) {
    this.#primaryDatacenter = primaryDatacenter
    this.#dependencies = dependencies
  }

  /** @returns stops only what this call has started */
  start(endpoints: Endpoints): () => void {
    // The server's previous term as leader may not have ended yet.
    this.stop()
    const term = ++this.#term
    this.#startAll(endpoints)
    return () => {
      if (term === this.#term) this.stop()
    }
  }

  #startAll(endpoints: Endpoints): void {
    const { state, requireFederationStates, identity, clock, log } = this.#dependencies
    const waiting = (minIndex: number) => ({
      Datacenter: this.#primaryDatacenter,
      ...(minIndex === 0
        ? { RequireConsistent: true }
        : {
            AllowStale: true,
            MaxStaleDuration: MAX_STALE_MS * NS_PER_MS,
            MinQueryIndex: minIndex,
            MaxQueryTime: LIST_WAIT_MS * NS_PER_MS,
          }),
    })
    const asking = (minIndex: number) => ({ Token: replicationToken(endpoints.acl), ...waiting(minIndex) })
    const term = new CopyingTerm(state)
    const replicate = <T extends Copied>(type: ReplicatedType<T>, audit?: TokenAudit) =>
      this.#replicate(type, term, endpoints, audit)
    replicate(
      replicatedFederationStates(state, async (minIndex, round) => {
        requireFederationStates()
        const reply = await endpoints.call(federationState.list, DCSpecificRequest.of(asking(minIndex)), round)
        return listed(reply, reply.States)
      }),
    )
    replicate(
      replicatedConfigEntries(state, async (minIndex, round) => {
        const args = ConfigEntryListAllRequest.of({ ...asking(minIndex), Kinds: CONFIG_ENTRY_KINDS })
        const reply = await endpoints.call(configEntry.listAll, args, round)
        // What is left out would be taken for deleted.
        if (reply.ResultsFilteredByACLs) throw federationError('REPLICATION_FILTERED', { type: 'config entries' })
        return listed(reply, reply.Entries)
      }),
    )
    const forgetRestores = state.onRestored(() => {
      term.end()
      this.again()
    })
    const forgetPrimary = this.#onFollowed()
    this.#forget = () => {
      forgetRestores()
      forgetPrimary()
    }
    if (!endpoints.acl.enabled) return
    const { replicatesTokens } = endpoints.acl
    const tokens = replicatesTokens ? globalTokens({ endpoints, asking }) : anonymousToken(endpoints, waiting)
    const copies = new AccessControlCopies({ state, endpoints, asking, tokens })
    const dependencies = { state, endpoints, asking, copies }
    const audit = new TokenAudit({
      ...{ state, endpoints, copies, term, clock },
      primaryDatacenter: this.#primaryDatacenter,
      confirmPrimary: (signal) => identity.confirm(endpoints, signal),
      log: log.named('replication'),
    })
    this.#audit = audit
    replicate(replicatedPolicies(dependencies), audit)
    replicate(replicatedRoles(dependencies), audit)
    replicate(replicatedTokens(replicatesTokens ? 'acl-tokens' : 'acl-anonymous', tokens, dependencies), audit)
  }

  /** Asks again at once when somebody has decided which primary is copied. */
  #onFollowed(): () => void {
    let cancel = () => {}
    let offered: string | undefined
    const follow = () => {
      const { value, watch } = this.#dependencies.state.read((tx) => tx.followedPrimary()?.Offered)
      // A list that was read before the decision lacks what was kept in the primary for it.
      if (value === '' && offered) this.again()
      offered = value
      cancel = watch.onFire(follow)
    }
    follow()
    return () => cancel()
  }

  stop(): void {
    this.#forget()
    this.#audit?.cancel()
    for (const replicator of this.#replicators.splice(0)) replicator.stop()
  }

  /** Asks again at once: what failed may work now. */
  wake(): void {
    for (const replicator of this.#replicators) replicator.wake()
  }

  /** Compares everything again, after a restore or with another token, which may see more or less. */
  again(): void {
    this.#audit?.cancel()
    for (const replicator of this.#replicators) replicator.again()
  }

  /** Copies all that the primary has of one type at this moment. @returns whether that worked */
  async copyNow(type: string): Promise<boolean> {
    return (await this.#replicators.find(({ name }) => name === type)?.copyNow()) ?? false
  }

  /** Returns the status by type. Where another server copies, this is what it last told us. */
  get status(): Readonly<Record<string, ReplicationStatus>> {
    if (this.#replicators.length === 0) return this.#told
    return Object.fromEntries(this.#replicators.map((each) => [each.name, each.status]))
  }

  /** The status of replication, answered by the leader. Consul has none. */
  get operation(): CallOperation<ReplicationStatusRequest, ReplicationStatusReply> {
    return {
      name: 'Hanse.ReplicationStatus',
      access: 'call',
      args: ReplicationStatusRequest,
      reply: ReplicationStatusReply,
      scope: 'here',
      onLeader: true,
      callers: (_, { datacenter }) => datacenter,
      anyone: 'how far copies are, without what is in them',
      run: async () => {
        const types = Object.entries(this.status).map(([name, type]) => [
          name,
          {
            Running: type.running,
            Index: type.index,
            LastSuccessWallMs: type.lastSuccessWallMs ?? 0,
            LastErrorWallMs: type.lastErrorWallMs ?? 0,
            LastError: type.lastError,
            FailingSinceWallMs: type.failingSinceWallMs ?? 0,
            Unreadable: type.unreadable,
          },
        ])
        return ReplicationStatusReply.of({ Types: Object.fromEntries(types) })
      },
    }
  }

  /** Asks the leader for its status, unless this is it. Harmless where none answers. */
  async learn(endpoints: Endpoints): Promise<void> {
    if (this.#replicators.length > 0) return
    try {
      const { Types } = await endpoints.call(this.operation, ReplicationStatusRequest.of(), { internal: true })
      this.#told = Object.fromEntries(
        Object.entries(Types ?? {}).map(([name, type]) => [
          name,
          {
            running: type.Running,
            index: type.Index,
            lastSuccessWallMs: type.LastSuccessWallMs || undefined,
            lastErrorWallMs: type.LastErrorWallMs || undefined,
            lastError: type.LastError,
            failingSinceWallMs: type.FailingSinceWallMs || undefined,
            unreadable: type.Unreadable ?? [],
          },
        ]),
      )
    } catch (error) {
      this.#dependencies.log.debug('the leader could not be asked how far replication has come', {
        error: messageOf(error),
      })
    }
  }

  /** GET /v1/acl/replication. */
  get aclStatus(): ACLReplicationStatus {
    return aclReplicationStatus(this.#primaryDatacenter, new Map(Object.entries(this.status)))
  }

  #replicate<T extends Copied>(
    type: ReplicatedType<T>,
    term: CopyingTerm,
    endpoints: Endpoints,
    audit: TokenAudit | undefined,
  ): void {
    const { clock, random, log, metrics, locator, identity } = this.#dependencies
    const replicator: Replicator<T> = new Replicator(type, {
      clock,
      random,
      log: log.named('replication'),
      metrics,
      confirmPrimary: (signal) => identity.confirm(endpoints, signal),
      term,
      onRound: (error) => {
        if (error === undefined) locator.replicationSucceeded()
        // A primary that refuses, or a token that is missing here, says nothing against the gateways on the way.
        else if (netError.is(error)) locator.replicationFailed()
        const { failingSinceWallMs } = replicator.status
        if (failingSinceWallMs !== undefined) audit?.replicationFailed(error, clock.wallMs() - failingSinceWallMs)
      },
    })
    this.#replicators.push(replicator)
    replicator.start()
  }
}

/** The token that a secondary copies with. @throws REPLICATION_TOKEN_MISSING where nothing is shown without one */
function replicationToken(acl: AclPort): string {
  const token = acl.replicationToken()
  if (token === '' && acl.enabled && acl.defaultPolicy === 'deny') {
    throw federationError('REPLICATION_TOKEN_MISSING', {})
  }
  return token
}
