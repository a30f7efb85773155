/**
 * In-cluster Kubernetes API client, authenticated as the pod's ServiceAccount.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { environment, errorMessageOf, formatHostPort } from '#base'
import { kubernetesError } from '../errors.ts'
import { KubeApi } from './kube-api.ts'

/** Directory where Kubernetes mounts the ServiceAccount token and CA certificate. */
export const SERVICE_ACCOUNT_FOLDER = '/var/run/secrets/kubernetes.io/serviceaccount'

/**
 * Creates a Kubernetes API client from the pod's environment.
 * @throws KUBE_NOT_IN_CLUSTER
 */
export function createInClusterClient(): KubeApi {
  const { KUBERNETES_SERVICE_HOST: host = '', KUBERNETES_SERVICE_PORT: port = '443' } = environment()
  if (host === '') throw kubernetesError('KUBE_NOT_IN_CLUSTER', { reason: 'KUBERNETES_SERVICE_HOST is not set' })
  const read = (name: string) => {
    try {
      return readFileSync(join(SERVICE_ACCOUNT_FOLDER, name), 'utf8').trim()
    } catch (error) {
      throw kubernetesError('KUBE_NOT_IN_CLUSTER', { reason: errorMessageOf(error) }, error)
    }
  }
  return new KubeApi({
    server: `https://${formatHostPort(host, Number(port))}`,
    caPem: read('ca.crt'),
    token: () => read('token'),
  })
}
