/**
 * The manual's federation, with as many servers and gateways as two cores have room for. In `.ci/run`, a suite
 * hands it over to the next one, which then neither uninstalls nor installs Hanse.
 */
import { Page } from '../support/pages.ts'
import type { Clusters } from './clusters.ts'

const INSTALL = new Page('docs/get-started/second-cluster.md').example('federate').command
export const FEDERATE = `${INSTALL} -set server.replicas=1 -set meshGateway.replicas=1`

const NAMESPACE = 'consul'
/** It is in the release's namespace, so a test that cleans the cluster deletes it. */
const MARKER = `configmap handed-over --namespace ${NAMESPACE}`

let acquired: Clusters | undefined

/**
 * Provides the federation without applications. Open the clusters with `isReused`.
 *
 * @param options.verifies - a new installation ends with `hanse k8s verify`
 */
export async function acquireFederation(clusters: Clusters, { verifies = false } = {}): Promise<void> {
  const markers = clusters.names.map((name) =>
    clusters.sh(`kubectl --context ${name} delete ${MARKER} --ignore-not-found`),
  )
  if (markers.every((output) => output !== '')) {
    process.stdout.write('Using the federation of the previous suite\n')
    clusters.clean(clusters.names, { keep: NAMESPACE })
  } else {
    clusters.clean(clusters.names)
    await clusters.shAsync(verifies ? FEDERATE : `${FEDERATE} -verify=false`)
  }
  acquired = clusters
}

/** Offers the acquired federation, if any, to the next suite. The caller must have changed only its own namespaces. */
export function handOverFederation(): void {
  if (acquired === undefined || process.env.HANSE_SHARED_CLUSTERS !== '1') return
  for (const name of acquired.names) acquired.sh(`kubectl --context ${name} create ${MARKER}`)
}
