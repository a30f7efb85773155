/**
 * Keeps a Service's main port the same while ports are added or reordered. No I/O.
 *
 * Callers reach the main port without naming it, and learn of a change at another time than the pods' sidecars. If the
 * role moved to another port, their calls and open connections would move with it.
 */
import type { KubernetesService } from '#codec'
import { isHeadless } from './service-index.ts'
import { tcpPortsOf } from './service-ports.ts'
import type { TrimmedKubeService } from './trimmed-objects.ts'

/** Moves the main port of the Service's stored record to the front. Returns the same object if it is there already. */
export function withMainPortFirst(
  service: TrimmedKubeService,
  stored: readonly KubernetesService[],
): TrimmedKubeService {
  const known = stored.find(({ AppliesToVirtualIPs }) => AppliesToVirtualIPs)?.Ports?.find(({ Default }) => Default)
  // Only a record with defaults 0.3 has port names. Before, users chose the main port by its position.
  if (!known?.PortName) return service
  const ports = tcpPortsOf(service)
  const main =
    ports.find(({ name, port }) => [name, String(port)].includes(known.PortName)) ??
    // The record of a headless Service lists target ports.
    ports.find(({ targetPort }) => isHeadless(service) && targetPort === known.Port) ??
    ports.find(({ port }) => port === known.Port)
  if (main === undefined || main === ports[0]) return service
  const others = (service.spec?.ports ?? []).filter((each) => each !== main)
  return { ...service, spec: { ...service.spec, ports: [main, ...others] } }
}
