/**
 * Gateways tell services apart by TLS server name, and two services can have the same one: `Wiki` and `wiki`, or the service
 * `v1.wiki` and the subset `v1` of `wiki`. Envoy would reject the listener or the clusters of all services for that.
 */
import { serverNameProblem } from '../entries/envoy/values.ts'

/**
 * The targets that keep their server name. Names that Envoy rejects are left out. Of equal names, that of the service with the
 * shorter name stays: a subset or a port is in its service's namespace, and a new subset cannot be written over a service.
 *
 * @param targets - of services with names of equal length, the first stays
 */
export function withDistinctServerNames<T extends { readonly SNI: string }>(
  targets: readonly T[],
  serviceOf: (target: T) => string,
): readonly T[] {
  const owners = new Map<string, T>()
  for (const target of targets) {
    if (serverNameProblem(target.SNI) !== undefined) continue
    const name = target.SNI.toLowerCase()
    const owner = owners.get(name)
    if (owner === undefined || serviceOf(target).length < serviceOf(owner).length) owners.set(name, target)
  }
  return owners.size === targets.length
    ? targets
    : targets.filter((each) => owners.get(each.SNI.toLowerCase()) === each)
}
