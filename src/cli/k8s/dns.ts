/**
 * `hanse k8s dns`: lets all pods of a cluster use the names of the mesh.
 */
import type { Command } from '../command.ts'
import { CLUSTER_FLAGS, clusterTools } from '../k8s-flags.ts'

export const command: Command = {
  name: 'k8s dns',
  help: `Makes the cluster's own DNS (CoreDNS or kube-dns) ask the datacenter for names such as api.virtual.dc2.consul. CoreDNS serves
stale answers only while no server responds, and may take a minute to load the change. The command fails if another block has the
domain, or if NodeLocal DNSCache keeps the queries from CoreDNS. \`hanse k8s uninstall\` takes it back.`,
  flags: CLUSTER_FLAGS,
  async run(context) {
    const { forwardNames } = await import('#kubernetes')
    const tools = await clusterTools(context)
    const { domain, address } = await forwardNames(context.flags.string('release'), tools)
    context.print(`The DNS of ${tools.name} asks ${address} for names of "${domain}"`)
    return 0
  },
}
