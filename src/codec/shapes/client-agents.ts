/**
 * Schemas of the calls that only Hanse's client agents make.
 */
import { bool, int, list, map, string, struct } from '../schema/schema.ts'
import { ACLPolicy } from './acl.ts'

/** Where the HTTP API's responses depend on the servers' configuration. */
const ResponseOptions = struct('ResponseOptions', {
  RejectsCARoots: bool,
  /** Client agents of 0.6.0 read this field and the rest, which are always true. */
  NumericJWKSTimeout: bool,
  OmitsDefaultTTLs: bool,
  ResolvesDestinations: bool,
  VerifiesOriginatedTLS: bool,
  RefusesUncheckedEdits: bool,
})

/** The settings of a server that its client agents must share. */
export const ServerSettings = struct('ServerSettings', {
  PrimaryDatacenter: string,
  ACLsEnabled: bool,
  ACLsAllowByDefault: bool,
  IntentionsAllowByDefault: bool,
  RestrictsAddressClaims: bool,
  RejectsUnknownACLFields: bool,
  /** Always true, for client agents of 0.6.0. */
  RejectsRepeatedKeys: bool,
  MaxValueBytes: int,
  BootstrapDefaults: map(bool),
  Responses: ResponseOptions,
  /** The value of the header `X-Hanse-Degraded`; empty if the datacenter is not degraded. */
  Degraded: string,
})
export type ServerSettings = ReturnType<typeof ServerSettings.of>

/** A token as a server enforces it. */
export const ResolvedToken = struct('ResolvedToken', {
  AccessorID: string,
  /** All policies that apply in the datacenter, including those of roles, identities and the token's pod. */
  Policies: list(ACLPolicy),
  /** Unix time in milliseconds; 0 if the token does not expire. */
  ExpiresAtMs: int,
  Local: bool,
})
export type ResolvedToken = ReturnType<typeof ResolvedToken.of>

/** The certificate chain of a server's RPC port, and the CAs that the port trusts. Both are empty without TLS. */
export const LocalCAReply = struct('LocalCAReply', { CertPEM: string, CAPEM: string })
