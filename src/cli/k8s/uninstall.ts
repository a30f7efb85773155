/**
 * `hanse k8s uninstall`: uninstalls a Helm release from a cluster.
 */
import type { Command } from '../command.ts'
import { confirm } from '../confirm.ts'
import { createKubectlAndHelm, KUBERNETES_CLUSTER_FLAGS } from '../k8s-flags.ts'

export const command: Command = {
  name: 'k8s uninstall',
  help: `Lists the injected pods and the secondary datacenters that depend on the Helm release. If there are any and the command runs
in a terminal, asks for confirmation first. Then uninstalls the release and lists the resources that remain. With external
servers, removes the cluster's data from them. Refuses while other clusters use the release's servers.`,
  flags: {
    ...KUBERNETES_CLUSTER_FLAGS,
    'auto-approve': { kind: 'bool', help: 'Do not ask for confirmation in a terminal' },
    'delete-data': { kind: 'bool', help: 'Also permanently delete the Helm release’s volumes and Secrets' },
    force: {
      kind: 'bool',
      help: 'Uninstall even if other clusters use the release’s servers, or if the release is Consul’s',
    },
  },
  async run(context) {
    const { flags, print } = context
    const { uninstallRelease } = await import('#k8s-commands')
    const options = { release: flags.string('release') ?? 'consul', deleteData: flags.bool('delete-data'), print }
    if (
      await uninstallRelease(
        { ...options, force: flags.bool('force'), confirm: () => confirm(context, 'Uninstall anyway?') },
        await createKubectlAndHelm(context),
      )
    )
      return 0
    context.warn('Nothing was uninstalled')
    return 1
  },
}
