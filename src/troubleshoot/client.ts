/**
 * Queries the servers of any datacenter with the user's token. A denied or failed query is returned as a result, not
 * thrown.
 */
import { HanseError, isUnknownRpcMethod } from '#base'
import type { FederationStatus } from '#client'
import {
  type ConfigEntry,
  ConfigEntryQuery,
  EffectiveEntry,
  LocalEntryQuery,
  type ProxiesReply,
  type ProxiesRequest,
  type QueryMeta,
} from '#codec'
import {
  type CallOperation,
  type CallOptions,
  configEntry,
  type Endpoints,
  isDefaultIntentionAllow,
  type ReadOperation,
  type ReadOperationArgs,
} from '#endpoints'
import { netError } from '#net'
import { type FetchResult, fetchedValueOr } from './facts.ts'

/** Data sources other than the RPC endpoints. */
export interface TroubleshootSources {
  /** The proxies that are connected to a datacenter's servers. */
  proxies(args: ProxiesRequest, caller: CallOptions): Promise<ProxiesReply>
  /** A datacenter's view of the federation. */
  federationStatus(datacenter: string, caller: CallOptions): Promise<FederationStatus>
}

/** Runs queries on behalf of one user. */
export class TroubleshootClient {
  readonly datacenter: string
  readonly primaryDatacenter: string
  readonly allowsWithoutIntention: boolean
  readonly #endpoints: Endpoints
  readonly #caller: CallOptions
  readonly #others: TroubleshootSources
  /**
   * Whether the user is anonymous under a default deny policy. Servers then filter results without setting
   * `ResultsFilteredByACLs`.
   */
  readonly #isAnonymous: boolean

  private constructor(endpoints: Endpoints, caller: CallOptions, others: TroubleshootSources, isNobody: boolean) {
    this.datacenter = endpoints.datacenter
    this.primaryDatacenter = endpoints.primaryDatacenter
    this.allowsWithoutIntention = isDefaultIntentionAllow(endpoints.acl)
    this.#endpoints = endpoints
    this.#caller = caller
    this.#others = others
    this.#isAnonymous = isNobody
  }

  /** Creates a client that queries with the user's token. Throws ACL_NOT_FOUND if the token is unknown. */
  static async for(
    endpoints: Endpoints,
    caller: CallOptions,
    others: TroubleshootSources,
  ): Promise<TroubleshootClient> {
    const { authenticated } = await endpoints.permissionsOf(caller.token ?? '', caller.remoteAddress)
    const { enabled, defaultPolicy } = endpoints.acl
    return new TroubleshootClient(endpoints, caller, others, enabled && defaultPolicy === 'deny' && !authenticated)
  }

  read<A extends ReadOperationArgs, R extends QueryMeta, T>(
    operation: ReadOperation<A, R>,
    args: A,
    read: (reply: R) => T,
  ): Promise<FetchResult<T>> {
    return settle(
      async () => {
        const reply = await this.#endpoints.call(operation, args, this.#caller)
        const isPartial = reply.ResultsFilteredByACLs || this.hidesFrom(args.Datacenter, operation.name)
        return { value: read(reply), isPartial }
      },
      this.#refusalHint(operation.name, args),
    )
  }

  call<A extends object, R, T>(
    operation: CallOperation<A, R>,
    args: A,
    read: (reply: R) => T,
  ): Promise<FetchResult<T>> {
    return settle(
      async () => {
        const reply = await this.#endpoints.call(operation, args, this.#caller)
        return { value: read(reply), isPartial: false }
      },
      this.#refusalHint(operation.name, args),
    )
  }

  /** Returns the entry that a datacenter applies, or undefined if it has none or the query fails. */
  async entry(Kind: string, Name: string, Datacenter: string): Promise<EffectiveEntry | undefined> {
    const query = { Kind, Name, Datacenter }
    const found = await this.read(
      configEntry.listEffectiveEntries,
      LocalEntryQuery.of(query),
      ({ Entries }) => Entries?.[0],
    )
    if ('value' in found) return found.value
    // Consul has only the federation's entries.
    if (!isUnknownRpcMethod(found.error)) return undefined
    const Entry = fetchedValueOr(
      await this.read(configEntry.get, ConfigEntryQuery.of(query), ({ Entry }) => Entry),
      null,
    )
    return Entry ? EffectiveEntry.of({ Entry, Origin: 'federation' }) : undefined
  }

  /** Lists the entries of a kind that a datacenter applies. */
  entries(Kind: string, Datacenter: string): Promise<FetchResult<readonly ConfigEntry[]>> {
    const query = LocalEntryQuery.of({ Kind, Datacenter })
    return this.read(configEntry.listEffectiveEntries, query, ({ Entries }) =>
      (Entries ?? []).map(({ Entry }) => Entry),
    )
  }

  proxies(args: ProxiesRequest): Promise<FetchResult<ProxiesReply>> {
    return settle(async () => {
      return { value: await this.#others.proxies(args, this.#caller), isPartial: this.hidesFrom(args.Datacenter) }
    })
  }

  federationStatus(datacenter: string): Promise<FetchResult<FederationStatus>> {
    return settle(async () => {
      return { value: await this.#others.federationStatus(datacenter, this.#caller), isPartial: false }
    })
  }

  /** Whether a datacenter may filter results for this user without saying so. */
  hidesFrom(datacenter: string, operation?: string): boolean {
    return this.#isAnonymous || this.#isUnknownIn(datacenter, operation)
  }

  /** Whether the token is local, so that a datacenter takes this query for an anonymous one. */
  #isUnknownIn(datacenter: string, operation: string | undefined): boolean {
    return this.#endpoints.localTokenNote(this.#caller.token ?? '', datacenter, operation) !== undefined
  }

  #refusalHint(operation: string, args: object): string | undefined {
    const there = 'Datacenter' in args ? String(args.Datacenter) : ''
    if (!this.#isUnknownIn(there, operation)) return undefined
    return `ask ${there} with a token of its own, or the primary with a global token`
  }
}

async function settle<T>(query: () => Promise<FetchResult<T>>, refusalHint?: string): Promise<FetchResult<T>> {
  try {
    return await query()
  } catch (error) {
    // Failed queries throw a HanseError. Any other error is a bug, so rethrow it.
    if (!(error instanceof HanseError)) throw error
    const hint = error.status === 403 ? refusalHint : undefined
    return { error, isUnknownDatacenter: netError.is(error, 'NO_PATH_TO_DATACENTER'), hint }
  }
}
