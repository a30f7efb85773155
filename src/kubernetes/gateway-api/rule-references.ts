/**
 * The lookups that translating a route's rule needs, and the error with which it fails.
 */
import type { GatewayTarget, JwtRequirement } from '#codec'
import type { Condition } from './objects.ts'
import type { RouteBackendRef } from './route-objects.ts'

/** The error for a rule that cannot be served. */
export class InvalidRuleError extends Error {
  /** The reason of the condition that reports the problem. */
  readonly reason: string

  constructor(message: string, reason = 'UnsupportedValue') {
    super(message)
    this.reason = reason
  }
}

export interface RuleBackendResolver {
  targetOf(backend: RouteBackendRef): GatewayTarget
  /** Returns the requirement of a RouteAuthFilter in the route's namespace. */
  jwtOf(filter: string): JwtRequirement
  /** Reports an unresolvable reference as a `ResolvedRefs=False` condition. */
  report(problem: Condition): void
}
