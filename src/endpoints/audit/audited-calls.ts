/**
 * Connects the dispatcher to the audit log: decides which calls are recorded, and identifies each call's client and
 * target object.
 */
import { decode } from '#codec'
import type { State } from '#state'
import { isTokenLookupBySecret, selectRequestToken, type TokenSelector, tokenFromArgs } from '../addressing.ts'
import type { CallOptions, RpcCallerContext } from '../endpoints-options.ts'
import type { AnyOperation, OperationArgs } from '../operation.ts'
import type { AclPermissions } from '../permissions.ts'
import type { AuditActor, AuditLog } from './audit-log.ts'
import {
  auditTargetFromReply,
  auditTargetFromRequest,
  isAuditedOperation,
  isMutatingCall,
  isTokenlessOperation,
} from './audited-operations.ts'

type Caller = CallOptions & Partial<RpcCallerContext>

export interface RpcAuditorDependencies {
  readonly audit?: AuditLog | undefined
  readonly state: State
  readonly permissionsOf: (operation: string, token: string, caller: Caller) => Permissions
  /** Returns the datacenter that a call is forwarded to. */
  readonly forwardingTarget: (operation: AnyOperation, args: OperationArgs) => string | undefined
}

type Permissions = AclPermissions | Promise<AclPermissions>

/**
 * Returns the identity to log for a caller: its datacenter if it used a member credential, otherwise its token's
 * accessor ID and user.
 */
export function resolveAuditActor(permissions: Permissions): AuditActor | Promise<AuditActor> {
  if (permissions instanceof Promise) return permissions.then(resolveAuditActor)
  if (permissions.member !== undefined) return { member: permissions.member }
  const { accessor, user } = permissions
  return { accessor: accessor || undefined, ...(user && { subject: user.Subject, user: user.Name || undefined }) }
}

/** Records the RPC calls that one server handles in the audit log. */
export class RpcAuditor {
  readonly #dependencies: RpcAuditorDependencies

  constructor(dependencies: RpcAuditorDependencies) {
    this.#dependencies = dependencies
  }

  /** Whether clients' calls of an operation are recorded. Such calls must not be served from a response cache. */
  covers({ name }: Pick<AnyOperation, 'name'>): boolean {
    return this.#dependencies.audit !== undefined && isAuditedOperation(name)
  }

  /**
   * Runs a call, and records it if its operation is audited. A read without a remote address is not recorded, because
   * it is internal to the server (a watch for a proxy, for example).
   *
   * @param run - returns the reply, which is encoded if the caller came over RPC
   */
  run<R>(operation: AnyOperation, args: OperationArgs, caller: Caller, run: () => Promise<R>): Promise<R> {
    const { audit, state, permissionsOf, forwardingTarget } = this.#dependencies
    if (audit === undefined || !isAuditedOperation(operation.name)) return run()
    const isWrite = isMutatingCall(operation, args)
    if (!isWrite && caller.remoteAddress === undefined) return run()
    const isAccessor = (id: string) => attempt(() => state.read((tx) => tx.aclTokens.get(id)).value) !== undefined
    const named = auditTargetFromRequest(operation.name, args, isAccessor)
    const request = {
      operation: operation.name,
      isWrite,
      client: caller.remote ?? caller.remoteAddress,
      via: caller.callerDatacenter,
      forwardedTo: attempt(() => forwardingTarget(operation, args)),
      actor: () => {
        if (caller.internal) return { internal: true as const }
        return isTokenlessOperation(operation.name, args)
          ? {}
          : resolveAuditActor(permissionsOf(operation.name, presentedToken(operation, args), caller))
      },
    }
    return audit.record(request, run, (reply) => {
      const isEncoded = Buffer.isBuffer(reply)
      // Do not decode the reply of a read: it may be a large list, which identifies no single object to log.
      if (reply === undefined || (isEncoded && !isWrite)) return named
      return {
        ...named,
        ...auditTargetFromReply(
          operation.name,
          isEncoded ? attempt(() => decode(operation.reply, reply)) : reply,
          isWrite,
        ),
      }
    })
  }
}

/**
 * Returns the credential that identifies a caller. Some operations check it themselves, and the dispatcher authorizes
 * those as anonymous.
 */
function presentedToken(operation: TokenSelector<OperationArgs>, args: OperationArgs): string {
  if (isTokenLookupBySecret(args)) return args.TokenID
  return selectRequestToken(operation, args) || tokenFromArgs(args)
}

/** Looks up one detail of an audit line. A malformed request or reply loses that detail, but never the line. */
function attempt<T>(lookup: () => T): T | undefined {
  try {
    return lookup()
  } catch {
    return undefined
  }
}
