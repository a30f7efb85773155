/**
 * Runs `hanse k8s controller` with the chart's default settings, against a fake API server and the fleet's server. The
 * controller expects a pod's files and host names, so the caller must have its own mount and network namespaces.
 */
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { request } from 'node:https'
import { connect, createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import { text } from 'node:stream/consumers'
import { createServer as createTlsServer } from 'node:tls'
import { systemClock } from '#base'
import { createCertificate } from '#codec'
import { SERVICE_ACCOUNT_FOLDER } from '#kubernetes'
import type { Fleet } from '../../test/support/fleet/fleet.ts'
import type { KubeServer } from '../../test/support/kube-api.ts'
import { HANSE, type Program } from '../../test/support/programs.ts'
import { INSPECTED } from '../fleet/inspector.ts'

const LOOPBACK = '127.0.0.1'
const SERVER_HOST = 'consul-server.consul.svc'
const PORTS = { kubernetes: 443, server: 8_501, webhook: 9_443 }

const SETTINGS = {
  name: 'consul',
  release: 'consul',
  namespace: 'consul',
  datacenter: 'dc1',
  domain: 'consul',
  customResources: true,
  servers: { port: PORTS.server },
  tls: { enabled: true, caCert: { secretName: 'ca' } },
  acls: {
    manage: true,
    anonymousReads: true,
    bootstrapToken: { secretName: 'bootstrap' },
    bindingRuleSelector: 'serviceaccount.name!=default',
  },
  injection: {
    enabled: true,
    allowNamespaces: ['*'],
    qualifiedNames: true,
    transparentProxy: true,
    overwriteProbes: true,
    nativeSidecars: true,
    concurrency: 2,
    drainSeconds: 2,
    image: 'hanse',
    envoyImage: 'envoy',
    metrics: { enabled: true, isImplied: true, scrapePath: '/metrics', scrapePort: 20_200 },
  },
}

const INVITED_SETTINGS = { invitation: { secretName: 'invitation' }, meshGateway: { enabled: true } }

const forwardTo = (port: number) => (socket: Socket) =>
  pipeline(socket.setNoDelay(), connect({ port, host: LOOPBACK, noDelay: true }), socket, () => undefined)

/** Makes the server, and the API that reviews tokens, reachable under the names of their Services. */
function publishServices({ bed, reviewer, datacenter }: Fleet): void {
  const hosts = join(bed.root, 'hosts')
  writeFileSync(hosts, `${LOOPBACK} localhost kubernetes.default.svc ${SERVER_HOST}\n`)
  execFileSync('mount', ['--bind', hosts, '/etc/hosts'])
  const reviewerPort = Number(new URL(reviewer.method.Config.Host).port)
  createServer(forwardTo(reviewerPort)).listen(PORTS.kubernetes, LOOPBACK).unref()
  const { certPem: cert, keyPem: key } = createCertificate(
    { ca: bed.ca, commonName: SERVER_HOST, dnsNames: [SERVER_HOST], days: 30 },
    { clock: systemClock },
  )
  createTlsServer({ cert, key }, forwardTo(datacenter.ports.http)).listen(PORTS.server, LOOPBACK).unref()
}

/** Starts the controller, without waiting for it. @param invitation - if the fleet's datacenter has joined with one */
export function startController(fleet: Fleet, kube: KubeServer, invitation?: string): Program {
  const { bed, reviewer } = fleet
  const { server, caPem } = kube.optionsOf('controller')
  publishServices(fleet)
  execFileSync('mount', ['-t', 'tmpfs', 'tmpfs', '/var/run'])
  mkdirSync(SERVICE_ACCOUNT_FOLDER, { recursive: true })
  const pod = { namespace: 'consul', name: 'controller', uid: 'controller', account: 'consul-controller' }
  writeFileSync(join(SERVICE_ACCOUNT_FOLDER, 'token'), reviewer.issue(pod))
  writeFileSync(join(SERVICE_ACCOUNT_FOLDER, 'ca.crt'), caPem + reviewer.method.Config.CACert)
  const putSecret = (name: string, key: string, value: string) =>
    kube.put(`/api/v1/namespaces/consul/secrets/${name}`, {
      metadata: { name, namespace: 'consul' },
      data: { [key]: btoa(value) },
    })
  putSecret('ca', 'tls.crt', bed.ca.certPem)
  putSecret(invitation ? 'consul-local-management-acl-token' : 'bootstrap', 'token', fleet.token)
  if (invitation) putSecret('invitation', 'invitation', invitation)
  putSecret('consul-auth-method', 'token', reviewer.method.Config.ServiceAccountJWT)
  const file = join(bed.root, 'controller.json')
  writeFileSync(file, JSON.stringify({ ...SETTINGS, ...(invitation && INVITED_SETTINGS) }))
  const flags = [`-config-file=${file}`, `-identity=${pod.name}`, `-webhook-port=${PORTS.webhook}`]
  const env = { KUBERNETES_SERVICE_HOST: LOOPBACK, KUBERNETES_SERVICE_PORT: new URL(server).port }
  return bed.programs.start('controller', [...INSPECTED, HANSE, 'k8s', 'controller', ...flags], { env })
}

/** Sends a new pod through the controller's webhook, and applies the patch to it. */
export async function inject(object: { metadata: { namespace: string; uid: string }; spec: object }): Promise<void> {
  const { uid, namespace } = object.metadata
  const target = { host: LOOPBACK, port: PORTS.webhook, path: '/mutate', method: 'POST', rejectUnauthorized: false }
  const review = { apiVersion: 'admission.k8s.io/v1', request: { uid, namespace, object } }
  const [answer] = await once(request(target).end(JSON.stringify(review)), 'response')
  const { response } = JSON.parse(await text(answer))
  if (!response.patch) throw new Error(`the pod is not injected: ${JSON.stringify(response)}`)
  for (const { path, value } of JSON.parse(atob(response.patch))) {
    const [, part, field] = path.split('/')
    Object.assign(part === 'spec' ? object.spec : object.metadata, { [field]: value })
  }
}
