/**
 * client/: the HTTP API client and its blocking-query watches, used by every component except the server.
 */

export { type BlockingQuery, type SendQuery, watchApiResource, watchBlockingQuery } from './blocking-query.ts'
export { type RequestHeaders, withContentLength } from './body-length.ts'
export { CONTROLLER_RENEWAL_RESOURCE, readControllers, waitForCatchUp } from './controllers.ts'
export {
  effectiveEntriesResource,
  isOwnEntry,
  lacksLocalEntries,
  readEffectiveEntries,
  readEffectiveEntry,
} from './effective-entries.ts'
export { clientError } from './errors.ts'
export { FAILOVER_REPORT_RESOURCE, type FailoverReport, type FailoverTargetDiagnosis } from './failover-report.ts'
export {
  type ClientResponse,
  type ClientTls,
  HttpClient,
  type HttpClientOptions,
  MAX_RESPONSE_BYTES,
  type QueryParams,
  type RequestOptions,
} from './http-client.ts'
export { AutoLoginHttpClient, type LoginOptions, logIn, logOut } from './login-client.ts'
export { OUTDATED_HEADER } from './outdated-servers.ts'
export { failureReasonOf, type HopCode, type ProblemData, problemDataOf } from './problem-data.ts'
export * from './resources.ts'
export * from './response-schemas.ts'
export { findRootCauses } from './root-causes.ts'
export { deriveRotationId, ROTATION_STATUS_RESOURCE } from './rotation.ts'
export { readServiceLocations } from './service-locations.ts'
export { TEST_POD_PORTS, TestCall, TestCallResult, TestCallResults, TestCalls } from './test-calls.ts'
export { resolveProblemData } from './text-adapter.ts'
export { TokenSource } from './token-source.ts'
export { type ListedTunnel, listTunnels, withoutEmptyTunnels } from './tunnels.ts'
export { watchWithRetry } from './watch-with-retry.ts'
