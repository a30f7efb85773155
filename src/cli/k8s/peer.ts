/**
 * `hanse k8s peer`: peers two separately installed Kubernetes clusters with a single command.
 */
import type { Command, CommandContext } from '../command.ts'
import { cliError } from '../errors.ts'
import { createKubectlAndHelm, printFindings } from '../k8s-flags.ts'
import { FEDERATION_FLAGS, federationDependenciesOf, releaseOptionsOf } from './federate.ts'

const SHARED_FLAGS = ['set', 'allow-public-load-balancer', 'chart', 'namespace', 'release']

async function sideOf(context: CommandContext, side: 'acceptor' | 'dialer') {
  const { flags } = context
  const name = flags.string(`${side}-context`)
  if (name === undefined) throw cliError('ARGUMENTS', { message: `Missing required '-${side}-context' flag` })
  return {
    tools: await createKubectlAndHelm(context, name),
    name: flags.string(`${side}-name`),
    valuesFiles: flags.list(`${side}-values`),
    set: [...flags.list('set'), ...flags.list(`${side}-set`)],
  }
}

export const command: Command = {
  name: 'k8s peer',
  help: `Enables peering and mesh gateways in two installed releases, creates a PeeringAcceptor and a PeeringDialer, copies the token
(in memory, never through a file), and waits until the peering is ACTIVE. Then verifies a call in each direction with real pods, and
removes the test's exports and intentions. Each cluster keeps its own CA and ACLs. If the command is interrupted, run it again to resume.`,
  flags: {
    'acceptor-context': {
      kind: 'string',
      value: 'name',
      help: 'kubeconfig context of the cluster that issues the token (required)',
    },
    'dialer-context': {
      kind: 'string',
      value: 'name',
      help: 'kubeconfig context of the cluster that connects (required)',
    },
    'acceptor-name': {
      kind: 'string',
      value: 'name',
      help: "The dialer's name for the acceptor (default: its datacenter, or its context if both datacenters have the same name)",
    },
    'dialer-name': { kind: 'string', value: 'name', help: "The acceptor's name for the dialer (default: likewise)" },
    'acceptor-values': { kind: 'list', value: 'file', help: 'Additional Helm values file for the acceptor' },
    'dialer-values': { kind: 'list', value: 'file', help: 'Additional Helm values file for the dialer' },
    'acceptor-set': { kind: 'list', value: 'key=value', help: 'Like -set, for the acceptor only' },
    'dialer-set': { kind: 'list', value: 'key=value', help: 'Like -set, for the dialer only' },
    verify: {
      kind: 'bool',
      help: 'Verify a call in each direction, and fail if that fails (default: true if both releases support "hanse k8s verify")',
    },
    ...Object.fromEntries(Object.entries(FEDERATION_FLAGS).filter(([name]) => SHARED_FLAGS.includes(name))),
  },
  async run(context) {
    const { peerClusters } = await import('#k8s-commands')
    const [acceptor, dialer] = [await sideOf(context, 'acceptor'), await sideOf(context, 'dialer')]
    if (acceptor.tools.context === dialer.tools.context)
      throw cliError('ARGUMENTS', { message: 'The acceptor and the dialer need different contexts' })
    await peerClusters(
      { ...releaseOptionsOf(context), acceptor, dialer },
      { ...federationDependenciesOf(context), report: (findings) => printFindings(findings, context.print) },
    )
    return 0
  },
}
