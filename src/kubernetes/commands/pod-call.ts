/**
 * Diagnoses why a pod can or cannot call a service, based on the servers' state.
 */
import { isReady, type Pod } from '../api/resources.ts'
import { kubernetesError } from '../errors.ts'
import type { InjectablePod } from '../injection/pods.ts'
import { registrarOf, type SelectingService } from '../registration/pod-instances.ts'
import type { ClusterTools } from './cluster-tools.ts'
import { installedRelease } from './releases.ts'
import { execInServer } from './server-exec.ts'

/** Identifies a call from a pod to a service. */
export interface PodCall {
  /** The pod, as `namespace/name`. A name alone refers to the namespace "default". */
  readonly pod: string
  readonly service: string
  /**
   * The called service's datacenter. If undefined, the datacenter is taken from the pod's upstream for that service.
   */
  readonly datacenter: string | undefined
  readonly release: string | undefined
}

interface List<T> {
  readonly items: readonly T[]
}

/** Quotes an argument for the shell in a server pod. */
const quoted = (word: string): string => `'${word.replaceAll("'", "'\\''")}'`

/**
 * Runs `hanse troubleshoot call` in a server pod.
 *
 * @returns the output of `hanse troubleshoot call -format json`
 * @throws RELEASE_UNKNOWN, POD_UNKNOWN, SERVERS_NOT_READY, TOOL_FAILED, TOOL_MISSING
 */
export async function troubleshootPodCall(call: PodCall, tools: ClusterTools): Promise<string> {
  const settings = await installedRelease(call.release, tools)
  const [name = '', namespace = 'default'] = call.pod.split('/').reverse()
  const inNamespace = ['--namespace', namespace]
  const pod = await tools.get<InjectablePod>(['pod', name, ...inNamespace])
  const services = await tools.get<List<SelectingService>>(['services', ...inNamespace])
  const registered = pod ? registrarOf(services?.items ?? [], settings.injection)(pod) : []
  const source = registered.find(({ Service }) => Service['Kind'] === undefined)?.Service.Service
  if (source === undefined) throw kubernetesError('POD_UNKNOWN', { pod: `${namespace}/${name}` })
  const selector = ['--selector', `app=consul,component=server,release=${settings.release}`]
  const server = (await tools.get<List<Pod>>(['pods', ...selector]))?.items.find(isReady)
  if (server === undefined) throw kubernetesError('SERVERS_NOT_READY', { reason: 'no server pod is ready' })
  const target = call.datacenter === undefined ? '' : `-datacenter ${quoted(call.datacenter)}`
  const command = `hanse troubleshoot call -format json ${target} -- ${quoted(source)} ${quoted(call.service)}`
  const answer = await execInServer(command, { settings, server }, tools)
  if (typeof answer !== 'string') throw kubernetesError('SERVERS_NOT_READY', { reason: answer.text })
  return answer
}
