/** The way to the answers for Envoys, which a server without any need not keep in memory. */

/** The method by which an Envoy follows its configuration. */
export const DELTA_PATH = '/envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources'

/** Loads what the gRPC ports answer. */
export const loadAnswers = () => import('./answers.ts')
