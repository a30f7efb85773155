/**
 * local/: runs a complete federation on one host, for `npm start`. It uses the servers only through their CLI and HTTP
 * API.
 */
export { findFreePorts } from './free-ports.ts'
export { runLocalFederation } from './up.ts'
