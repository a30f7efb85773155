/**
 * Leads the connections of injected pods to their proxies from outside of the pods, in clusters that allow pods no rights for that. One
 * runs on each node.
 *
 * A pod asks for it before its programs begin, and waits until it is done. What is to be done stands in the pod itself, which Kubernetes
 * does not let anybody change; so whoever else asks changes nothing.
 */
import { createServer, type IncomingMessage } from 'node:http'
import { HanseError, type HostPort, type Logger, messageOf } from '#base'
import { listenOn } from '#net'
import type { KubeApi } from '../api/kube-api.ts'
import { PODS } from '../api/resources.ts'
import { kubernetesError } from '../errors.ts'
import { MARKS } from '../injection/annotations.ts'
import { INIT_CONTAINER, SIDECAR_PORTS } from '../injection/injected-pod.ts'
import type { InjectablePod } from '../injection/pods.ts'
import type { PodNetwork } from './pod-network.ts'

const REQUEST_TIMEOUT_MS = 10_000
/** Pods that begin on a node at once; others ask again. */
const MAX_PODS = 64
const POD = /^[a-z0-9-]{1,63}\/[a-z0-9.-]{1,253}$/
/** What of a pod's own words is about its connections. */
const WORD = /^-(proxy-uid|ipv6|exclude-inbound-port|exclude-outbound-port|exclude-outbound-cidr|exclude-uid)=(.+)$/s

export interface RedirectorDependencies {
  readonly api: Pick<KubeApi, 'get'>
  /** The node of Kubernetes that this one is on. */
  readonly node: string
  readonly networkOf: (uid: string) => PodNetwork | undefined
  /** Does it in a network namespace, with the flags of `connect redirect-traffic`. @throws what is in the way */
  readonly redirect: (namespace: string, flags: readonly string[]) => Promise<unknown>
  readonly log: Logger
}

/** Leads the connections of one pod to its proxy. @throws POD_NOT_HERE; what is in the way */
export async function redirectPod(pod: string, dependencies: RedirectorDependencies): Promise<void> {
  const { api, node, networkOf, redirect, log } = dependencies
  if (!POD.test(pod)) throw kubernetesError('POD_NOT_HERE', { pod, node })
  const [namespace = '', name = ''] = pod.split('/')
  const found = await api.get<InjectablePod>(PODS, name, namespace)
  const uid = found?.metadata.uid
  const words = wordsOf(found)
  if (uid === undefined || found?.spec.nodeName !== node || words === undefined) {
    throw kubernetesError('POD_NOT_HERE', { pod, node })
  }
  const network = networkOf(uid)
  if (network === undefined) throw kubernetesError('POD_NOT_HERE', { pod, node })
  try {
    await redirect(network.path, [`-proxy-inbound-port=${SIDECAR_PORTS.public}`, ...words])
    log.info('the connections of a pod are led to its proxy', { pod })
  } finally {
    network.close()
  }
}

/** What the webhook has written into a pod about its connections; undefined where it is no such pod. */
function wordsOf(pod: InjectablePod | undefined): readonly string[] | undefined {
  if (pod?.metadata.annotations?.[MARKS.transparentProxyStatus] !== 'enabled') return undefined
  const own = pod.spec.initContainers?.find(({ name }) => name === INIT_CONTAINER)
  const words = (Array.isArray(own?.['command']) ? own['command'] : []).filter((word) => WORD.test(String(word)))
  return words.length === 0 ? undefined : words
}

/** Answers the pods of this node until it is told to end. @throws LISTEN_IN_USE, LISTEN_FAILED */
export async function runRedirector(
  at: HostPort,
  dependencies: RedirectorDependencies,
  signal: AbortSignal,
): Promise<void> {
  const underWay = new Set<string>()
  const answer = async ({ url = '', method }: IncomingMessage): Promise<{ status: number; text: string }> => {
    // Anybody may ask for what is no URL at all.
    const asked = URL.parse(url, 'http://node')
    if (asked?.pathname === '/healthz') return { status: 200, text: 'ok' }
    if (asked?.pathname !== '/redirect' || method !== 'POST') return { status: 404, text: 'there is nothing' }
    const pod = asked.searchParams.get('pod') ?? ''
    // One pod cannot take the places of all others, however often it asks.
    if (underWay.has(pod)) return { status: 503, text: 'the connections of this pod are being led to its proxy' }
    if (underWay.size >= MAX_PODS) return { status: 503, text: 'too many pods begin at once' }
    underWay.add(pod)
    try {
      await redirectPod(pod, dependencies)
      return { status: 200, text: 'done' }
    } catch (error) {
      return { status: error instanceof HanseError ? error.status : 500, text: messageOf(error) }
    } finally {
      underWay.delete(pod)
    }
  }
  const limits = { requestTimeout: REQUEST_TIMEOUT_MS, headersTimeout: REQUEST_TIMEOUT_MS }
  const server = createServer(limits, async (request, response) => {
    request.resume()
    const { status, text } = await answer(request)
    response.writeHead(status, { 'content-type': 'text/plain' }).end(text)
  })
  await listenOn(server, { ...at, setting: 'listen' })
  if (!signal.aborted) await new Promise((resolve) => signal.addEventListener('abort', resolve, { once: true }))
  server.close()
  server.closeAllConnections()
}
