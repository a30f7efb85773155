/**
 * The step of `hanse k8s federate` that waits for a load balancer, and says early what to do if none comes.
 */
import { type ControllerSettings, isOutboundOnly, type Service } from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import { listObjectsIfAllowed } from '../cluster/mesh-pods.ts'
import { type InstallDependencies, waitFor } from '../helm/install.ts'
import { isLoadBalancerPending, readGatewayService } from '../platforms/gateway-service.ts'
import { NODE_PORT_VALUES } from '../platforms/table.ts'
import type { KubeEvent } from '../status/pod-status.ts'

const HINT_AFTER_MS = 15_000
const MAX_EVENTS = 3
const MAX_EVENT_LENGTH = 500

export interface FederateDependencies extends InstallDependencies {
  readonly warn: (line: string) => void
}

/** Returns at once if the gateways' address does not come from a load balancer. @throws STEP_TIMEOUT */
export async function waitForLoadBalancer(
  role: 'primary' | 'secondary' | 'acceptor' | 'dialer',
  settings: ControllerSettings,
  tools: ClusterTools,
  dependencies: FederateDependencies,
): Promise<void> {
  const { release, meshGateway } = settings
  if (isOutboundOnly(settings) || meshGateway.wanAddress.source !== 'Service') return
  const { clock, warn } = dependencies
  const hintAtMs = clock.nowMs() + HINT_AFTER_MS
  let hasWarned = false
  const assertHasAddress = async () => {
    const service = await readGatewayService(release, tools)
    if (service === undefined || !isLoadBalancerPending(service)) return
    const report = await describePending(role, service, tools)
    if (!hasWarned && clock.nowMs() >= hintAtMs) {
      hasWarned = true
      warn(`Warning: ${tools.name}: ${report}`)
    }
    throw new Error(report)
  }
  await waitFor(`the load balancer in ${tools.name}`, assertHasAddress, dependencies)
}

async function describePending(role: string, { metadata }: Service, tools: ClusterTools): Promise<string> {
  const selector = `--field-selector=involvedObject.uid=${metadata.uid}`
  const events = (await listObjectsIfAllowed<KubeEvent>(tools, 'events', selector))
    .toSorted((one, other) => (one.lastTimestamp ?? '').localeCompare(other.lastTimestamp ?? ''))
    .slice(-MAX_EVENTS)
    .map(({ reason = '', message = '' }) => `event: ${reason}: ${message}`.replace(/\p{Cc}+/gu, ' '))
    .map((line) => line.slice(0, MAX_EVENT_LENGTH))
  // Plain -set would also move the other cluster's gateway, which may be working.
  const flags = Object.entries(NODE_PORT_VALUES).map(([path, value]) => `-${role}-set ${path}=${value}`)
  return [
    `the load balancer of Service "${metadata.name}" is still pending`,
    ...(events.length > 0
      ? events
      : ['the Service has no Events, so the cluster may have no load balancer controller']),
    `hint: a cloud can take a few minutes. To use the nodes' addresses instead, run the command again with: ${flags.join(' ')}`,
    ...(role === 'secondary' ? ['hint: if other clusters cannot connect to this one, pass -outbound-only'] : []),
  ].join('\n  ')
}
