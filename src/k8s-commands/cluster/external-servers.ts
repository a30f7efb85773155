/**
 * What `hanse k8s preflight` and `hanse k8s uninstall` do with external servers, if this machine can reach them.
 */
import { errorMessageOf, systemClock } from '#base'
import type { HttpClient } from '#client'
import type { KubernetesCluster } from '#codec'
import {
  type ControllerSettings,
  claimOf,
  detachUnlessCopy,
  findRefusals,
  IDENTITY_NAMESPACE,
  isLookupEntry,
  type KubeObject,
  kubernetesError,
  type NetworkNode,
  type NetworkPod,
  type Secret,
  surveyPodNetwork,
  UNFINISHED_PODS_SELECTOR,
  withDirectClient,
} from '#kubernetes'
import { listServerAddresses } from '../status/external-status.ts'
import type { ClusterTools } from './cluster-tools.ts'
import type { Finding } from './finding.ts'

const what = 'external servers'

async function withServers<T>(
  settings: ControllerSettings,
  tools: ClusterTools,
  use: (client: HttpClient, claim: KubernetesCluster) => Promise<T>,
  known: readonly string[] = [],
): Promise<T> {
  // With this machine's cloud credentials, a lookup could find the servers of another account.
  const hosts = settings.externalServers.hosts.filter((host) => !isLookupEntry(host))
  if (hosts.length + known.length === 0)
    throw kubernetesError('EXTERNAL_SERVERS_UNREACHABLE', { problems: ['cloud auto-join runs only in the cluster'] })
  const claim = claimOf(settings, await tools.get<KubeObject>(['namespace', IDENTITY_NAMESPACE]))
  const readSecret = (name: string) => tools.get<Secret>(['secret', name])
  const direct = { ...settings, externalServers: { ...settings.externalServers, hosts } }
  return await withDirectClient(direct, { readSecret, signal: tools.signal, known }, (client) => use(client, claim))
}

async function readPodNetwork(tools: ClusterTools) {
  const pods = await tools.listTrimmed<NetworkPod>(
    ['pods', '--all-namespaces', '--field-selector', UNFINISHED_PODS_SELECTOR],
    ({ metadata: { name, uid = '' }, spec: { nodeName = '', hostNetwork = false } = {}, status }) => ({
      metadata: { name, uid },
      spec: { nodeName, hostNetwork },
      status: { podIPs: status?.podIPs ?? [] },
    }),
  )
  const nodes = await tools.listTrimmed<NetworkNode>(['nodes'], ({ metadata: { name }, spec }) => ({
    metadata: { name },
    spec: { podCIDRs: spec?.podCIDRs ?? [] },
  }))
  return surveyPodNetwork(nodes, pods)
}

/** Reports what the controller would refuse. */
export async function checkExternalServers(
  settings: ControllerSettings,
  tools: ClusterTools,
): Promise<readonly Finding[]> {
  try {
    const refusals = await withServers(settings, tools, async (client, claim) => {
      const network = settings.injection.enabled ? await readPodNetwork(tools) : undefined
      return await findRefusals(client, { settings, claim, network })
    })
    if (refusals.length > 0) return refusals.map((refusal) => ({ level: 'problem', what, ...refusal }))
    return [{ level: 'ok', what, text: `datacenter "${settings.datacenter}" accepts cluster "${settings.cluster}"` }]
  } catch (error) {
    const text = errorMessageOf(error)
    if (kubernetesError.is(error, 'SECRET_MISSING'))
      return [{ level: 'problem', what, text, hint: `create it in namespace "${tools.namespace}"` }]
    if (kubernetesError.is(error, 'EXTERNAL_SERVERS_UNREACHABLE') && /certificate/.test(text)) {
      const hint =
        'check global.tls.caCert and externalServers.tlsServerName; pods have no client certificate for the servers'
      return [{ level: 'problem', what, text, hint }]
    }
    const tls = settings.tls.enabled ? '' : 'if the servers use TLS, set global.tls.caCert; '
    const hint = `${tls}the controller makes the same checks, and "hanse k8s status" shows the result`
    return [{ level: 'warning', what, text: `not checked from this machine: ${text}`, hint }]
  }
}

/**
 * Detaches a cluster whose controller has stopped.
 * @returns the lines to print
 * @throws CLUSTER_DETACH_FAILED
 */
export async function detachFromHere(settings: ControllerSettings, tools: ClusterTools): Promise<readonly string[]> {
  try {
    // The servers in `hosts` may have been replaced. Only TLS shows that an address means the same server from here.
    const known = settings.tls.enabled ? await listServerAddresses(settings.name, tools) : []
    const dependencies = { clock: systemClock, signal: tools.signal }
    return await withServers(settings, tools, (client, claim) => detachUnlessCopy(client, claim, dependencies), known)
  } catch (error) {
    throw kubernetesError('CLUSTER_DETACH_FAILED', { cluster: settings.cluster, reason: errorMessageOf(error) })
  }
}
