/**
 * `hanse k8s check`: checks a datacenter on Kubernetes end to end, including every application pod.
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
  name: 'k8s check',
  help: `Runs the checks of \`hanse k8s status\`, then checks each pod in the mesh: whether the pod's Envoy is connected to a server,
accepts its xDS configuration, and matches the sidecar that would be injected into new pods. Also finds pods that are stuck
in Init, pods that should have a sidecar but have none, pods whose service name does not include their namespace yet, and
service names that several namespaces share. Warns of callers outside the mesh that sidecars refuse. Finds NetworkPolicies that
block a connection that Hanse needs, and prints the missing rules. Finds intentions that protect nothing,
allows whose resource no longer exists, missing backends of splits and routes, and failovers that would not work. Suggests a fix for each problem.

With -preview, examines one namespace instead, which need not have joined the mesh: lists each workload's identity, each
port's protocol, and what breaks in the mesh.`,
  exits: { 1: 'a problem was found' },
  flags: {
    ...KUBERNETES_CLUSTER_FLAGS,
    release: { kind: 'string', value: 'name', help: 'Name of the Helm release, if the namespace has several' },
    preview: { kind: 'string', value: 'namespace', help: 'Show what joining the mesh means for this namespace' },
    ...MANAGEMENT_TOKEN_FLAG,
    ...FINDINGS_FORMAT_FLAG,
  },
  async run(context) {
    const report = createFindingsPrinter(context)
    const { checkClusterStatus, previewNamespace } = await import('#k8s-commands')
    const tools = await createKubectlAndHelm(context)
    const namespace = context.flags.string('preview')
    if (namespace) return report(await previewNamespace(namespace, context.flags.string('release'), tools))
    const options = { pods: true, access: accessFromFlags(context.flags) } as const
    const findings = await checkClusterStatus(tools, context.flags.string('release'), systemClock.wallMs(), options)
    return report(findings)
  },
}
