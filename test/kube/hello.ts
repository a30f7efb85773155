/**
 * The starting point of the manual's task pages on Kubernetes: a federation in which `dc1` runs the example `hello`.
 */
import { after, before } from 'node:test'
import { Clusters } from './clusters.ts'
import { acquireFederation } from './shared-federation.ts'

/** Calls the example's server from its client. */
export const CALL =
  'kubectl exec deployment/client --context dc1 --namespace hello --container client -- wget -qO- http://server'

/**
 * Provides the federation and the example to a test file. Each page must undo its changes, so that the next starts from the same state.
 * @returns the clusters, once the tests run
 */
export function withHello(): () => Clusters {
  let clusters: Clusters
  before(
    async () => {
      clusters = new Clusters({ isReused: true })
      await acquireFederation(clusters)
      for (const name of ['hello-server', 'hello-client'])
        clusters.sh(`hanse example ${name} | kubectl apply --context dc1 --filename -`)
      await clusters.until('the client calls the server', CALL)
    },
    { timeout: 900_000 },
  )
  after(() => clusters?.end())
  return () => clusters
}
