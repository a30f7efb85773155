/**
 * Preserves the datacenter of a caller's certificate when a follower forwards the call to its leader.
 *
 * The leader sees only the follower's certificate. So the follower appends the caller's datacenter to the method name
 * (`ConnectCA.SignIntermediate@dc2`), and the leader accepts that suffix from the servers of its own datacenter only.
 */
import { foldCase } from '#base'
import type { RpcCallerContext } from './endpoints-options.ts'
import { endpointError } from './errors.ts'

const SEPARATOR = '@'

/** Returns the method name with which a follower forwards another datacenter's call. */
export function appendCallerDatacenter(method: string, datacenter: string): string {
  return `${method}${SEPARATOR}${datacenter}`
}

/** Returns the operation's name, without the caller's datacenter. */
export function stripCallerDatacenter(method: string): string {
  const at = method.indexOf(SEPARATOR)
  return at < 0 ? method : method.slice(0, at)
}

/**
 * Returns the context of the original caller.
 * @throws SERVERS_ONLY if anyone but a server of this datacenter claims to forward a call
 */
export function resolveOriginalCaller(method: string, context: RpcCallerContext, datacenter: string): RpcCallerContext {
  const operation = stripCallerDatacenter(method)
  if (operation === method) return context
  if (!context.isServerOf?.(datacenter)) {
    throw endpointError('SERVERS_ONLY', { operation, datacenter, remote: context.remote })
  }
  const callerDatacenter = foldCase(method.slice(operation.length + SEPARATOR.length))
  return {
    ...context,
    callerDatacenter,
    isServerOf: (name) => name === undefined || foldCase(name) === callerDatacenter,
  }
}
