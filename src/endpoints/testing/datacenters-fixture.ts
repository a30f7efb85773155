/**
 * Re-exports the test federation of fixture.ts for the tests of modules that depend on endpoints/.
 */
export { assignVirtualIps } from '../catalog/virtual-ips.ts'
export { type Datacenter, type Federation, type FederationOptions, federation } from './fixture.ts'
