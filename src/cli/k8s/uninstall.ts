/**
 * `hanse k8s uninstall`: uninstalls a Helm release from a cluster.
 */
import type { Command } from '../command.ts'
import { CLUSTER_FLAGS, clusterTools } from '../k8s-flags.ts'

export const command: Command = {
  name: 'k8s uninstall',
  flags: {
    ...CLUSTER_FLAGS,
    'delete-data': { kind: 'bool', help: 'Also permanently delete the Helm release’s volumes and Secrets' },
  },
  async run(context) {
    const { flags, print } = context
    const { uninstall } = await import('#kubernetes')
    const options = { release: flags.string('release') ?? 'consul', deleteData: flags.bool('delete-data'), print }
    await uninstall(options, await clusterTools(context))
    return 0
  },
}
