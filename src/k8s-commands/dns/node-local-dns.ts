/**
 * Makes NodeLocal DNSCache forward a domain to cluster DNS, which forwards it to the Hanse servers. No I/O.
 *
 * By default the cache sends only the cluster's own zones to cluster DNS, and everything else to the node's resolver.
 * Source: https://kubernetes.io/docs/tasks/administer-cluster/nodelocaldns/
 */
import { addServerBlock, removeServerBlock } from './coredns-block.ts'
import { type ForwardedDomain, nodeLocalPlugins } from './coredns-plugins.ts'
import { findZoneBlock, normalizeZone, parseCorefile, pluginArguments } from './corefile.ts'

/** ConfigMap names of NodeLocal DNSCache in the Kubernetes addon and in Kubespray. */
export const NODE_LOCAL_CONFIG_MAPS = ['node-local-dns', 'nodelocaldns']
/** NodeLocal DNSCache replaces this word with the IP of cluster DNS. */
const CLUSTER_DNS_PLACEHOLDER = '__PILLAR__CLUSTER__DNS__'

export interface NodeLocalDnsContext {
  /** The IPs of the cluster DNS Services. */
  readonly clusterDns: readonly (string | undefined)[]
  /** The domain's entry in the kube-dns `stubDomains`. NodeLocal DNSCache generates a server block for each entry. */
  readonly stub: unknown
}

/** Strips the default scheme and port from a `forward` upstream. */
const hostOf = (upstream: string): string => upstream.replace(/^(?:dns:\/\/)?(?:\[(.*)\]|([^:]*))(?::53)?$/, '$1$2')

/**
 * Returns a Corefile that lets NodeLocal DNSCache resolve the domain. If an operator has added a rule for the domain,
 * that rule is assumed to work, because it may point to a load balancer or another resolver.
 *
 * @returns undefined if adding a block is unsafe: a zone that is loaded twice would stop DNS on every node
 */
export function buildNodeLocalCorefile(
  corefile: string,
  forwarded: ForwardedDomain,
  { clusterDns, stub }: NodeLocalDnsContext,
): string | undefined {
  const { domain, address } = forwarded
  const others = removeServerBlock(corefile, domain)
  if (stub !== undefined) return String(stub) === address ? others : undefined
  const parsed = parseCorefile(others)
  if (parsed === undefined) return undefined
  const { blocks, imports } = parsed
  const root = findZoneBlock('.', blocks)
  const labels = normalizeZone(domain).split('.')
  const zones = labels.map((_, at) => labels.slice(at).join('.'))
  const hasOwnRule =
    zones.some((zone) => findZoneBlock(zone, blocks) !== undefined) ||
    root?.directives.some(([plugin, from = '']) => plugin === 'forward' && zones.includes(normalizeZone(from)))
  const upstreamsOf = (zone: string) =>
    pluginArguments('forward', findZoneBlock(zone, blocks))?.slice(1).map(hostOf) ?? []
  const reaching = [
    ...[address, CLUSTER_DNS_PLACEHOLDER, ...upstreamsOf('in-addr.arpa'), ...upstreamsOf('cluster.local')],
    ...clusterDns,
  ]
  const upstreams = upstreamsOf('.')
  if (hasOwnRule || (upstreams.length > 0 && upstreams.every((each) => reaching.includes(each)))) return others
  // Give up if the root zone has no "bind" to copy. NodeLocal DNSCache uses the host network, so a server block without
  // "bind" would listen on port 53 of all the node's addresses.
  if (pluginArguments('bind', root) === undefined || (imports.length > 0 && others === corefile)) return undefined
  // Another cluster domain is recognized by the placeholder. The reverse zone may go to an outside resolver.
  const placeholder = others.includes(CLUSTER_DNS_PLACEHOLDER) ? [CLUSTER_DNS_PLACEHOLDER] : []
  const next = [upstreamsOf('cluster.local'), placeholder].find(({ length }) => length > 0) ?? [address]
  return addServerBlock(corefile, forwarded, { rule: { plugins: nodeLocalPlugins(next) } })
}

/** Returns any manual steps needed to make NodeLocal DNSCache load the new server block and to prevent a revert. */
export function nodeLocalDnsManualSteps(
  configMap: string,
  corefile: string,
  labels: Readonly<Record<string, string>>,
  { domain }: ForwardedDomain,
): readonly string[] {
  if (removeServerBlock(corefile, domain) === corefile) return []
  const notes: string[] = []
  // This label does not prove that an add-on manager exists: the official NodeLocal DNSCache manifest has the label
  // even when it is applied by hand.
  const isReconciled = labels['addonmanager.kubernetes.io/mode'] === 'Reconcile'
  const manager = isReconciled ? 'an add-on manager' : labels['app.kubernetes.io/managed-by']
  if (manager !== undefined) {
    notes.push(
      `According to its labels, ConfigMap "${configMap}" is managed by ${manager}, which may revert this change. To make the change permanent, copy the block for "${domain}" into the manifest or the values that NodeLocal DNSCache is installed from. "hanse k8s status" warns if the block is gone.`,
    )
  }
  if (!parseCorefile(corefile)?.blocks.some((block) => pluginArguments('reload', block) !== undefined))
    notes.push('NodeLocal DNSCache does not reload its Corefile: restart its DaemonSet in namespace "kube-system".')
  return notes
}
