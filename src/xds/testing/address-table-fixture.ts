/**
 * Test fixture: what a test needs to put an address table into a static Envoy configuration.
 */
export { renderAddressTables } from '../address-tables.ts'
export { inlineEndpoints } from '../resources/cluster.ts'
export { tableChains } from '../resources/outbound/table-chains.ts'
export { podsClusterName } from '../resources/outbound/transparent.ts'
export type { OutboundConfig } from '../resources/sidecar-parts.ts'
export { buildEnvoyAddress, PASSTHROUGH_CLUSTER } from '../resources/values.ts'
