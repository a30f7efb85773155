/**
 * Finds the names under which intentions protect a pod's ports. A pod has its identity and a name for each of its
 * Services, but a setting under one name acts on the port.
 */
import { foldCase } from '#base'
import type { NodeService } from '#codec'
import { podFactsOf } from '../pod-facts.ts'
import { applicationPortsOf } from '../proxy-config/port-intentions.ts'

/** The sidecar registrations of one pod. */
export type PodSidecars = readonly NodeService[]

const namesOf = (proxy: NodeService) => [proxy.Proxy.DestinationServiceName, ...podFactsOf(proxy).earlierDestinations]

function decidesPort(proxy: NodeService, port: number): boolean {
  const { isFixedIdentity, identityScope } = podFactsOf(proxy)
  return (isFixedIdentity && identityScope !== 'service') || applicationPortsOf({ proxy }).includes(port)
}

/** Returns the services whose intentions decide the calls to a port of a pod. */
export const namesOnPort = (pod: PodSidecars, port: number): readonly string[] =>
  pod.filter((proxy) => decidesPort(proxy, port)).flatMap(namesOf)

/** Another name of some of a service's pods. */
export interface OtherName {
  readonly name: string
  /** Whether its intentions decide the calls to one of the service's ports. */
  readonly sharesPort: boolean
  /** The exposed ports whose calls its intentions decide. */
  readonly exposedPorts: readonly number[]
}

/** Returns the other names of a service's pods, sorted. @param exposed - the ports of the service's exposed paths */
export function otherNamesOf(
  service: string,
  pods: readonly PodSidecars[],
  exposed: readonly number[],
): readonly OtherName[] {
  const isOwn = (name: string) => foldCase(name) === foldCase(service)
  const found = new Map<string, OtherName>()
  for (const pod of pods) {
    const ports = pod.flatMap((proxy) =>
      isOwn(proxy.Proxy.DestinationServiceName) ? applicationPortsOf({ proxy }) : [],
    )
    for (const proxy of pod) {
      for (const name of namesOf(proxy).filter((each) => !isOwn(each))) {
        const known = found.get(name)
        const sharesPort = known?.sharesPort || ports.some((port) => decidesPort(proxy, port))
        const exposedPorts = exposed.filter((port) => known?.exposedPorts.includes(port) || decidesPort(proxy, port))
        found.set(name, { name, sharesPort, exposedPorts })
      }
    }
  }
  return [...found.values()].sort((a, b) => (a.name < b.name ? -1 : 1))
}
