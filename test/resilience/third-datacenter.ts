/**
 * Runs an empty datacenter, `dc3`, as one pod with a server and a built-in mesh gateway.
 */
import { IMAGE } from '../kube/clusters.ts'
import type { Federation } from './federation.ts'

const metadata = { name: 'dc3', namespace: 'plain', labels: { app: 'dc3' } }

const STORE = 'kubectl --context dc2 --namespace plain create secret generic dc3 --from-file join=/dev/stdin'

const script = (join: string, wanAddress: string) => `set -e
  ${join}
  hanse agent -config-dir /tmp/config -data-dir /tmp/data -bind $POD_IP &
  until hanse connect proxy -gateway=mesh -register -expose-servers -address $POD_IP:8443 -wan-address ${wanAddress}:8443
  do sleep 2; done`

/** Invites and starts the datacenter. */
export function inviteThirdDatacenter(federation: Federation): Promise<void> {
  const { clusters, primary } = federation
  clusters.sh(`set -o pipefail; ${primary.consulAsManager('federation invite -dc dc3')} | ${STORE}`)
  const join = `hanse federation join -invitation-file /secret/join -config-dir /tmp/config
    export CONSUL_HTTP_TOKEN_FILE=/tmp/config/management.token`
  return start(federation, join)
}

/** Starts the datacenter with the federation secret. */
export function addThirdDatacenterBySecret(federation: Federation): Promise<void> {
  const { clusters, primary } = federation
  const secret = primary.kubectl(`get secret ${primary.secret} --output yaml`)
  clusters.write('gateway.token', primary.secrets().get('consul-bootstrap-acl-token/token') ?? '')
  clusters.sh(`set -o pipefail; ${secret} | ${STORE} --from-file gateway.token`)
  const join = `hanse federation import /secret/join -dc dc3 -config-dir /tmp/config
    export CONSUL_HTTP_TOKEN_FILE=/secret/gateway.token`
  return start(federation, join)
}

/** Waits until the primary can query the new datacenter. @param join - the commands that write its configuration */
async function start(federation: Federation, join: string): Promise<void> {
  const { clusters, primary } = federation
  const service = { type: 'LoadBalancer', selector: metadata.labels, ports: [{ port: 8443 }] }
  federation.apply('dc2', { apiVersion: 'v1', kind: 'Service', metadata, spec: service })
  const container = {
    name: 'main',
    image: IMAGE,
    command: ['sh', '-c', script(join, await federation.addressOf('dc2', 'plain', 'dc3'))],
    env: [{ name: 'POD_IP', valueFrom: { fieldRef: { fieldPath: 'status.podIP' } } }],
    volumeMounts: [{ name: 'secret', mountPath: '/secret' }],
    resources: { requests: { cpu: '100m' } },
    readinessProbe: { tcpSocket: { port: 8443 }, periodSeconds: 1 },
  }
  const volumes = [{ name: 'secret', secret: { secretName: 'dc3' } }]
  const spec = { containers: [container], volumes, terminationGracePeriodSeconds: 1 }
  federation.apply('dc2', { apiVersion: 'v1', kind: 'Pod', metadata, spec })
  await federation.settle()
  await clusters.until('dc1 reads dc3', `timeout 20 ${primary.consulAsManager('catalog services -datacenter dc3')}`)
}

/** Removes the datacenter from the federation, and then deletes its pod. */
export function removeThirdDatacenter(federation: Federation, command: 'leave' | 'evict'): void {
  try {
    federation.clusters.sh(federation.primary.consulAsManager(`federation ${command} -auto-approve dc3`))
  } finally {
    deleteThirdDatacenter(federation)
  }
}

/** Deletes the datacenter's pod. */
export function deleteThirdDatacenter(federation: Federation): void {
  federation.kubectl('dc2', 'delete pod,service,secret dc3 --namespace plain --ignore-not-found')
}
