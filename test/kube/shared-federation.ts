/**
 * The manual's federation, with one server and one mesh gateway in each cluster.
 */
import { Page } from '../support/pages.ts'
import type { Clusters } from './clusters.ts'

const INSTALL = new Page('docs/get-started/second-cluster.md').example('federate').command
export const FEDERATE = `${INSTALL} -set server.replicas=1 -set meshGateway.replicas=1`

/** Cleans the clusters, and installs the federation. Open them with `isReused`. */
export async function acquireFederation(clusters: Clusters): Promise<void> {
  clusters.clean(clusters.names)
  await clusters.shAsync(`${FEDERATE} -verify=false`)
}
