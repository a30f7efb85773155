/**
 * Joins the implicit upstreams of several services. Their order decides between equally old claims to an address, and
 * between clusters of one name, so it must be the same in every release.
 */
import { foldCase, ObjectIdentityMemo, splitQualifiedName } from '#base'
import type { ImplicitUpstream } from '#codec'
import { joinServiceAndPodHostName, joinServiceAndPortName, upstreamId } from '../names.ts'
import type { ImplicitUpstreamRoute } from './implicit-routes.ts'
import type { TransparentProxyInputs } from './transparent.ts'

const sortKeys = new ObjectIdentityMemo<string>()

/** Virtual IPs by name, then ServiceImports, then the ports that Gateway API routes have split off. */
function sortKeyOf({ id, clusterSet, called }: ImplicitUpstreamRoute, here: string): string {
  const { Service, Host, Port, Datacenter } = called
  if (clusterSet) {
    const { namespace, name } = splitQualifiedName(Service)
    return `1${namespace}/${name}`
  }
  const name = upstreamId(joinServiceAndPortName(joinServiceAndPodHostName(Service, Host), Port), Datacenter, here)
  return `${id.includes('?parent=') ? 2 : 0}${foldCase(name)}`
}

/** Returns the wanted upstreams of all services as one list. */
export function joinImplicitUpstreams(
  services: readonly TransparentProxyInputs[],
  here: string,
  isWanted: (called: ImplicitUpstream) => boolean,
): TransparentProxyInputs {
  const all = services
    .flatMap(({ routes, upstreams }) =>
      routes.map((route, at) => ({
        route,
        built: upstreams[at]!,
        key: sortKeys.get([route], () => sortKeyOf(route, here)),
      })),
    )
    .filter(({ route }) => isWanted(route.called))
    .sort((a, b) => Number(a.key > b.key) - Number(a.key < b.key))
  return { routes: all.map(({ route }) => route), upstreams: all.map(({ built }) => built) }
}
