/**
 * `hanse k8s federate`: federates two Kubernetes clusters with a single command.
 */
import { systemClock, systemRandom } from '#base'
import type { Command, CommandContext } from '../command.ts'
import { cliError } from '../errors.ts'
import { BUNDLED_CHART_PATH, createKubectlAndHelm, KUBERNETES_CLUSTER_FLAGS } from '../k8s-flags.ts'
import { verifyAndPrint } from './verify.ts'

const { namespace, release } = KUBERNETES_CLUSTER_FLAGS

async function sideOf(context: CommandContext, side: 'primary' | 'secondary', datacenter: string) {
  const { flags } = context
  const name = flags.string(`${side}-context`)
  if (name === undefined) throw cliError('ARGUMENTS', { message: `Missing required '-${side}-context' flag` })
  return {
    tools: await createKubectlAndHelm(context, name),
    datacenter: flags.string(`${side}-datacenter`) ?? datacenter,
    valuesFiles: flags.list(`${side}-values`),
    set: [...flags.list('set'), ...flags.list(`${side}-set`)],
  }
}

export const command: Command = {
  name: 'k8s federate',
  help: `Installs the Helm chart in both clusters, copies an invitation or the federation secret from the primary to the
secondary (in memory, never through a file), and waits until each datacenter can query the other. If the command is interrupted, run
it again to resume.
An existing Helm release keeps its values, and therefore its Kubernetes object names. The values required for federation override
the existing values, and the values files and \`-set\` flags are applied last. Without an invitation, a datacenter that becomes a
secondary adopts the primary's CA and gossip key.
Prints the values that each cluster's platform needs. With defaults 0.4 or later, also applies those that you have not set.`,
  flags: {
    'primary-context': { kind: 'string', value: 'name', help: 'kubeconfig context of the primary cluster (required)' },
    'secondary-context': {
      kind: 'string',
      value: 'name',
      help: 'kubeconfig context of the secondary cluster (required)',
    },
    'primary-datacenter': { kind: 'string', value: 'name', help: 'Name of the primary datacenter (default: dc1)' },
    'secondary-datacenter': { kind: 'string', value: 'name', help: 'Name of the secondary datacenter (default: dc2)' },
    'primary-values': { kind: 'list', value: 'file', help: 'Additional Helm values file for the primary' },
    'secondary-values': { kind: 'list', value: 'file', help: 'Additional Helm values file for the secondary' },
    defaults: {
      kind: 'string',
      value: 'generation',
      help: 'Generation of defaults (global.defaults). 0.6 is recommended, and implies -invite and -enable-namespaces for new installations. Without this flag, a release keeps its generation, and a new federation gets 0.2',
    },
    'enable-namespaces': {
      kind: 'bool',
      help: "Make the Kubernetes namespace part of each service's name (global.enableConsulNamespaces). Fails if injected pods are already running without this setting",
    },
    invite: {
      kind: 'bool',
      help: "Join by invitation, so that the secondary gets neither the primary's CA key nor a global token. Also converts a secondary that joined with the federation secret",
    },
    'outbound-only': {
      kind: 'bool',
      help: 'Join a secondary that accepts no connections: it needs no load balancer, and opens tunnels to the primary. Implies -invite for a new member',
    },
    'config-write': {
      kind: 'list',
      value: 'prefix',
      help: 'With an invitation: allow the secondary to write config entries for services whose names start with this prefix; repeatable',
    },
    'keep-data': {
      kind: 'string',
      value: 'digest',
      help: 'With an invitation: merge the config entries and ACLs of a secondary that has run on its own. A run without this flag prints them, and their digest',
    },
    set: { kind: 'list', value: 'key=value', help: 'Helm value for both clusters, as with helm --set; repeatable' },
    'primary-set': { kind: 'list', value: 'key=value', help: 'Like -set, for the primary only' },
    'secondary-set': { kind: 'list', value: 'key=value', help: 'Like -set, for the secondary only' },
    'allow-public-load-balancer': {
      kind: 'bool',
      help: 'With defaults 0.4 or later, on a cloud: give new mesh gateways a public load balancer, or with =false an internal one. Required there, unless your values choose',
    },
    'allow-privileged': {
      kind: 'bool',
      help: 'With defaults 0.4 or later: install the redirector, a privileged DaemonSet, in a cluster that rejects NET_ADMIN in application pods',
    },
    verify: {
      kind: 'bool',
      help: 'End with "hanse k8s verify", and fail if it fails (default: true with defaults 0.4 or later and transparent proxy)',
    },
    chart: { kind: 'string', value: 'directory', help: 'Path of the Helm chart (default: the bundled chart)' },
    ...(namespace && { namespace }),
    ...(release && { release }),
  },
  async run(context) {
    const { flags, print, warn, signal } = context
    const { federateClusters } = await import('#k8s-commands')
    const explicit = (name: string) => (flags.string(name) === undefined ? undefined : flags.bool(name))
    const options = {
      primary: await sideOf(context, 'primary', 'dc1'),
      secondary: await sideOf(context, 'secondary', 'dc2'),
      defaults: flags.string('defaults') || undefined,
      enableNamespaces: explicit('enable-namespaces'),
      invite: explicit('invite'),
      outboundOnly: explicit('outbound-only'),
      configWrite: flags.list('config-write'),
      keepData: flags.string('keep-data'),
      allowPublicLoadBalancer: explicit('allow-public-load-balancer'),
      allowPrivileged: flags.bool('allow-privileged'),
      verify: explicit('verify'),
      release: flags.string('release') ?? 'consul',
      chart: flags.string('chart') ?? BUNDLED_CHART_PATH,
    }
    await federateClusters(options, {
      clock: systemClock,
      random: systemRandom,
      signal,
      print,
      warn,
      verify: (clusters, given) => verifyAndPrint(clusters, given, context),
    })
    return 0
  },
}
