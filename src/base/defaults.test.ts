/**
 * Released generations of defaults are frozen: a new option must be off in all of them.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NEWEST_DEFAULTS, resolveDefaults } from './defaults.ts'

const enabledBy = (generation: string) =>
  Object.entries(resolveDefaults(generation)).flatMap(([option, isOn]) => (isOn ? [option] : []))

const OF_0_3 = `
  tls acls restrictedAddressClaims sanitizedForwardingHeaders untimedRequests proportionalImportShares meshAddresses
  ipv6VirtualIps skipsClientOnlyPods externalRouteBackends memoryBoundStreams shortEnvoyStats sharedServerConnection
  tlsSessionCache refusesOutdatedPrimary clockBasedFirstIndex serverPortRanges gossipEncryption qualifiedNames
  injection namespaceLabel sidecarFirst disruptionBudgets highAvailability fixedGatewayConcurrency metrics
  largerSidecarCpuRequest invitations localIntentions narrowsOnRejectedEdit omitsMetricHostname
`
const ADDED_IN_0_4 = `
  fastStaleDns expectsAllProxies strictAclWrites consulResponses requiresUsableJoin onlyConfiguredMetrics offersHttp2
  avoidsLoopbackSource preservesCallerIP refusesUnavailableServices identityFromOwner acceptsClusters
  selectsLinuxNodes fitsQuotas keepsGuaranteedPods honorsDnsRedirection syncsCatalog pingsQuietConnections
  toleratesLostProbes defersPodAddresses publishesAllGatewayAddresses appliesPlatformValues verifiesFederation
`
const ADDED_IN_0_5 = `
  accessRoles localEntries requiresWaitPermissions rejectsRepeatedKeys apiGatewaysOfferHttp2 rereadsCertificateFiles
  strictGatewayExpiry strictReleaseCheck expiresGatewayClients honorsServerCert addressTables resolvesDestinations
  confinesDestinations verifiesOriginatedTls passesClusterDns readsServerNames isolatesHttp2Streams
`
const optionsIn = (text: string) => new Set(text.match(/\w+/g))

test('the released generations enable what they enabled at their release', () => {
  // No release put the host name into gauges. Without a generation, the configuration may be Consul's.
  assert.deepEqual([enabledBy(''), enabledBy('0.2')], [['offersHttp2'], ['omitsMetricHostname']])
  assert.deepEqual(new Set(enabledBy('0.3')), optionsIn(OF_0_3))
  assert.deepEqual(new Set(enabledBy('0.4')), optionsIn(OF_0_3 + ADDED_IN_0_4))
  assert.deepEqual(new Set(enabledBy('0.5')), optionsIn(OF_0_3 + ADDED_IN_0_4 + ADDED_IN_0_5))
})

test('the newest generation enables every option', () => {
  assert.deepEqual(enabledBy(NEWEST_DEFAULTS), Object.keys(resolveDefaults()))
})
