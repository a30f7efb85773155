/**
 * The operations with which a client agent learns what it needs to verify its servers and to authorize its own routes.
 */
import {
  certificatesFromPem,
  DCSpecificRequest,
  LocalCAReply,
  QueryOptions,
  ResolvedToken,
  ServerSettings,
} from '#codec'
import { endpointError } from '../errors.ts'
import { catchUpWithStore, satisfiesConsistencyMode } from '../freshness.ts'
import { defineCallOperation } from '../operation.ts'

export const serverSettings = defineCallOperation({
  name: 'Hanse.ServerSettings',
  args: DCSpecificRequest,
  reply: ServerSettings,
  scope: 'here',
  publicReason: 'an agent needs the settings before it can check any token, and HTTP responses reveal them anyway',
  run: async ({
    acl,
    primaryDatacenter,
    allowsWithoutIntention,
    maxValueBytes,
    bootstrapDefaults,
    rejectsCaRoots,
    ports,
  }) =>
    ServerSettings.of({
      PrimaryDatacenter: primaryDatacenter,
      ACLsEnabled: acl.enabled,
      ACLsAllowByDefault: acl.defaultPolicy === 'allow',
      IntentionsAllowByDefault: allowsWithoutIntention,
      RestrictsAddressClaims: acl.restrictsAddressClaims,
      RejectsUnknownACLFields: acl.rejectsUnknownFields,
      RejectsRepeatedKeys: true,
      MaxValueBytes: maxValueBytes,
      Degraded: ports.degraded?.() ?? '',
      BootstrapDefaults: bootstrapDefaults ?? null,
      Responses: {
        RejectsCARoots: rejectsCaRoots,
        NumericJWKSTimeout: true,
        OmitsDefaultTTLs: true,
        ResolvesDestinations: true,
        VerifiesOriginatedTLS: true,
        RefusesUncheckedEdits: true,
      },
    }),
})

export const localCa = defineCallOperation({
  name: 'Hanse.LocalCA',
  args: DCSpecificRequest,
  reply: LocalCAReply,
  scope: 'here',
  publicReason: 'it returns only public certificates, which an agent needs whatever its token is',
  async run({ ports }) {
    const { certPem = '', caPem = '' } = ports.rpcCertificates?.() ?? {}
    // The operator's files may also hold keys.
    const certificatesOf = (pem: string) => pem && certificatesFromPem(pem, 'tls').join('')
    return LocalCAReply.of({ CertPEM: certificatesOf(certPem), CAPEM: certificatesOf(caPem) })
  },
})

/**
 * Uses the server's own resolver, so that an agent accepts exactly the tokens that its servers accept. It fails without
 * the store, so that the agent's `acl.down_policy` decides.
 */
export const resolveToken = defineCallOperation({
  name: 'Hanse.ResolveToken',
  args: DCSpecificRequest,
  reply: ResolvedToken,
  scope: 'here',
  publicReason: 'the result describes only the calling token, as ACL.TokenRead does',
  isMovable: true,
  async run({ acl, state, clock, ports: { freshness }, describeToken }, { Token }) {
    const mode = QueryOptions.of()
    if (acl.enabled && !satisfiesConsistencyMode(freshness, mode)) {
      const isCaughtUp = await catchUpWithStore({ state, clock, freshness }, mode)
      if (!isCaughtUp) throw endpointError('TOKEN_NOT_FRESH', {})
    }
    return describeToken(Token)
  },
})
