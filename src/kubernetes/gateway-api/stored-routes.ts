/**
 * Recovers routes from their records, for a controller that may not list them. They are planned as held routes, so
 * they still need their parents and ReferenceGrants. No I/O.
 */
import type { KubernetesRoute } from '#codec'
import type { RouteKind } from '#mesh'
import type { Route } from './route-objects.ts'
import { listenerSetOf, type UnknownKinds } from './unknown-kinds.ts'

export const recoverRoutes = (kind: RouteKind, unknown: UnknownKinds): readonly Route[] =>
  [...unknown.stored.routes.values()].filter(({ Kind }) => Kind === kind).map((each) => recoverRoute(each, unknown))

function recoverRoute(record: KubernetesRoute, unknown: UnknownKinds): Route {
  const metadata = { name: record.Name, namespace: record.Namespace, creationTimestamp: record.CreatedAt }
  const { uid, generation, spec } = parseSource(record.Source)
  if (spec) return { metadata: { ...metadata, uid, generation }, spec }
  // The parents are enough to apply a listener's `allowedRoutes` to a record without a spec.
  const parentRefs = (record.Gateways ?? []).map(({ Gateway, Listener }) => {
    const { Namespace: namespace = '', Name: name = '' } = unknown.storedGateway(Gateway) ?? {}
    const set = listenerSetOf(Listener)
    const sectionName = Listener.split('/').at(-1) ?? ''
    return set ? { kind: 'ListenerSet', ...set, sectionName } : { namespace, name, sectionName }
  })
  return { metadata, spec: { parentRefs, hostnames: record.Hostnames ?? [], rules: [{}] } }
}

function parseSource(source: string) {
  try {
    return JSON.parse(source) ?? {}
  } catch {
    return {}
  }
}
