/**
 * Keeps a Service's main port, and the sidecars' names for its other ports, while ports are added, reordered, renamed
 * or removed. No I/O.
 *
 * Callers learn of a change at another time than the pods' sidecars. In between, they would ask for a name that no
 * sidecar serves, or reach another port as the main port.
 */
import type { KubernetesService, KubernetesServicePort } from '#codec'
import { isHeadless } from './service-index.ts'
import { portNameOf, tcpPortsOf } from './service-ports.ts'
import type { ServicePortSpec, TrimmedKubeService } from './trimmed-objects.ts'

/** Finds a stored port in the Service, by name and then by number. */
function currentPortOf(service: TrimmedKubeService, known: KubernetesServicePort): ServicePortSpec | undefined {
  const ports = tcpPortsOf(service)
  return (
    ports.find(({ name, port }) => [name, String(port)].includes(known.PortName)) ??
    // The record of a headless Service lists target ports.
    ports.find(({ targetPort }) => isHeadless(service) && targetPort === known.Port) ??
    ports.find(({ port }) => port === known.Port)
  )
}

/** No container port can have this name. */
const NO_TARGET = '(removed)'

export type PortTarget = NonNullable<ServicePortSpec['targetPort']>

const targetOf = ({ targetPort, port }: ServicePortSpec): PortTarget => targetPort || port

/** Returns the main port's target in a result of withStablePorts(), unless that port was removed. */
export const mainTargetOf = (service: TrimmedKubeService): PortTarget | undefined =>
  tcpPortsOf(service)
    .slice(0, 1)
    .map(targetOf)
    .find((each) => each !== NO_TARGET)

/**
 * Returns a stand-in for a removed main port, which leads nowhere. Otherwise its callers would reach the next port, such as
 * an admin port. A new first port replaces the main port, and a headless Service offers every port of its pods anyway.
 */
function removedMainPortOf(
  service: TrimmedKubeService,
  known: readonly KubernetesServicePort[],
  { PortName: name, Port: port, Protocol: appProtocol }: KubernetesServicePort,
): ServicePortSpec | undefined {
  const [first] = tcpPortsOf(service)
  if (!first || isHeadless(service) || !known.some((each) => currentPortOf(service, each) === first)) return undefined
  return { name, port, targetPort: NO_TARGET, ...(appProtocol && { appProtocol }) }
}

/**
 * Moves the main port of the Service's stored record to the front, and gives renamed ports their `sidecarName`. Returns
 * the same object if nothing changes.
 *
 * @param mainTarget - the main port's last known target. A port with that target succeeds a removed main port.
 */
export function withStablePorts(
  service: TrimmedKubeService,
  stored: readonly KubernetesService[],
  mainTarget: PortTarget | undefined,
): TrimmedKubeService {
  // A stored record may lack port names. The Service's first port is then its main port.
  const known = stored.find(({ AppliesToVirtualIPs }) => AppliesToVirtualIPs)?.Ports?.filter(({ PortName }) => PortName)
  if (!known?.length) return service
  const ports = service.spec?.ports ?? []
  const knownMain = known.find(({ Default }) => Default)
  const main =
    knownMain &&
    (currentPortOf(service, knownMain) ??
      tcpPortsOf(service).find((each) => targetOf(each) === mainTarget) ??
      removedMainPortOf(service, known, knownMain))
  const ordered = !main || main === tcpPortsOf(service)[0] ? ports : [main, ...ports.filter((each) => each !== main)]
  const stable = ordered.map((spec) => {
    const before =
      known.find(({ PortName }) => PortName === portNameOf(spec)) ??
      known.find((each) => currentPortOf(service, each) === spec)
    if (!before || before.Default || before.Name === '') return spec
    const isInUse = ports.some((each) => [portNameOf(each), each.sidecarName].includes(before.Name))
    return isInUse ? spec : { ...spec, sidecarName: before.Name }
  })
  return stable.every((spec, at) => spec === ports[at])
    ? service
    : { ...service, spec: { ...service.spec, ports: stable } }
}
