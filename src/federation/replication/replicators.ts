/**
 * The replicators that a secondary's leader runs: for federation states, config entries, blocks and, with ACLs enabled,
 * policies, roles and tokens. All use the replication token.
 */
import { type Clock, errorMessageOf, type Logger, type Metrics, NS_PER_MS, type Random, sleep } from '#base'
import {
  type ACLReplicationStatus,
  CONFIG_ENTRY_KINDS,
  ConfigEntryListAllRequest,
  DCSpecificRequest,
  FederationStateListRequest,
  IndexedFederationStates,
  IntentionListRequest,
  ReplicationStatusReply,
  ReplicationStatusRequest,
} from '#codec'
import {
  type AclSettingsAndTokens,
  type CallOperation,
  configEntry,
  federationState,
  intention,
  type RpcEndpoints,
  readStoredReplicationSecret,
} from '#endpoints'
import { netError } from '#net'
import type { State } from '#state'
import { federationError } from '../errors.ts'
import type { GatewayLocator } from '../gateways/gateway-locator.ts'
import type { PushedStates } from '../peers/pushed-states.ts'
import { watchState } from '../trust/reconcile.ts'
import type { PeerFeature } from '../wan/peer-features.ts'
import { AclReplicaWriter } from './acl-replica-writer.ts'
import {
  aclReplicationStatus,
  anonymousTokenSource,
  policyReplicationSpec,
  roleReplicationSpec,
  tokenReplicationSpec,
} from './acl-replication.ts'
import { configEntryReplicationSpec } from './config-entries.ts'
import { FederationStateReplication } from './federation-states.ts'
import { BLOCK_REPLICATION, blockReplicationSpec, readFederationBlocks } from './intention-blocks.ts'
import { withLegacyIntentions } from './legacy-intentions.ts'
import { globalTokenSource } from './primary-acl.ts'
import type { PrimaryIdentityGuard } from './primary-identity.ts'
import {
  MAX_PRIMARY_STALENESS_MS,
  type ReplicatedRecord,
  type ReplicationSpec,
  type ReplicationStatus,
  Replicator,
  toRecordsFromPrimary,
} from './replication.ts'
import { ReplicationFence } from './replication-term.ts'
import { ReplicatedTokenVerifier } from './token-audit.ts'

/**
 * Wait time of the blocking list query. Replication can stall for this long if the queried server loses the connection
 * to its store during the query.
 */
const LIST_WAIT_MS = 60_000
/** How often to check whether a primary without federation states or blocks has been upgraded. */
const FEATURE_POLL_MS = 5_000

type RunningReplicator = Pick<
  Replicator<ReplicatedRecord>,
  'name' | 'status' | 'stop' | 'wake' | 'resync' | 'replicateNow'
>

export interface ReplicationManagerDependencies {
  readonly state: State
  readonly locator: Pick<GatewayLocator, 'replicationSucceeded' | 'replicationFailed'>
  /** Throws if any server does not support federation states. */
  readonly requireFederationStates: () => void
  /** Whether the primary runs a Consul version that predates a feature. By default, it has all features. */
  readonly primaryLacks?: (feature: PeerFeature) => boolean
  readonly pushedStates?: PushedStates
  readonly identity: PrimaryIdentityGuard
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
  readonly metrics: Metrics
}

export class ReplicationManager {
  readonly #options: { readonly primaryDatacenter: string }
  readonly #dependencies: ReplicationManagerDependencies
  readonly #replicators: RunningReplicator[] = []
  #leaderStatus: Readonly<Record<string, ReplicationStatus>> = {}
  #audit: ReplicatedTokenVerifier | undefined
  #unsubscribe = () => {}
  #term = 0

  constructor(options: { readonly primaryDatacenter: string }, dependencies: ReplicationManagerDependencies) {
    this.#options = options
    this.#dependencies = dependencies
  }

  get #primaryDatacenter(): string {
    return this.#options.primaryDatacenter
  }

  /** Clears the replication status cached from the leader. Called when the primary or the leader changes. */
  forgetLeaderStatus(): void {
    this.#leaderStatus = {}
  }

  /** Starts all replicators. @returns a function that stops only what this call has started */
  start(endpoints: RpcEndpoints): () => void {
    // Stop first, because replicators from this server's previous leadership term may still be running.
    this.stop()
    const term = ++this.#term
    this.#startAll(endpoints)
    return () => {
      if (term === this.#term) this.stop()
    }
  }

  #startAll(endpoints: RpcEndpoints): void {
    const { state, requireFederationStates, primaryLacks = () => false, identity, clock, log } = this.#dependencies
    const waiting = (minIndex: number) => ({
      Datacenter: this.#primaryDatacenter,
      ...(minIndex === 0
        ? { RequireConsistent: true }
        : {
            AllowStale: true,
            MaxStaleDuration: MAX_PRIMARY_STALENESS_MS * NS_PER_MS,
            MinQueryIndex: minIndex,
            MaxQueryTime: LIST_WAIT_MS * NS_PER_MS,
          }),
    })
    const queryOptions = (minIndex: number) => ({ Token: replicationToken(endpoints.acl), ...waiting(minIndex) })
    const term = new ReplicationFence(state)
    const replicate = <T extends ReplicatedRecord>(type: ReplicationSpec<T>, audit?: ReplicatedTokenVerifier) =>
      this.#replicate(type, term, endpoints, audit)
    replicate(
      new FederationStateReplication(
        state,
        async (minIndex, Cursor, round) => {
          if (primaryLacks('federationStates')) {
            if (minIndex > 0) await sleep(clock, FEATURE_POLL_MS, round.signal)
            return IndexedFederationStates.of({ Index: 1, KnownLeader: true })
          }
          requireFederationStates()
          const args = FederationStateListRequest.of({ ...queryOptions(minIndex), Cursor })
          return endpoints.call(federationState.list, args, round)
        },
        this.#dependencies.pushedStates,
      ),
    )
    const listEntries = withLegacyIntentions({
      isLegacy: () => primaryLacks('serviceIntentions'),
      intentions: async (minIndex, round) => {
        const reply = await endpoints.call(intention.list, IntentionListRequest.of(queryOptions(minIndex)), round)
        if (reply.ResultsFilteredByACLs) throw federationError('REPLICATION_FILTERED', { type: 'intentions' })
        return toRecordsFromPrimary(
          reply,
          (reply.Intentions ?? []).flatMap((each) => each ?? []),
        )
      },
      entries: async (minIndex, round) => {
        const args = ConfigEntryListAllRequest.of({
          ...queryOptions(minIndex),
          Kinds: CONFIG_ENTRY_KINDS,
          NamespaceWildcards: true,
          TrafficPolicies: true,
        })
        const reply = await endpoints.call(configEntry.listAll, args, round)
        // Reject a list that was filtered by ACLs, because the omitted records would be mistaken for deleted records.
        if (reply.ResultsFilteredByACLs) throw federationError('REPLICATION_FILTERED', { type: 'config entries' })
        return toRecordsFromPrimary(reply, reply.Entries)
      },
    })
    replicate(configEntryReplicationSpec(state, listEntries))
    replicate(
      blockReplicationSpec(state, async (minIndex, round) => {
        if (primaryLacks('hanseExtensions')) {
          if (minIndex > 0) await sleep(clock, FEATURE_POLL_MS, round.signal)
          // A primary that was rolled back has lifted nothing.
          return { index: 1, items: readFederationBlocks(state), isCurrent: true }
        }
        const reply = await endpoints.call(intention.listBlocks, DCSpecificRequest.of(queryOptions(minIndex)), round)
        if (reply.ResultsFilteredByACLs) throw federationError('REPLICATION_FILTERED', { type: 'blocks' })
        return toRecordsFromPrimary(reply, reply.Blocks)
      }),
    )
    const forgetRestores = state.onRestored(() => {
      term.end()
      this.resync()
    })
    const forgetPrimary = this.#onFollowed()
    const forgetSecret = this.#onStoredSecret(endpoints)
    this.#unsubscribe = () => {
      forgetSecret()
      forgetRestores()
      forgetPrimary()
    }
    if (!endpoints.acl.enabled) return
    const { replicatesTokens } = endpoints.acl
    const tokens = replicatesTokens
      ? globalTokenSource({ endpoints, asking: queryOptions })
      : anonymousTokenSource(endpoints, waiting)
    const copies = new AclReplicaWriter({ state, endpoints, asking: queryOptions, tokens })
    const dependencies = { state, endpoints, asking: queryOptions, copies }
    const audit = new ReplicatedTokenVerifier({
      ...{ state, endpoints, copies, term, clock },
      primaryDatacenter: this.#primaryDatacenter,
      confirmPrimary: (signal) => identity.confirm(endpoints, signal),
      log: log.named('replication'),
    })
    this.#audit = audit
    replicate(policyReplicationSpec(dependencies), audit)
    replicate(roleReplicationSpec(dependencies), audit)
    replicate(tokenReplicationSpec(replicatesTokens ? 'acl-tokens' : 'acl-anonymous', tokens, dependencies), audit)
  }

  /** Resyncs when the datacenter gets a new member credential or replication token. */
  #onStoredSecret(endpoints: RpcEndpoints): () => void {
    const { state } = this.#dependencies
    const { replicatesTokens } = endpoints.acl
    let known = state.read(readStoredReplicationSecret).value
    return watchState(state, readStoredReplicationSecret, (secret) => {
      if (secret === known) return
      known = secret
      if (replicatesTokens === endpoints.acl.replicatesTokens) return this.resync()
      // Switching to a member credential has enabled token replication, so restart with the right set of replicators.
      this.stop()
      this.#startAll(endpoints)
    })
  }

  /** Resyncs immediately when an operator accepts a primary. */
  #onFollowed(): () => void {
    let cancel = () => {}
    let offered: string | undefined
    const follow = () => {
      const { value, watch } = this.#dependencies.state.read((tx) => tx.followedPrimary()?.Offered)
      // Accepting a primary can copy local data to that primary. A list fetched before the acceptance lacks the copied
      // records, so resync.
      if (value === '' && offered) this.resync()
      offered = value
      cancel = watch.onFire(follow)
    }
    follow()
    return () => cancel()
  }

  stop(): void {
    this.forgetLeaderStatus()
    this.#unsubscribe()
    this.#audit?.cancel()
    for (const replicator of this.#replicators.splice(0)) replicator.stop()
  }

  /** Retries failed replicators immediately. */
  wake(): void {
    for (const replicator of this.#replicators) replicator.wake()
  }

  /**
   * Forces a full resync. Called after a snapshot restore, and after a change of the replication token, which may alter
   * the records that are visible.
   */
  resync(): void {
    this.#audit?.cancel()
    for (const replicator of this.#replicators) replicator.resync()
  }

  /**
   * Replicates everything of one type that the primary has right now.
   * @returns whether that succeeded
   */
  async replicateNow(type: string): Promise<boolean> {
    return (await this.#replicators.find(({ name }) => name === type)?.replicateNow()) ?? false
  }

  /** The status by type. On a follower, this is the status last fetched from the leader. */
  get status(): Readonly<Record<string, ReplicationStatus>> {
    if (this.#replicators.length === 0) return this.#leaderStatus
    return Object.fromEntries(this.#replicators.map((each) => [each.name, each.status]))
  }

  /** The RPC operation with which the leader reports the replication status. Consul has no equivalent. */
  get operation(): CallOperation<ReplicationStatusRequest, ReplicationStatusReply> {
    return {
      name: 'Hanse.ReplicationStatus',
      access: 'call',
      args: ReplicationStatusRequest,
      reply: ReplicationStatusReply,
      scope: 'here',
      onLeader: true,
      callers: (_, { datacenter }) => datacenter,
      publicReason: 'only reports replication progress, not the replicated data',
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

  /** Fetches the status from the leader, unless this server is the leader. After a failure, it is unknown. */
  async fetchLeaderStatus(endpoints: RpcEndpoints): Promise<void> {
    if (this.#replicators.length > 0) return
    try {
      const { Types } = await endpoints.call(this.operation, ReplicationStatusRequest.of(), { internal: true })
      this.#leaderStatus = Object.fromEntries(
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
      this.forgetLeaderStatus()
      this.#dependencies.log.debug('failed to get the replication status from the leader', {
        error: errorMessageOf(error),
      })
    }
  }

  /** GET /v1/acl/replication. */
  get aclStatus(): ACLReplicationStatus {
    return aclReplicationStatus(this.#primaryDatacenter, new Map(Object.entries(this.status)))
  }

  #replicate<T extends ReplicatedRecord>(
    type: ReplicationSpec<T>,
    term: ReplicationFence,
    endpoints: RpcEndpoints,
    audit: ReplicatedTokenVerifier | undefined,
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
        // With a primary that runs Consul, their rounds succeed without a request.
        if (type.name === BLOCK_REPLICATION) return
        if (error === undefined) locator.replicationSucceeded()
        // Only network errors count as gateway failures. An ACL denial by the primary or a missing replication token
        // does not.
        else if (netError.is(error)) locator.replicationFailed()
        const { failingSinceWallMs } = replicator.status
        if (failingSinceWallMs !== undefined) audit?.replicationFailed(error, clock.wallMs() - failingSinceWallMs)
      },
    })
    this.#replicators.push(replicator)
    replicator.start()
  }
}

/**
 * Returns the replication token.
 * @throws REPLICATION_TOKEN_MISSING if none is set and the default policy is deny
 */
function replicationToken(acl: AclSettingsAndTokens): string {
  const token = acl.replicationToken()
  if (token === '' && acl.enabled && acl.defaultPolicy === 'deny') {
    throw federationError('REPLICATION_TOKEN_MISSING', {})
  }
  return token
}
