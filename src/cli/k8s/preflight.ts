/**
 * `hanse k8s preflight`: finds problems that would break an installation, before anything is installed.
 */
import { systemClock } from '#base'
import type { Command } from '../command.ts'
import {
  BUNDLED_CHART_PATH,
  createFindingsPrinter,
  createKubectlAndHelm,
  FINDINGS_FORMAT_FLAG,
  KUBERNETES_CLUSTER_FLAGS,
  upgradeCheck,
} from '../k8s-flags.ts'

export const command: Command = {
  name: 'k8s preflight',
  help: `Validates values files as the Helm chart would. Then checks the cluster's Kubernetes version, its storage, and your RBAC permissions. For
a secondary, also checks the federation secret and the Kubernetes API URL. With external servers, checks that they accept the cluster.
Without -f, an installed release is checked with its own values, and a new one with TLS, ACLs, gossip encryption and namespaces.
Warns if an upgrade would disable ACLs, TLS, gossip encryption or sidecar injection, and of this version's changes that can deny calls.
Prints the Helm values that the cluster's platform needs. Makes no changes. Exits with status 1 if it finds a problem.`,
  flags: {
    ...KUBERNETES_CLUSTER_FLAGS,
    f: { kind: 'list', value: 'file', help: 'Helm values file; repeatable' },
    defaults: {
      kind: 'string',
      value: '0.6',
      help: 'Check with the shorthand global.defaults, which turns on the switches that the values omit',
    },
    chart: { kind: 'string', value: 'directory', help: 'Path of the Helm chart (default: the bundled chart)' },
    offline: { kind: 'bool', help: 'Validate only the values, without contacting a cluster' },
    ...FINDINGS_FORMAT_FLAG,
  },
  async run(context) {
    const report = createFindingsPrinter(context)
    const { flags } = context
    const { runPreflightChecks } = await import('#k8s-commands')
    const options = {
      release: flags.string('release') ?? 'consul',
      chart: flags.string('chart') ?? BUNDLED_CHART_PATH,
      valuesFiles: flags.list('f'),
      defaults: flags.string('defaults'),
      upgradeCheck,
    }
    const dependencies = { tools: await createKubectlAndHelm(context), clock: systemClock }
    return report(await runPreflightChecks(options, dependencies, flags.bool('offline')))
  },
}
