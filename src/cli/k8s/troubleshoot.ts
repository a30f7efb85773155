/**
 * `hanse k8s troubleshoot`: diagnoses whether a pod can call a service, and explains the result.
 */
import { CALL_DIAGNOSIS } from '#client'
import type { Command } from '../command.ts'
import { CLUSTER_FLAGS, clusterTools } from '../k8s-flags.ts'
import { diagnosisStatus, prettyDiagnosis } from '../troubleshoot/call.ts'

export const command: Command = {
  name: 'k8s troubleshoot',
  usage: 'POD SERVICE',
  help: `Traces a call from a pod to a service through the mesh, using the servers' state, and reports what prevents the call from working. See
\`hanse troubleshoot call\`. Specify POD as namespace/name, or as name for the "default" namespace.`,
  args: [2, 2],
  flagsAnywhere: true,
  exits: { 1: 'the call fails', 2: 'no problem was found, but some steps could not be checked' },
  flags: {
    ...CLUSTER_FLAGS,
    release: { kind: 'string', value: 'name', help: 'Name of the Helm release, if the namespace has several' },
    datacenter: {
      kind: 'string',
      value: 'name',
      help: 'Datacenter of the destination service (default: the datacenter of the pod’s upstream)',
    },
  },
  async run(context) {
    const { flags, args, print } = context
    const [pod = '', service = ''] = args
    const { troubleshootPodCall: followPodCall } = await import('#kubernetes')
    const call = { pod, service, datacenter: flags.string('datacenter'), release: flags.string('release') }
    const answer = await followPodCall(call, await clusterTools(context))
    const found = CALL_DIAGNOSIS.kind.fromJson(JSON.parse(answer), '', { unknownKeys: 'skip' })
    print(prettyDiagnosis(found))
    return diagnosisStatus(found)
  },
}
