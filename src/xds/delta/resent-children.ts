/**
 * Chooses the EDS or RDS resources to send again after an update of their cluster or listener.
 *
 * An updated cluster always waits for its endpoints. An updated listener reuses the route configurations of the listener
 * that it replaces, unless their config source has changed. That can happen to the small listeners that escape hatches
 * replace, so those get their routes again. The outbound listener must not, because it has a route configuration for
 * every upstream.
 */
import type { EncodedResource } from './types.ts'

/** The largest number of route configurations that is sent again although Envoy has them. */
export const MAX_RESENT_ROUTES = 16

/** The children that a listener adds to the version that it replaced last, which is the same for most streams. */
const additions = new WeakMap<EncodedResource, { readonly since: string; readonly names: readonly string[] }>()

/** @param replaced - the listener that Envoy is known to have under this name */
export function childrenToResend(resource: EncodedResource, replaced: EncodedResource | undefined): readonly string[] {
  if (!replaced || resource.children.length <= MAX_RESENT_ROUTES) return resource.children
  const known = additions.get(resource)
  if (known?.since === replaced.version) return known.names
  const kept = new Set(replaced.children)
  const names = resource.children.filter((name) => !kept.has(name))
  additions.set(resource, { since: replaced.version, names })
  return names
}
