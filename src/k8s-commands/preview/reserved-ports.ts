/**
 * Finds the application's ports that the sidecar would take. The webhook knows only the ports that a pod declares;
 * Services, probes and scrape annotations show more. No I/O.
 */
import {
  declaredTcpPorts,
  type MeshPod,
  parsePrometheusAnnotations,
  reservedPortMessage,
  sidecarPortsOf,
} from '#kubernetes'
import type { Finding } from '../cluster/finding.ts'
import { describeWorkload, hasSidecar, type Member, probedPorts } from './members.ts'

/**
 * Warns of each port that both the application and the sidecar need.
 * @param written - the member's pod before the dry run
 */
export function reservedPortFindings({ pod, options, ports }: Member, written: MeshPod): readonly Finding[] {
  const { own, metricsPorts } = sidecarPortsOf(options)
  const declared = declaredTcpPorts(written)
  const reserved = new Set([...own, ...metricsPorts, ...options.upstreams.map(({ port }) => port)])
  const used = [
    ...declared,
    ...ports.map(({ target }) => target),
    ...probedPorts(written).map(({ port }) => port),
    ...[parsePrometheusAnnotations(written)].flatMap((scraped) => scraped?.port ?? []),
  ]
  // Once a pod has joined, its probes, monitors and Services may refer to the sidecar on purpose.
  const conflicts = hasSidecar(written)
    ? declared.filter((port) => own.has(port))
    : used.filter((port) => reserved.has(port))
  return conflicts.map((port) => ({
    level: 'warning',
    what: describeWorkload(pod),
    text: reservedPortMessage(port),
    ...(metricsPorts.includes(port) && {
      hint: "if the port is the application's, move the sidecar's metrics with the annotation consul.hashicorp.com/prometheus-scrape-port",
    }),
  }))
}
