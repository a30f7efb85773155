/**
 * `hanse k8s dns`: configures cluster DNS so that all pods can resolve mesh service names.
 */
import type { Command } from '../command.ts'
import { createKubectlAndHelm, KUBERNETES_CLUSTER_FLAGS } from '../k8s-flags.ts'

export const command: Command = {
  name: 'k8s dns',
  help: `Configures the cluster's DNS (CoreDNS or kube-dns, and NodeLocal DNSCache) to forward queries for names such as
api.virtual.dc2.consul to the datacenter's Hanse servers. With Multi-Cluster Services, queries for clusterset.local are
forwarded too. CoreDNS may take a minute to load the change, and serves stale answers only if no Hanse server responds. The
command fails if another server block in the Corefile already handles the domain, or if NodeLocal DNSCache needs a rule that
cannot be added safely. To revert the change, run \`hanse k8s uninstall\`. If cluster DNS cannot be edited, set the Helm value
dns.enableRedirection=true instead.`,
  flags: KUBERNETES_CLUSTER_FLAGS,
  async run(context) {
    const { configureClusterDns: forwardNames } = await import('#k8s-commands')
    const tools = await createKubectlAndHelm(context)
    const release = context.flags.string('release')
    const { domain, furtherDomains, address, notes, isRedirected } = await forwardNames(release, tools, {
      despiteRedirection: true,
    })
    for (const each of isRedirected ? [] : [domain, ...furtherDomains])
      context.print(`Cluster DNS of ${tools.name} now forwards to ${address} for the domain "${each}"`)
    for (const note of notes) context.warn(note)
    // Pods without a sidecar still cannot resolve mesh names.
    return isRedirected ? 1 : 0
  },
}
