/** What servers answer Envoys, and programs that start them: loaded when the first one asks (on-demand.ts). */
export { dataplaneServices } from './dataplane/services.ts'
export { ResourceEncoder } from './delta/encoder.ts'
export { serveDelta } from './delta/serve-delta.ts'
