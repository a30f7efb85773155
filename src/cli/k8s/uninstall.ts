/**
 * `hanse k8s uninstall`: uninstalls a Helm release from a cluster.
 */
import { createInterface } from 'node:readline'
import type { Command, CommandContext } from '../command.ts'
import { CLUSTER_FLAGS, clusterTools } from '../k8s-flags.ts'

export const command: Command = {
  name: 'k8s uninstall',
  help: `Names the injected pods and the secondary datacenters that depend on the Helm release. If there are any and the command runs in a
terminal, asks before it changes anything. Then uninstalls the release and lists the resources that remain.`,
  flags: {
    ...CLUSTER_FLAGS,
    'auto-approve': { kind: 'bool', help: 'Do not ask for confirmation in a terminal' },
    'delete-data': { kind: 'bool', help: 'Also permanently delete the Helm release’s volumes and Secrets' },
  },
  async run(context) {
    const { flags, print } = context
    const { uninstall } = await import('#kubernetes')
    const options = { release: flags.string('release') ?? 'consul', deleteData: flags.bool('delete-data'), print }
    if (await uninstall({ ...options, confirm: () => confirm(context) }, await clusterTools(context))) return 0
    context.warn('Nothing was uninstalled')
    return 1
  },
}

/** Scripts have no terminal, or redirect the output, and must not wait for an answer. */
export async function confirm({
  flags,
  stdin,
  stdout,
  signal,
}: Pick<CommandContext, 'flags' | 'stdin' | 'stdout' | 'signal'>): Promise<boolean> {
  const isTerminal = [stdin, stdout].every((stream) => 'isTTY' in stream && stream.isTTY === true)
  if (flags.bool('auto-approve') || !isTerminal) return true
  stdout.write('Uninstall anyway? [y/N] ')
  const lines = createInterface({ input: stdin, signal })
  try {
    for await (const line of lines) return /^y(?:es)?$/i.test(line.trim())
    return false
  } finally {
    lines.close()
  }
}
