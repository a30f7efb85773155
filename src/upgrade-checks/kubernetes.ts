/**
 * What the upgrade from the previous release changes in a Kubernetes cluster.
 */
export {}
