/**
 * Builds the handler for a read route: query parameters → operation arguments → read plan.
 */
import type { Clock, Random } from '#base'
import type { QueryMeta, QueryOptions } from '#codec'
import type { ReadOperation } from '#endpoints'
import { isNamespaceName, qualifiedName } from '#mesh'
import type { FailureLog } from '#net'
import { apiError } from '../errors.ts'
import { parseReadOptions, type ReadOptions } from '../http/read-options.ts'
import {
  createReadPlan,
  type ReadHeaderOptions,
  type ReadPlanContext,
  type ReadResponseContent,
} from '../http/read-plan.ts'
import type { CachedReadHandler, ReadPlanRequest } from '../http/route.ts'
import type { WanTranslationContext } from '../wan-addresses.ts'

/** The dependencies available to route handlers. */
export interface RouteContext extends ReadPlanContext, Pick<WanTranslationContext, 'translateWanAddresses'> {
  /** The node that `?near=_agent` refers to. */
  readonly agentNode: string
  readonly clock: Clock
  readonly random: Random
  readonly failures: FailureLog
}

/** The arguments common to every read: the target datacenter, the token and the query options. */
export type CommonReadArgs = ReadOptions & { readonly Datacenter: string; readonly Token: string }

export interface ReadRouteOptions<A, R> extends ReadHeaderOptions {
  readonly operation: ReadOperation<A & QueryOptions & { readonly Datacenter: string }, R & QueryMeta>
  /** Builds the operation's arguments from the request. @throws HanseError for invalid parameters */
  readonly args: (
    request: ReadPlanRequest,
    target: CommonReadArgs,
  ) => A & QueryOptions & { readonly Datacenter: string }
  readonly present: (reply: R & QueryMeta, request: ReadPlanRequest) => ReadResponseContent
  /**
   * The cache key of the rendered response. It distinguishes routes and parameters that render the same reply
   * differently.
   */
  readonly format: string | ((request: ReadPlanRequest) => string)
}

export function createReadHandler<A, R>(context: RouteContext, options: ReadRouteOptions<A, R>): CachedReadHandler {
  const { operation, metaOnError = false, showsConsistency = false, showsMeta = true } = options
  return {
    kind: 'read',
    plan: (request) => {
      // Blocking queries are planned often, and V8 is slow to add fields to a spread object.
      const target = {
        Datacenter: request.datacenter || context.endpoints.datacenter,
        Token: request.token,
        ...parseReadOptions(request.query),
      }
      return createReadPlan<A, R>({
        context,
        operation,
        metaOnError,
        showsConsistency,
        showsMeta,
        args: options.args(request, target),
        pretty: request.pretty,
        format: typeof options.format === 'string' ? options.format : options.format(request),
        present: (reply) => options.present(reply, request),
      })
    },
  }
}

/** Returns the name after the route's prefix. @throws HanseError BAD_PARAMETER if it is empty */
export function requireNameInPath(request: { readonly rest: string }, missing: string): string {
  if (request.rest === '') throw apiError('BAD_PARAMETER', { text: missing })
  return request.rest
}

/** Returns the service name after the route's prefix, qualified with `?ns=`. @throws HanseError BAD_PARAMETER */
export function requireServiceName(request: ReadPlanRequest): string {
  const namespace = request.query.get('ns') ?? ''
  if (namespace !== '' && !isNamespaceName(namespace))
    throw apiError('BAD_PARAMETER', { text: 'Invalid value for ?ns: it must be the name of one namespace' })
  return qualifiedName(namespace.toLowerCase(), requireNameInPath(request, 'Missing service name'))
}
