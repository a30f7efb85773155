/**
 * A Kubernetes API server that only reviews ServiceAccount tokens, and helpers to register pods as the controller does.
 */
import { once } from 'node:events'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { systemClock, systemRandom } from '#base'
import { createCertificate, createCertificateAuthority } from '#codec'

export interface TestPod {
  readonly namespace: string
  readonly name: string
  readonly uid: string
  readonly account: string
  readonly node?: string
  /** `review` (default): the TokenReview names the pod and its node. `claims`: only the token names the pod. */
  readonly namedIn?: 'review' | 'claims' | 'nothing'
}

export const POD_METHOD = 'consul-k8s-auth-method'
export const POD_NODE = 'n1-virtual'
export const POD_RULE = { AuthMethod: POD_METHOD, BindType: 'policy', BindName: 'builtin/kubernetes-pod' }
export const ACCOUNT_RULE = {
  ...{ AuthMethod: POD_METHOD, BindType: 'service', BindName: `\${serviceaccount.name}` },
  Selector: 'serviceaccount.name!=default',
}

const part = (value: object) => Buffer.from(JSON.stringify(value)).toString('base64url')

function reviewOf(pod: TestPod | undefined): object {
  if (pod === undefined) return { authenticated: false, error: 'the token has been invalidated' }
  const { namespace, name, uid, account, node = 'n1', namedIn = 'review' } = pod
  const named = Object.entries({ 'pod-name': name, 'pod-uid': uid, 'node-name': node })
  const extra = Object.fromEntries(named.map(([key, value]) => [`authentication.kubernetes.io/${key}`, [value]]))
  const user = { username: `system:serviceaccount:${namespace}:${account}`, uid: `${namespace}-${account}` }
  return { authenticated: true, user: namedIn === 'review' ? { ...user, extra } : user }
}

/** Starts the API server, which stops after the test. */
export async function tokenReviewer(context: { after(cleanup: () => void): void }) {
  const dependencies = { clock: systemClock, random: systemRandom }
  const ca = createCertificateAuthority({ days: 1, domain: 'test' }, dependencies)
  const names = {
    commonName: 'kube',
    dnsNames: ['kubernetes.default.svc'],
    ipAddresses: ['127.0.0.1'],
    uris: [],
    days: 1,
  }
  const pair = createCertificate({ ca, ...names, serverAuth: true, clientAuth: false }, dependencies)
  const valid = new Map<string, TestPod>()
  const reviewed: string[] = []
  let serial = 0
  const server = createServer({ cert: pair.certPem, key: pair.keyPem }, async (request, response) => {
    if (request.method !== 'POST') return void response.end('{}')
    const { token } = JSON.parse(await text(request)).spec
    reviewed.push(token)
    response.end(JSON.stringify({ status: reviewOf(valid.get(token)) }))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  context.after(() => {
    server.closeAllConnections()
    server.close()
  })
  const Host = `https://127.0.0.1:${(server.address() as AddressInfo).port}`
  return {
    /** The body that creates the auth method. */
    method: { Name: POD_METHOD, Type: 'kubernetes', Config: { Host, CACert: ca.certPem, ServiceAccountJWT: 'a.b.c' } },
    /** The tokens of all reviews so far. */
    reviewed,
    /** Issues a new ServiceAccount token for a pod. */
    issue(pod: TestPod): string {
      const claims = pod.namedIn === 'claims' ? { 'kubernetes.io': { pod: { name: pod.name, uid: pod.uid } } } : {}
      const token = `${part({ alg: 'RS256' })}.${part({ ...claims, jti: ++serial })}.${'signature'.repeat(8)}`
      valid.set(token, pod)
      return token
    },
    /** Invalidates a token, as its expiry or the deletion of its pod does. */
    revoke: (token: string) => void valid.delete(token),
  }
}

/** Returns the request that registers a pod's sidecar for a service. */
export function sidecarOf(
  pod: TestPod,
  service: string,
  { ID = `${pod.name}-${service}`, Port = 20_000, Config = {} } = {},
) {
  const Meta = {
    ...{ 'pod-name': pod.name, 'pod-uid': pod.uid, 'k8s-namespace': pod.namespace },
    'managed-by': 'consul-k8s-endpoints-controller',
  }
  const proxy = { DestinationServiceName: service, Config }
  const Service = { Kind: 'connect-proxy', ID, Service: `${service}-sidecar-proxy`, Port, Meta, Proxy: proxy }
  return { Node: POD_NODE, Address: '127.0.0.1', Service }
}
