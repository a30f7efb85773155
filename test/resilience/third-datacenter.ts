/**
 * Runs an empty datacenter, `dc3`, as one pod with a server and a built-in mesh gateway.
 */
import { IMAGE } from '../kube/clusters.ts'
import type { Federation } from './federation.ts'

const metadata = { name: 'dc3', namespace: 'plain', labels: { app: 'dc3' } }

const script = (wanAddress: string) => `set -e
  hanse federation join -invitation-file /secret/invitation -config-dir /tmp/config
  hanse agent -config-dir /tmp/config -data-dir /tmp/data -bind $POD_IP &
  export CONSUL_HTTP_TOKEN_FILE=/tmp/config/management.token
  until hanse connect proxy -gateway=mesh -register -expose-servers -address $POD_IP:8443 -wan-address ${wanAddress}:8443
  do sleep 2; done`

/** Invites and starts the datacenter, and waits until the primary can query it. */
export async function addThirdDatacenter(federation: Federation): Promise<void> {
  const { clusters, primary } = federation
  const store = 'kubectl --context dc2 --namespace plain create secret generic dc3 --from-file invitation=/dev/stdin'
  clusters.sh(`set -o pipefail; ${primary.consulAsManager('federation invite -dc dc3')} | ${store}`)
  const service = { type: 'LoadBalancer', selector: metadata.labels, ports: [{ port: 8443 }] }
  federation.apply('dc2', { apiVersion: 'v1', kind: 'Service', metadata, spec: service })
  const container = {
    name: 'main',
    image: IMAGE,
    command: ['sh', '-c', script(await federation.addressOf('dc2', 'plain', 'dc3'))],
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
    federation.kubectl('dc2', 'delete pod,service,secret dc3 --namespace plain --ignore-not-found')
  }
}
