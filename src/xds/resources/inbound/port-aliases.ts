/**
 * During a name migration, a pod serves each application port under a flat and a qualified name. This module tells
 * which of them answers for the open connections of the other, once that name is removed.
 */
import { DEFAULT_NAMESPACE, foldCase, intentionNamespace, splitQualifiedName } from '#base'
import { type InboundPort, type ProxyConfig, podFactsIn } from '#mesh'
import { servedInboundPorts } from './inbound-groups.ts'

/** Whether a proxy is the sidecar of a pod whose cluster is in a name migration. */
export const isMigrating = ({ Config }: Pick<ProxyConfig, 'Config'>): boolean => podFactsIn(Config).isMigrating

/** Whether a name or wildcard matches flat names. */
export const isFlat = (source: string): boolean => intentionNamespace(source) === DEFAULT_NAMESPACE

/** Returns a service's name without its namespace. */
export const flatNameOf = (name: string): string => foldCase(splitQualifiedName(name).name)

/** Returns each port with the same port of another service; nothing outside a migration. */
export function portAliasesOf(config: ProxyConfig): readonly (readonly [port: InboundPort, alias: InboundPort])[] {
  if (config.Kind !== 'connect-proxy' || !isMigrating(config)) return []
  const ports = servedInboundPorts(config)
  return ports.flatMap((own) => {
    const others = ports.filter(({ port, service }) => port === own.port && service !== own.service)
    const [alias] = others.sort((a, b) => likeness(own, b) - likeness(own, a))
    return alias ? [[own, alias] as const] : []
  })
}

/** Several Services can share a port. The one with the same name wins, and then one with the other kind of name. */
function likeness(own: InboundPort, other: InboundPort): number {
  const [a, b] = [own.service.Service, other.service.Service]
  return (
    4 * Number(flatNameOf(a) === flatNameOf(b)) +
    2 * Number(isFlat(a) !== isFlat(b)) +
    Number(own.protocol === other.protocol)
  )
}
