/**
 * What an operation is: a name on the wire, the shapes of its arguments and reply, where it runs, and one function.
 *
 * HTTP, DNS, the command line and other datacenters all end in the same operation. Routing, blocking, consistency,
 * shared answers and the facts about an answer come from the middleware (endpoints.ts); an operation only says what
 * it reads or does.
 */

import type { Reach } from '#acl'
import type { Clock, Logger, Random } from '#base'
import type {
  ACLTokenGetRequest,
  ACLTokenResponse,
  Kind,
  PrimaryRoots,
  QueryMeta,
  QueryOptions,
  QuerySource,
  Struct,
} from '#codec'
import type { LimitedLog } from '#net'
import type { ReadTx } from '#state'
import type { AclPort } from './acl-port.ts'
import type { CallState } from './grounds.ts'
import type { Ports, Router } from './ports.ts'
import type { AnswerArgs, Named } from './question-key.ts'
import type { Facts, FilteredReply, Rights, SharedRights } from './rights.ts'

/**
 * Where an operation runs:
 * - `datacenter`: in the one that `Datacenter` names, here if it is empty
 * - `primary`: in the primary, whatever `Datacenter` says
 * - `here`: always in the datacenter that was asked
 */
export type Scope = 'datacenter' | 'primary' | 'here'

/** Arguments of any operation; those that have a field `Datacenter` say with it where to go. */
export type RoutedArgs = object

/** Arguments of a read: where, and how it may be answered. */
export type ReadArgs = QueryOptions & { readonly Datacenter: string }

/** How arguments name the datacenter they are for. */
export interface DatacenterField<A> {
  get(args: A): string
  with(args: A, datacenter: string): A
}

/** See `callers`. No datacenter has such a name. */
export const ANY_DATACENTER = '*'

/** What reads and calls have in common. */
export interface OperationBase<A extends RoutedArgs, R> {
  /** As on the wire: `Catalog.ListNodes`. */
  readonly name: string
  readonly args: Struct<A>
  readonly reply: Kind<R>
  readonly scope: Scope
  /** Which datacenter `args` name, where that is not their field `Datacenter`. */
  readonly route?: DatacenterField<A>
  /** Whether it belongs to the primary though no datacenter, or this one, is named. */
  inPrimary?(args: A, facts: Facts): boolean
  /**
   * By what the datacenter is known that gave a reply, where the reply says what a token may do. In place of this datacenter only the
   * primary that it copies may say that.
   */
  sourceOf?(reply: R): PrimaryRoots | null
  /** Refuses callers that may not do it, before anything is read or written. @throws HanseError PERMISSION_DENIED */
  authorize?(args: A, rights: Rights, facts: Facts): void
  /** The token that it is judged by, where that is not `Token`. */
  bearer?(args: A): string
  /**
   * The datacenter whose servers alone may call it over the network, whatever token they show; `ANY_DATACENTER` for the
   * servers of all. Undefined: everyone who reaches the port may. What this server calls itself is never asked.
   */
  callers?(args: A, here: Pick<ReadContext, 'datacenter' | 'primaryDatacenter'>): string | undefined
  /** Refuses to send arguments to a datacenter whose servers would misread them. @throws HanseError */
  checkSent?(args: A, datacenter: string, ports: Ports): void
  /** Only the leader of the datacenter can answer: any other server passes it on. */
  readonly onLeader?: boolean
  /** Why everyone may do it, where neither `authorize` nor `filter` says who may. */
  readonly anyone?: string
}

/** What a read may know besides the tables. */
export interface ReadContext {
  readonly datacenter: string
  readonly primaryDatacenter: string
  /** Whether services may call each other that no intention is about. */
  readonly allowsWithoutIntention: boolean
  /** Returns the milliseconds since 1970. This is only for what ends by itself. */
  wallMs(): number
  /** Seconds from the asker to a node of this datacenter; undefined where that is not known, then nothing is sorted. */
  distancesFrom(source: QuerySource): ((node: string) => number) | undefined
}

/** What filters and sorting may use: nothing that the caller may not see. */
export interface SelectContext extends ReadContext {
  readonly tx: ReadTx
  readonly rights: SharedRights
}

/**
 * A question to the tables: blocking, shared answers and the facts about the answer come from the middleware.
 *
 * In this order: query() reads what the arguments name, filter() leaves out what the caller may not see, select() narrows
 * what is left as the caller wishes. So nobody learns anything by a wish about what is hidden from them, nor makes the
 * server work on it.
 */
export interface ReadOperation<A extends ReadArgs, R extends QueryMeta> extends OperationBase<A, R> {
  readonly access: 'read'
  readonly scope: 'datacenter' | 'here'
  /** Refuses arguments before anything is read. @throws HanseError */
  check?(args: A): void
  /**
   * Reads the reply. This is pure: the same tables and arguments give the same reply. Fields of QueryMeta are filled
   * in later.
   */
  query(tx: ReadTx, args: Named<A>, context: ReadContext): R
  /** Leaves out what the caller may not see. Pure, as the query. */
  filter?(reply: R, rights: SharedRights, args: Named<A>): FilteredReply<R>
  /**
   * How much the caller may see of what the arguments can name; all of it where this is absent. With less than all, every answer
   * says that something was left out, though there may be nothing; with nothing, it never changes. Otherwise hidden names could
   * be guessed: by that header, by an index that moves, by a wait that ends.
   */
  reach?(args: Named<A>, rights: SharedRights): Reach
  /** Reads all records that such a question can be about: for a caller that may see some, the index moves with any of them. */
  among?(tx: ReadTx): void
  /** Narrows and orders the rest. Pure, as the query. @throws HanseError FILTER_INVALID, FILTER_TOO_COSTLY */
  select?(reply: R, args: AnswerArgs<A>, context: SelectContext): R
}

/** What a call may use. */
export interface CallContext extends ReadContext {
  readonly state: CallState
  readonly router: Router
  readonly ports: Ports
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
  /** For warnings that a client can cause with every request. */
  readonly limitedLog: LimitedLog
  /** The shortest TTL that a session may have. */
  readonly minSessionTtlMs: number
  /** The largest value of a key, in bytes. */
  readonly maxValueBytes: number
  /** Who asks. */
  readonly rights: Rights
  readonly acl: AclPort
  /** From where the caller comes; empty for the server itself. */
  readonly remoteAddress: string
  /** Returns what the caller may do by now, for calls that have waited. @throws HanseError ACL_NOT_FOUND */
  rightsNow(): Rights | Promise<Rights>
  /** Returns the rights of another token than the caller's. @throws HanseError ACL_NOT_FOUND */
  rightsOf(token: string): Rights | Promise<Rights>
  /** Does `ACL.TokenRead` for the caller, wherever this datacenter's tokens are. */
  readToken(args: ACLTokenGetRequest): Promise<ACLTokenResponse>
  /** Aborted when the caller is gone. Asked for where it is needed: to make one costs something. */
  signal(): AbortSignal | undefined
  /** Puts one question to another datacenter; a token that is good only here stays here. @throws HanseError REMOTE_ERROR and the router's errors */
  ask<A, R>(wire: WireCall<A, R>, args: A, to: { datacenter: string; timeoutMs: number }): Promise<R>
}

/** What must be known to call an operation elsewhere. */
export interface WireCall<A, R> {
  readonly name: string
  readonly args: Kind<A>
  readonly reply: Kind<R>
}

/** A write, or a call that is not a question to the tables. */
export interface CallOperation<A extends RoutedArgs, R> extends OperationBase<A, R> {
  readonly access: 'write' | 'call'
  /**
   * Whether it acts outside of the store's transactions: it signs, sends or removes something. Then the store is asked first
   * whether the caller's rights still stand.
   */
  readonly beyondTables?: boolean
  /**
   * Whether `inPrimary` goes by a record that is not here. Another server may have just made it, so the store is asked before the
   * call is sent to the primary.
   */
  missesRecord?(args: A, facts: Facts): boolean
  run(context: CallContext, args: A): Promise<R>
}

/** A read, a write or another call, with the types of its arguments and reply. */
export type Operation<A extends ReadArgs, R extends QueryMeta> = ReadOperation<A, R> | CallOperation<A, R>

/** Any operation, for tables of them and for bytes from the wire. */
export type AnyOperation = ReadOperation<ReadArgs, QueryMeta> | CallOperation<RoutedArgs, unknown>

/** Declares a read; a function only so that types are inferred. */
export function readOperation<A extends ReadArgs, R extends QueryMeta>(
  operation: Omit<ReadOperation<A, R>, 'access'>,
): ReadOperation<A, R> {
  return { ...operation, access: 'read' }
}

/** Declares a write: it changes state, and is answered when that is durable. */
export function writeOperation<A extends RoutedArgs, R>(
  operation: Omit<CallOperation<A, R>, 'access'>,
): CallOperation<A, R> {
  return { ...operation, access: 'write' }
}

/** Declares a call that neither reads the tables alone nor writes them. */
export function callOperation<A extends RoutedArgs, R>(
  operation: Omit<CallOperation<A, R>, 'access'>,
): CallOperation<A, R> {
  return { ...operation, access: 'call' }
}
