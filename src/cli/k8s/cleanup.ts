/**
 * `hanse k8s cleanup`: the Helm chart's post-delete hook.
 */
import { systemClock } from '#base'
import type { Command } from '../command.ts'
import { cliError } from '../errors.ts'

export const command: Command = {
  name: 'k8s cleanup',
  help: `Removes the controller's finalizers from all custom resources, so that their namespaces can be deleted. Does nothing while a release
syncs custom resources. The Helm chart runs this command in a pod after "helm uninstall".`,
  flags: {
    detach: {
      kind: 'bool',
      help: "Also remove the cluster's data from its external servers. Reads the controller's settings from HANSE_SETTINGS",
    },
  },
  async run({ env, flags, print, signal }) {
    const { cleanUpAfterUninstall } = await import('#k8s-commands')
    const { ControllerSettings, createInClusterClient, detachAfterUninstall } = await import('#kubernetes')
    const api = createInClusterClient()
    const detach = async () => {
      const text = env['HANSE_SETTINGS']
      if (!text)
        throw cliError('FLAG_VALUE', { flag: 'detach', value: 'true', wanted: 'false, unless HANSE_SETTINGS is set' })
      const settings = ControllerSettings.fromJson(JSON.parse(text), '', { unknownKeys: 'skip' })
      for (const line of await detachAfterUninstall(settings, { api, clock: systemClock, signal })) print(line)
    }
    try {
      // A failure of one part must not skip the other.
      const results = await Promise.allSettled([
        flags.bool('detach') && detach(),
        cleanUpAfterUninstall(api.until(signal)).then(print),
      ])
      for (const result of results) if (result.status === 'rejected') throw result.reason
      return 0
    } finally {
      api.close()
    }
  },
}
