/**
 * `hanse k8s federate`: federates two Kubernetes clusters with a single command.
 */
import { systemClock, systemRandom } from '#base'
import type { ClusterTools, VerifyOptions } from '#k8s-commands'
import type { Command, CommandContext, FlagSpecs, Flags } from '../command.ts'
import { cliError } from '../errors.ts'
import {
  BUNDLED_CHART_PATH,
  checkIgnoredDefaultsFlag,
  createKubectlAndHelm,
  IGNORED_DEFAULTS_FLAG,
  KUBERNETES_CLUSTER_FLAGS,
  upgradeCheck,
} from '../k8s-flags.ts'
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

/** The flags that `hanse k8s install` has too. */
export const FEDERATION_FLAGS: FlagSpecs = {
  invite: {
    kind: 'bool',
    help: "Join by invitation, so that the secondary gets neither the primary's CA key nor a global token (default: true). A secondary that joined with the federation secret is converted only if you pass the flag; =false joins with that secret",
  },
  'outbound-only': {
    kind: 'bool',
    help: 'Join a secondary that accepts no connections: it needs no load balancer, and opens tunnels to the primary.',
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
  set: { kind: 'list', value: 'key=value', help: 'Helm value for every cluster, as with helm --set; repeatable' },
  'primary-set': { kind: 'list', value: 'key=value', help: 'Like -set, for the primary only' },
  'secondary-set': { kind: 'list', value: 'key=value', help: 'Like -set, for the secondary only' },
  'allow-public-load-balancer': {
    kind: 'bool',
    help: 'On a cloud: give new mesh gateways a public load balancer, or with =false an internal one. Required there, unless your values choose',
  },
  'allow-privileged': {
    kind: 'bool',
    help: 'Install the redirector, a privileged DaemonSet, in a cluster that rejects NET_ADMIN in application pods',
  },
  verify: {
    kind: 'bool',
    help: 'End with "hanse k8s verify", and fail if it fails (default: true with transparent proxy)',
  },
  ...IGNORED_DEFAULTS_FLAG,
  chart: { kind: 'string', value: 'directory', help: 'Path of the Helm chart (default: the bundled chart)' },
  ...(namespace && { namespace }),
  ...(release && { release }),
}

const explicit = (flags: Flags, name: string) => (flags.string(name) === undefined ? undefined : flags.bool(name))

/** Reads those of FEDERATION_FLAGS that `hanse k8s peer` has too. */
export const releaseOptionsOf = ({ flags }: Pick<CommandContext, 'flags'>) => ({
  allowPublicLoadBalancer: explicit(flags, 'allow-public-load-balancer'),
  verify: explicit(flags, 'verify'),
  release: flags.string('release') ?? 'consul',
  chart: flags.string('chart') ?? BUNDLED_CHART_PATH,
})

/** Reads those of FEDERATION_FLAGS that apply to all clusters. */
export const federationOptionsOf = ({ flags }: CommandContext) => ({
  upgradeCheck,
  invite: explicit(flags, 'invite'),
  outboundOnly: explicit(flags, 'outbound-only'),
  configWrite: flags.list('config-write'),
  keepData: flags.string('keep-data'),
  allowPrivileged: flags.bool('allow-privileged'),
  ...releaseOptionsOf({ flags }),
})

/** Connects an installation to the system and the terminal. */
export const federationDependenciesOf = (context: CommandContext) => ({
  clock: systemClock,
  random: systemRandom,
  signal: context.signal,
  print: context.print,
  warn: context.warn,
  verify: (clusters: readonly ClusterTools[], given: VerifyOptions) => verifyAndPrint(clusters, given, context),
})

export const command: Command = {
  name: 'k8s federate',
  help: `For a new installation, use \`hanse k8s install\`, which also allows audit mode and port exceptions.
This command installs the Helm chart in both clusters, copies an invitation or the federation secret from the primary to the
secondary (in memory, never through a file), and waits until each datacenter can query the other. If the command is interrupted, run
it again to resume.
A new primary gets TLS, ACLs, gossip encryption and namespaces, and a new secondary gets those that its primary has.
An existing Helm release keeps its values, and therefore these four switches and its Kubernetes object names. The values required for
federation override the existing values, and the values files and \`-set\` flags are applied last. Without an invitation, a datacenter
that becomes a secondary adopts the primary's CA and gossip key.
Prints the values that each cluster's platform needs, and applies those that you have not set.`,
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
    'enable-namespaces': {
      kind: 'bool',
      help: "Make the Kubernetes namespace part of each service's name (global.enableConsulNamespaces; default: true for a new federation). Fails if injected pods are already running without this setting",
    },
    ...FEDERATION_FLAGS,
  },
  async run(context) {
    checkIgnoredDefaultsFlag(context.flags)
    const { federateClusters } = await import('#k8s-commands')
    const options = {
      ...federationOptionsOf(context),
      primary: await sideOf(context, 'primary', 'dc1'),
      secondary: await sideOf(context, 'secondary', 'dc2'),
      enableNamespaces: explicit(context.flags, 'enable-namespaces'),
    }
    await federateClusters(options, federationDependenciesOf(context))
    return 0
  },
}
