/**
 * `hanse k8s preflight`: what would keep an installation from working, before anything is installed.
 */
import { systemClock } from '#base'
import type { Command } from '../command.ts'
import { CHART, CLUSTER_FLAGS, clusterTools, report } from '../k8s-flags.ts'

export const command: Command = {
  name: 'k8s preflight',
  help: `Checks values files as the chart would, and the cluster: its version, storage, your permissions, and in a secondary the
federation secret and the URL of the Kubernetes API. Warns of an upgrade that turns access control, TLS or the encryption of gossip
off. Changes nothing. Ends with status 1 when something is wrong.`,
  flags: {
    ...CLUSTER_FLAGS,
    f: { kind: 'list', value: 'file', help: 'Values file; may be given several times' },
    chart: { kind: 'string', value: 'folder', help: 'Chart, default the one of this program' },
    offline: { kind: 'bool', help: 'Check the values alone, without a cluster' },
  },
  async run(context) {
    const { flags, print } = context
    const { preflight } = await import('#kubernetes')
    const options = {
      release: flags.string('release') ?? 'consul',
      chart: flags.string('chart') ?? CHART,
      valuesFiles: flags.list('f'),
    }
    const dependencies = { tools: await clusterTools(context), clock: systemClock }
    return report(await preflight(options, dependencies, flags.bool('offline')), print)
  },
}
