/**
 * `hanse k8s federate`: two clusters become one federation, in one command.
 */
import { systemClock, systemRandom } from '#base'
import type { Command, CommandContext } from '../command.ts'
import { cliError } from '../errors.ts'
import { CHART, CLUSTER_FLAGS, clusterTools } from '../k8s-flags.ts'

const { namespace, release } = CLUSTER_FLAGS

async function sideOf(context: CommandContext, side: 'primary' | 'secondary', datacenter: string) {
  const { flags } = context
  const name = flags.string(`${side}-context`)
  if (name === undefined) throw cliError('ARGUMENTS', { message: `Missing required '-${side}-context' flag` })
  return {
    tools: await clusterTools(context, name),
    datacenter: flags.string(`${side}-datacenter`) ?? datacenter,
    valuesFiles: flags.list(`${side}-values`),
    set: flags.list('set'),
  }
}

export const command: Command = {
  name: 'k8s federate',
  help: `Installs the chart in both clusters, hands the federation secret from the primary to the secondary (through memory, never
through a file), and waits until each datacenter reads the other. Can be run again, and goes on where it broke off.
A release that exists keeps its values, and with them the names of its objects. What federation needs is laid over them, then the
files and \`-set\` of this run. A datacenter that becomes a secondary takes the authority and the gossip key of the primary.`,
  flags: {
    'primary-context': { kind: 'string', value: 'name', help: 'Context of the primary cluster (required)' },
    'secondary-context': { kind: 'string', value: 'name', help: 'Context of the other cluster (required)' },
    'primary-datacenter': { kind: 'string', value: 'name', help: 'Name of the primary datacenter, default dc1' },
    'secondary-datacenter': { kind: 'string', value: 'name', help: 'Name of the other, default dc2' },
    'primary-values': { kind: 'list', value: 'file', help: 'Further values for the primary' },
    'secondary-values': { kind: 'list', value: 'file', help: 'Further values for the other cluster' },
    set: { kind: 'list', value: 'key=value', help: 'A value for both, as of helm; may be given several times' },
    chart: { kind: 'string', value: 'folder', help: 'Chart, default the one of this program' },
    ...(namespace && { namespace }),
    ...(release && { release }),
  },
  async run(context) {
    const { flags, print, signal } = context
    const { federate } = await import('#kubernetes')
    const options = {
      primary: await sideOf(context, 'primary', 'dc1'),
      secondary: await sideOf(context, 'secondary', 'dc2'),
      release: flags.string('release') ?? 'consul',
      chart: flags.string('chart') ?? CHART,
    }
    await federate(options, { clock: systemClock, random: systemRandom, signal, print })
    return 0
  },
}
