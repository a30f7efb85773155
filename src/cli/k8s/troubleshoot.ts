/**
 * `hanse k8s troubleshoot`: diagnoses whether a pod can call a service, and explains the result.
 */
import type { Command } from '../command.ts'
import { accessFromFlags, createKubectlAndHelm, KUBERNETES_CLUSTER_FLAGS, MANAGEMENT_TOKEN_FLAG } from '../k8s-flags.ts'
import { diagnosisExitStatus, renderCallDiagnosis } from '../troubleshoot/call.ts'
import { checkProbePath } from '../troubleshoot/live/probe-call.ts'

export const command: Command = {
  name: 'k8s troubleshoot',
  usage: 'POD SERVICE',
  help: `Traces a call from a pod to a service through the mesh, using the state of the pod, the Service and the servers, and reports what prevents the call from working. See
\`hanse troubleshoot call\`. Specify POD as namespace/name, or as name for the "default" namespace. The name of a Deployment,
StatefulSet or DaemonSet stands for its newest pod. SERVICE is a name in the pod's namespace, namespace/name, name.namespace, or pod.name for one pod of a headless Service, optionally followed by :port.
A cluster peer's service is peer:PEER/NAMESPACE/NAME, or its virtual name.`,
  args: [2, 2],
  flagsAnywhere: true,
  exits: { 1: 'the call fails', 2: 'the result is uncertain, or some steps could not be checked' },
  flags: {
    ...KUBERNETES_CLUSTER_FLAGS,
    release: { kind: 'string', value: 'name', help: 'Name of the Helm release, if the namespace has several' },
    datacenter: {
      kind: 'string',
      value: 'name',
      help: 'Datacenter of the destination service (default: the datacenter of the pod’s upstream)',
    },
    path: { kind: 'string', value: 'path', help: 'HTTP path of the traced GET request (default: /)' },
    live: {
      kind: 'bool',
      help: 'Also make the call from an ephemeral container in the pod, with a GET request if -path is given',
    },
    ...MANAGEMENT_TOKEN_FLAG,
    format: { kind: 'string', value: 'pretty or json', help: 'Output format (default: pretty)' },
  },
  async run(context) {
    const { flags, args, print } = context
    const [pod = '', service = ''] = args
    const format = flags.choice('format', ['pretty', 'json'])
    const request = { path: flags.string('path'), isLive: flags.bool('live') }
    checkProbePath(request.path)
    const { findLiveCallObstacle, troubleshootPodCall: followPodCall } = await import('#k8s-commands')
    const call = { pod, service, datacenter: flags.string('datacenter'), release: flags.string('release') }
    const found = await followPodCall(
      { ...call, ...request, access: accessFromFlags(flags) },
      await createKubectlAndHelm(context),
    )
    print(renderCallDiagnosis(found, format))
    const isUntested = found.Verdict === 'works' && found.Evidence === 'inferred' && !request.isLive
    if (isUntested && !findLiveCallObstacle(found) && format === 'pretty')
      print('To test it with a real call, add -live.')
    return diagnosisExitStatus(found)
  },
}
