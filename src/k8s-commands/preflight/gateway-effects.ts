/**
 * The preflight check that names the gateways whose pods an upgrade stops, and the connections that this cuts.
 */
import { isDeepStrictEqual } from 'node:util'
import { errorMessageOf, formatDuration, NS_PER_SECOND } from '#base'
import type { KubeObject } from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import type { Finding } from '../cluster/finding.ts'
import { componentOf, listGatewayObjects } from '../cluster/gateway-workloads.ts'

export const GATEWAYS_CHECK = 'gateways'
/** The code of a finding about an API gateway. The controller changes those, after Helm has returned. */
export const API_GATEWAY_STOPS = 'API_GATEWAY_STOPS'

/** The fields of a gateway's Deployment that decide how its pods stop. */
export interface GatewayDeployment extends KubeObject {
  readonly spec: {
    readonly replicas?: number
    readonly strategy?: { readonly type?: string; readonly rollingUpdate?: { readonly maxSurge?: number | string } }
    readonly template: {
      readonly spec: {
        readonly terminationGracePeriodSeconds?: number
        readonly containers: readonly { readonly lifecycle?: { readonly preStop?: object } }[]
      }
    }
  }
}

/** The manifests of a release, and the controller's settings in them. */
interface Manifests {
  readonly settings: { readonly release: string; readonly apiGateways: { readonly manifests: readonly unknown[] } }
  readonly objects: readonly KubeObject[]
}

const CONNECTIONS: Readonly<Record<string, string>> = {
  'mesh-gateway': 'TCP connections and streams between clusters',
  'ingress-gateway': "clients' TCP connections, WebSockets and streams",
  'api-gateway': "clients' TCP connections, WebSockets and streams",
  'terminating-gateway': 'TCP connections and streams to external services',
}

/** The grace period from which a pod can be said to wait for its connections. */
const WAITING_SECONDS = 300

const isDeployment = (object: unknown): object is GatewayDeployment =>
  typeof object === 'object' && object !== null && 'kind' in object && object.kind === 'Deployment'

/** Describes how the running pods stop. They have the hook and the grace period of the release that created them. */
function describeStop(running: GatewayDeployment, isRecreated: boolean): string {
  const { terminationGracePeriodSeconds = 30, containers } = running.spec.template.spec
  const connections = CONNECTIONS[componentOf(running)]
  if (!containers[0]?.lifecycle?.preStop) return `that cuts ${connections} at once`
  const limit = formatDuration(terminationGracePeriodSeconds * NS_PER_SECOND)
  if (terminationGracePeriodSeconds < WAITING_SECONDS) return `that cuts ${connections} within ${limit}`
  // The controller lets no pod wait whose replacement would wait for it.
  return isRecreated
    ? `that cuts ${connections}`
    : `the old pods wait up to ${limit} for ${connections}, and then cut those that remain`
}

/**
 * Says what an upgrade does to a gateway's pods; undefined if they keep running. No I/O.
 *
 * @param next - the Deployment after the upgrade; undefined if the gateway is turned off
 */
export function describeGatewayChange(
  running: GatewayDeployment,
  next: GatewayDeployment | undefined,
  isReplaced: boolean,
): string | undefined {
  const { replicas: count = 1 } = running.spec
  const { replicas = count, strategy } = next?.spec ?? { replicas: 0 }
  if (count === 0 || (!isReplaced && replicas >= count)) return undefined
  const isRecreated = strategy?.type === 'Recreate'
  const stop = describeStop(running, isRecreated)
  if (replicas === 0) return `is ${next ? 'scaled to 0' : 'turned off'}, so all calls through it fail`
  if (!isReplaced) return `loses ${count - replicas} of its ${count} pods: ${stop}`
  const stopsFirst = isRecreated || (strategy?.rollingUpdate?.maxSurge === 0 && replicas === 1)
  return `gets new pods: ${stop}${stopsFirst ? ', and all calls through it fail until a new pod is ready' : ''}`
}

/** Returns the Deployment as the API server would store it, with defaults and the changes of admission policies. */
async function applyAsDryRun(deployment: GatewayDeployment, tools: ClusterTools): Promise<GatewayDeployment> {
  const flags = ['--server-side', '--dry-run=server', '--field-manager=helm', '--force-conflicts', '--output=json']
  return JSON.parse(await tools.kubectl(['apply', ...flags, '--filename=-'], { input: JSON.stringify(deployment) }))
}

async function predictChange(running: GatewayDeployment, before: Manifests, after: Manifests, tools: ClusterTools) {
  const isApiGateway = componentOf(running) === 'api-gateway'
  const [old, next] = [before, after].map(({ settings, objects }) =>
    isApiGateway
      ? settings.apiGateways.manifests.find(isDeployment)
      : objects.filter(isDeployment).find(({ metadata }) => metadata.name === running.metadata.name),
  )
  // Neither Helm nor the controller touches a Deployment that is not the release's.
  if (old === undefined && next === undefined) return undefined
  const isChanged = !isDeepStrictEqual(old?.spec.template, next?.spec.template)
  if (next === undefined) return describeGatewayChange(running, undefined, true)
  // A Gateway can have its own number of replicas.
  if (isApiGateway) return describeGatewayChange(running, running, isChanged)
  // The cluster differs from the last manifest after a failed upgrade, or after "kubectl edit".
  const isReplaced =
    isChanged || !isDeepStrictEqual(running.spec.template, (await applyAsDryRun(next, tools)).spec.template)
  return describeGatewayChange(running, next, isReplaced)
}

/** @param after - rendered with the chart's lookups, which decide the mesh gateways' image; undefined if that failed */
export async function checkGatewayEffects(
  before: Manifests,
  after: Manifests | undefined,
  tools: ClusterTools,
): Promise<readonly Finding[]> {
  const what = GATEWAYS_CHECK
  const unknown = (reason: string): readonly Finding[] => [
    { level: 'warning', what, text: `unknown whether they get new pods, which can cut connections: ${reason}` },
  ]
  try {
    const gateways = await listGatewayObjects<GatewayDeployment>('deployments', before.settings.release, tools)
    if (gateways.length === 0) return []
    if (after === undefined) return unknown("Helm's dry run failed")
    const findings: Finding[] = []
    for (const gateway of gateways) {
      const { name, namespace } = gateway.metadata
      const subject = `Deployment "${name}"${namespace === tools.namespace ? '' : ` in namespace "${namespace}"`}`
      const change = await predictChange(gateway, before, after, tools)
      const code = componentOf(gateway) === 'api-gateway' && { code: API_GATEWAY_STOPS }
      findings.push(
        change === undefined
          ? { level: 'ok', what, text: `${subject} keeps its pods` }
          : { level: 'warning', what, text: `${subject} ${change}`, ...code },
      )
    }
    return findings
  } catch (error) {
    tools.signal.throwIfAborted()
    return unknown(errorMessageOf(error))
  }
}
