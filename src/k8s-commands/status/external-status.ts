/**
 * The part of `hanse k8s status` for a release with external servers: their addresses, and the DNS proxy.
 */
import { type ControllerSettings, type EndpointSlice, isPodReady, type Pod } from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import type { Finding } from '../cluster/finding.ts'
import { listObjectsIfAllowed } from '../cluster/mesh-pods.ts'

/** Lists the addresses that the controller has published. @param name - the release's name prefix */
export async function listServerAddresses(name: string, tools: ClusterTools): Promise<string[]> {
  const selector = `kubernetes.io/service-name=${name}-server`
  return (await listObjectsIfAllowed<EndpointSlice>(tools, 'endpointslices', '--selector', selector))
    .flatMap(({ endpoints }) => endpoints ?? [])
    .flatMap((each) => (each.conditions?.ready === false ? [] : each.addresses))
}

/**
 * Reports the addresses that the controller has published. It keeps them while all servers are down, so they are only
 * shown together with a server that has just responded.
 */
export async function describeExternalServers(
  { name, cluster }: ControllerSettings,
  responder: string,
  tools: ClusterTools,
): Promise<Finding> {
  const addresses = await listServerAddresses(name, tools)
  const used = addresses.length === 0 ? '' : `; cluster "${cluster}" uses ${addresses.sort().join(', ')}`
  return { level: 'ok', what: 'external servers', text: `${responder} responded${used}` }
}

/** Reports whether a DNS proxy is ready, if the release has one. */
export function checkDnsProxy(
  { name, namespace, domain, externalServers }: ControllerSettings,
  pods: readonly Pod[],
): readonly Finding[] {
  if (!externalServers.dnsProxy) return []
  const what = 'DNS proxy'
  const own = pods.filter(({ metadata }) => metadata.labels?.component === 'dns-proxy' && !metadata.deletionTimestamp)
  const ready = own.filter(isPodReady).length
  if (ready > 0) return [{ level: 'ok', what, text: `${ready} of ${own.length} pods are ready` }]
  const text = `no pod is ready, so names in "${domain}" do not resolve`
  const hint = `run kubectl logs deployment/${name}-dns-proxy --namespace ${namespace}`
  return [{ level: 'problem', code: 'NO_DNS_PROXY_READY', what, text, hint }]
}
