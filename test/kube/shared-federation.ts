/**
 * The manual's federation, with one server and one mesh gateway in each cluster. To save an installation, one test
 * file can also take over the federation of the file before it.
 */
import { Page } from '../support/pages.ts'
import type { Clusters } from './clusters.ts'

const INSTALL = new Page('docs/get-started/second-cluster.md').example('federate').command
export const FEDERATE = `${INSTALL} -set server.replicas=1 -set meshGateway.replicas=1`

const NAMESPACE = 'consul'
/** It is in the release's namespace, so a test that cleans the cluster deletes it. */
const MARKER = `configmap handed-over --namespace ${NAMESPACE}`

/** Cleans the clusters, and installs the federation. Open them with `isReused`. */
export async function acquireFederation(clusters: Clusters): Promise<void> {
  clusters.clean(clusters.names)
  await clusters.shAsync(`${FEDERATE} -verify=false`)
}

/** Offers a federation to the next file. The caller must have changed only its own namespaces. */
export function handOverFederation(clusters: Clusters): void {
  for (const name of clusters.names) clusters.sh(`kubectl --context ${name} create ${MARKER}`)
}

/** Like `acquireFederation()`, but keeps a federation that was handed over, whatever its size. */
export async function takeOverFederation(clusters: Clusters): Promise<void> {
  const isOffered = clusters.names.every(
    (name) => clusters.sh(`kubectl --context ${name} delete ${MARKER} --ignore-not-found`) !== '',
  )
  if (isOffered) clusters.clean(clusters.names, { keep: NAMESPACE })
  else await acquireFederation(clusters)
}
