/**
 * `hanse k8s restore`: rebuilds a datacenter in an empty cluster from a backup.
 */
import { buffer } from 'node:stream/consumers'
import { systemClock, systemRandom } from '#base'
import { readTextFile } from '../api-flags.ts'
import type { Command } from '../command.ts'
import { BUNDLED_CHART_PATH, KUBERNETES_CLUSTER_FLAGS } from '../k8s-flags.ts'
import { findBackup } from '../snapshot/find-backup.ts'

const { context: contextFlag } = KUBERNETES_CLUSTER_FLAGS

export const command: Command = {
  name: 'k8s restore',
  usage: 'KEY-FILE BACKUP',
  help: `Creates the Helm release's Secrets and the servers' volumes from a scheduled backup, and installs the chart with the backup's
release name, namespace and values. BACKUP is a file, or a directory or s3://BUCKET/PREFIX for the newest backup there.
The command never overwrites data. If it is interrupted, run it again with the same backup to resume.`,
  args: [2, 2],
  flags: {
    ...(contextFlag && { context: contextFlag }),
    values: { kind: 'list', value: 'file', help: "Helm values file that overrides the backup's values; repeatable" },
    set: { kind: 'list', value: 'key=value', help: 'Helm value, as with helm --set; repeatable' },
    chart: { kind: 'string', value: 'directory', help: 'Path of the Helm chart (default: the bundled chart)' },
    'no-install': { kind: 'bool', help: 'Only create the Secrets and volumes, for a GitOps tool to install the chart' },
    'no-dns': { kind: 'bool', help: 'Do not configure cluster DNS to resolve mesh names' },
  },
  async run(context) {
    const { flags, print, signal } = context
    const { ClusterTools, readReleaseBackup, restoreCluster } = await import('#kubernetes')
    const keys = readTextFile(context.args[0] ?? '')
    const read = await findBackup(context, keys)
    const archive = await buffer(read())
    const saved = await readReleaseBackup(archive, keys)
    const options = {
      archive,
      saved,
      tools: new ClusterTools({ context: flags.string('context'), namespace: saved.namespace, signal }),
      chart: flags.string('chart') ?? BUNDLED_CHART_PATH,
      valuesFiles: flags.list('values'),
      set: flags.list('set'),
      preparesOnly: flags.bool('no-install'),
      configuresDns: !flags.bool('no-dns'),
    }
    await restoreCluster(options, { clock: systemClock, random: systemRandom, signal, print })
    return 0
  },
}
