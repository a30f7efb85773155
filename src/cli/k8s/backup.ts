/**
 * `hanse k8s backup`: downloads the newest scheduled backup.
 */
import { rename, writeFile } from 'node:fs/promises'
import { errorMessageOf, systemClock } from '#base'
import type { Command } from '../command.ts'
import { cliError } from '../errors.ts'
import { createKubectlAndHelm, KUBERNETES_CLUSTER_FLAGS } from '../k8s-flags.ts'

export const command: Command = {
  name: 'k8s backup',
  usage: 'FILE',
  help: `Copies the newest scheduled backup from the servers' volumes to FILE. The backup stays encrypted.
After a change of keys or settings, waits up to three minutes for a backup that has it, and otherwise fails. With -prefix, it does not wait.`,
  args: [1, 1],
  flags: {
    ...KUBERNETES_CLUSTER_FLAGS,
    prefix: { kind: 'string', value: 'text', help: 'Consider only the backups whose file names start with this text' },
  },
  async run(context) {
    const [path = ''] = context.args
    const { fetchNewestBackup } = await import('#k8s-commands')
    const tools = await createKubectlAndHelm(context)
    const wanted = { release: context.flags.string('release'), prefix: context.flags.string('prefix') }
    const { name, content } = await fetchNewestBackup(wanted, tools, { clock: systemClock, warn: context.warn })
    try {
      // A failure must not damage an earlier backup at this path.
      await writeFile(`${path}.partial`, content, { mode: 0o600, flush: true })
      await rename(`${path}.partial`, path)
    } catch (error) {
      throw cliError('FILE_UNWRITABLE', { path, reason: errorMessageOf(error) }, error)
    }
    context.print(`Saved ${name} to ${path}`)
    return 0
  },
}
