/**
 * `hanse k8s status`: shows the status of a datacenter on Kubernetes and suggests fixes for its problems.
 */
import { systemClock } from '#base'
import type { Command } from '../command.ts'
import {
  accessFromFlags,
  createFindingsPrinter,
  createKubectlAndHelm,
  FINDINGS_FORMAT_FLAG,
  KUBERNETES_CLUSTER_FLAGS,
  MANAGEMENT_TOKEN_FLAG,
} from '../k8s-flags.ts'

export const command: Command = {
  name: 'k8s status',
  help: `Shows the pods of a datacenter and any problems: resources that the controller failed to reconcile, config entries that are not
synced to the primary, and federation problems reported by the servers, each with a suggested fix. Warns about Helm values that have no
effect. Names the release's missing objects, and its changed webhooks, permissions and CRDs.
Warns of each check that your RBAC or ACL permissions do not allow. Exits with status 1 if there is a problem.`,
  flags: {
    ...KUBERNETES_CLUSTER_FLAGS,
    release: { kind: 'string', value: 'name', help: 'Name of the Helm release, if the namespace has several' },
    ...MANAGEMENT_TOKEN_FLAG,
    ...FINDINGS_FORMAT_FLAG,
  },
  async run(context) {
    const report = createFindingsPrinter(context)
    const { checkClusterStatus } = await import('#k8s-commands')
    const tools = await createKubectlAndHelm(context)
    const options = { access: accessFromFlags(context.flags) } as const
    const findings = await checkClusterStatus(tools, context.flags.string('release'), systemClock.wallMs(), options)
    return report(findings)
  },
}
