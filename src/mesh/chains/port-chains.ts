/**
 * Compiles the discovery chain of a service whose protocol comes from a Kubernetes Service instead of a config entry.
 */
import { type CompiledDiscoveryChain, ServiceDefaults } from '#codec'
import type { ConfigEntrySource } from '../entries/entry-source.ts'
import { meshError } from '../errors.ts'
import { isL7Protocol } from '../names.ts'
import { compileDiscoveryChain } from './compile.ts'
import type { ChainCompileRequest } from './context.ts'

/** The kinds of entries that a TCP service leaves out. */
export const L7_KINDS: ReadonlySet<string> = new Set(['service-router', 'service-splitter'])

/** Returns a view of the entries in which every service has the given protocol. At L4, it has no routers or splitters. */
export function withUniformProtocol(source: ConfigEntrySource, Protocol: string): ConfigEntrySource {
  const get: ConfigEntrySource['get'] = (kind, name) => {
    if (L7_KINDS.has(kind) && !isL7Protocol(Protocol)) return undefined
    if (kind !== 'service-defaults') return source.get(kind, name)
    const defaults = source.get('service-defaults', name) ?? ServiceDefaults.of({ Name: name })
    // The cast is safe: the kind is service-defaults.
    return { ...defaults, Protocol } as never
  }
  return { get, all: (kind) => source.all(kind), isUnroutable: source.isUnroutable }
}

/** Returns a service's L7 ports in all datacenters; none if its service-defaults entry decides the protocol. */
export const declaredL7Ports = (source: ConfigEntrySource, service: string) =>
  source.get('service-defaults', service)?.Protocol
    ? []
    : (source.kubernetes?.portsOf(service) ?? []).filter(({ Protocol }) => isL7Protocol(Protocol))

/**
 * Compiles the chain of a service's main port. The protocols of its ports count only if the entries are invalid without
 * them, so that clients of Consul's API get Consul's result wherever there is one.
 *
 * @throws HanseError CHAIN_INVALID, CHAIN_TOO_LARGE
 */
export function compileServiceChain(source: ConfigEntrySource, request: ChainCompileRequest): CompiledDiscoveryChain {
  try {
    return compileDiscoveryChain(source, request)
  } catch (error) {
    const ports = meshError.is(error, 'CHAIN_INVALID') ? declaredL7Ports(source, request.service) : []
    const port = ports.find(({ Default }) => Default) ?? ports[0]
    if (port === undefined) throw error
    // This validates the routers and splitters, even if they apply only to other ports.
    const routed = compileDiscoveryChain(withUniformProtocol(source, port.Protocol), request)
    return port.Default ? routed : compileDiscoveryChain(withUniformProtocol(source, 'tcp'), request)
  }
}
