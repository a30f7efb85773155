/**
 * Decides whether a proxy may call a route's backend that has no sidecar to enforce intentions.
 */
import { checkEnforcedIntention, configEntrySourceForReads, readEgressMode } from '#endpoints'
import { findServiceGuard, type UpstreamContext } from '#mesh'
import type { ReadTx } from '#state'

/**
 * Returns the decision for each backend. L7 permissions, JWTs and required extensions count as a deny, because nothing
 * would check them.
 *
 * @param parent - the Service that a sidecar's application has called; undefined for a gateway
 */
export const plaintextCallPredicate =
  (tx: ReadTx, { proxy, datacenter }: UpstreamContext, defaultAllow: boolean, parent?: string) =>
  (backend: string): boolean => {
    const source = parent === undefined ? proxy.Service : proxy.Proxy.DestinationServiceName
    const isAllowed = (destination: string) => {
      const { allowed, intention } = checkEnforcedIntention(tx, { source, destination, datacenter, defaultAllow })
      const guard = findServiceGuard(configEntrySourceForReads(tx).get('service-defaults', destination))
      return allowed && !intention?.JWT && !guard
    }
    // A namespace's label applies only to its sidecars.
    const isMeshOnly = readEgressMode(tx, parent === undefined ? { ...proxy, Meta: null } : proxy) === 'enforce'
    return !isMeshOnly && (parent === undefined || isAllowed(parent)) && isAllowed(backend)
  }
