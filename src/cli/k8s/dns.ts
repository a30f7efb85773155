/**
 * `hanse k8s dns`: configures cluster DNS so that all pods can resolve mesh service names.
 */
import type { Command } from '../command.ts'
import { CLUSTER_FLAGS, clusterTools } from '../k8s-flags.ts'

export const command: Command = {
  name: 'k8s dns',
  help: `Configures the cluster's DNS (CoreDNS or kube-dns) to forward names such as api.virtual.dc2.consul to the datacenter. CoreDNS may
take a minute to load the change, and serves stale answers only while no server responds. The command fails if another server block
already handles the domain, or if NodeLocal DNSCache does not pass the queries to CoreDNS. \`hanse k8s uninstall\` reverts the change.`,
  flags: CLUSTER_FLAGS,
  async run(context) {
    const { configureClusterDns: forwardNames } = await import('#kubernetes')
    const tools = await clusterTools(context)
    const { domain, address } = await forwardNames(context.flags.string('release'), tools)
    context.print(`Cluster DNS of ${tools.name} now forwards to ${address} for the domain "${domain}"`)
    return 0
  },
}
