/**
 * `hanse k8s install`: installs one Kubernetes cluster, or a federation of several.
 */
import type { Command } from '../command.ts'
import { cliError } from '../errors.ts'
import { checkIgnoredDefaultsFlag, createKubectlAndHelm } from '../k8s-flags.ts'
import { FEDERATION_FLAGS, federationDependenciesOf, federationOptionsOf } from './federate.ts'

export const command: Command = {
  name: 'k8s install',
  help: `Installs Hanse in each cluster, configures cluster DNS, and tests the mesh with real pods. A new installation gets TLS, ACLs, gossip
encryption and namespaces, unless your values turn them off. It also allows audit mode and port exceptions.
One cluster needs no load balancer. The first \`-context\` is the primary, and each further one is a secondary that federates with it.
To add a cluster later, name the primary and the new cluster: it takes these four switches from the primary, and running pods keep running.
An existing release keeps its values and its datacenter's name. One of the previous version is upgraded, and one of any
other version or another chart is refused. Run the command again to resume after an interruption, or to rejoin a secondary whose
servers have lost their data.`,
  flags: {
    context: {
      kind: 'list',
      value: 'name',
      help: 'kubeconfig context of a cluster (required); repeatable, with the primary first',
    },
    datacenter: {
      kind: 'list',
      value: 'name',
      help: "Name of a new datacenter, once for each -context and in the same order (default: the context's name, if that is a DNS label)",
    },
    values: { kind: 'list', value: 'file', help: 'Helm values file for every cluster; repeatable' },
    'primary-values': { kind: 'list', value: 'file', help: 'Like -values, for the first cluster only' },
    'secondary-values': { kind: 'list', value: 'file', help: 'Like -values, for the further clusters only' },
    ...FEDERATION_FLAGS,
  },
  async run(context) {
    const { flags } = context
    checkIgnoredDefaultsFlag(flags)
    const [contexts, datacenters] = [flags.list('context'), flags.list('datacenter')]
    if (datacenters.length > 0 && datacenters.length !== contexts.length)
      throw cliError('ARGUMENTS', { message: 'Pass -datacenter once for each -context, in the same order' })
    const [first, ...further] = await Promise.all(
      contexts.map(async (name, at) => {
        const role = at === 0 ? 'primary' : 'secondary'
        return {
          tools: await createKubectlAndHelm(context, name),
          datacenter: datacenters[at],
          valuesFiles: [...flags.list('values'), ...flags.list(`${role}-values`)],
          set: [...flags.list('set'), ...flags.list(`${role}-set`)],
        }
      }),
    )
    if (first === undefined || contexts.includes(''))
      throw cliError('ARGUMENTS', { message: "Missing required '-context' flag" })
    const forSecondaries = ['secondary-set', 'secondary-values', 'outbound-only', 'config-write', 'keep-data', 'invite']
    const unused = further.length === 0 && forSecondaries.find((name) => flags.has(name))
    if (unused)
      throw cliError('ARGUMENTS', {
        message: `The -${unused} flag needs a secondary: repeat -context, with the primary first`,
      })
    const { installClusters } = await import('#k8s-commands')
    await installClusters([first, ...further], federationOptionsOf(context), federationDependenciesOf(context))
    return 0
  },
}
