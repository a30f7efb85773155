/**
 * `hanse k8s check`: checks a datacenter on Kubernetes end to end, including every application pod.
 */
import { systemClock } from '#base'
import type { Command } from '../command.ts'
import { createKubectlAndHelm, KUBERNETES_CLUSTER_FLAGS, printFindings } from '../k8s-flags.ts'

export const command: Command = {
  name: 'k8s check',
  help: `Runs the checks of \`hanse k8s status\`, then checks each pod in the mesh: whether the pod's Envoy is connected to a server,
accepts its xDS configuration, and matches the sidecar that would be injected into new pods. Also finds pods that are stuck
in Init, pods that should have a sidecar but have none, pods whose service name does not include their namespace yet, and
service names that several namespaces share. Suggests a fix for each problem.`,
  exits: { 1: 'a problem was found' },
  flags: {
    ...KUBERNETES_CLUSTER_FLAGS,
    release: { kind: 'string', value: 'name', help: 'Name of the Helm release, if the namespace has several' },
  },
  async run(context) {
    const { checkClusterStatus } = await import('#kubernetes')
    const tools = await createKubectlAndHelm(context)
    const options = { pods: true }
    const findings = await checkClusterStatus(tools, context.flags.string('release'), systemClock.wallMs(), options)
    return printFindings(findings, context.print)
  },
}
