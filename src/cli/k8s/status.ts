/**
 * `hanse k8s status`: shows the status of a datacenter on Kubernetes and suggests fixes for its problems.
 */
import { systemClock } from '#base'
import type { Command } from '../command.ts'
import { createKubectlAndHelm, exitStatusOf, KUBERNETES_CLUSTER_FLAGS, printFindings } from '../k8s-flags.ts'

export const command: Command = {
  name: 'k8s status',
  help: `Shows the pods of a datacenter and any problems: resources that the controller failed to reconcile, config entries that are not
synced to the primary, and federation problems reported by the servers, each with a suggested fix. Warns about Helm values that have no
effect. Exits with status 1 if there is a problem.`,
  flags: {
    ...KUBERNETES_CLUSTER_FLAGS,
    release: { kind: 'string', value: 'name', help: 'Name of the Helm release, if the namespace has several' },
    format: { kind: 'string', value: 'pretty or json', help: 'Output format (default: pretty)' },
  },
  async run(context) {
    const format = context.flags.choice('format', ['pretty', 'json'])
    const { checkClusterStatus } = await import('#k8s-commands')
    const tools = await createKubectlAndHelm(context)
    const findings = await checkClusterStatus(tools, context.flags.string('release'), systemClock.wallMs())
    if (format !== 'json') return printFindings(findings, context.print)
    context.print(JSON.stringify({ findings }, undefined, 2))
    return exitStatusOf(findings)
  },
}
