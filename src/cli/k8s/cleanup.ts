/**
 * `hanse k8s cleanup`: the Helm chart's post-delete hook.
 */
import type { Command } from '../command.ts'

export const command: Command = {
  name: 'k8s cleanup',
  help: `Removes the controller's finalizers from all custom resources, so that their namespaces can be deleted. Does nothing while a release
syncs custom resources. The Helm chart runs this command in a pod after "helm uninstall".`,
  flags: {},
  async run({ print, signal }) {
    const { cleanUpAfterUninstall, createInClusterClient } = await import('#kubernetes')
    const api = createInClusterClient()
    try {
      print(await cleanUpAfterUninstall(api.until(signal)))
      return 0
    } finally {
      api.close()
    }
  },
}
