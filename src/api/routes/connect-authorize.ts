/**
 * /v1/agent/connect/authorize: tells a connect-native application whether to accept a connection.
 *
 * The application terminates mTLS itself, verifies the downstream service's certificate against the CA roots, and sends
 * the certificate's identity. The decision is per connection (L4), so an L7 intention, a JWT requirement and a required
 * Envoy extension count as a denial.
 *
 * Source: test/vectors/http-connect.json; the public reference of /v1/agent/connect.
 */
import { foldCase } from '#base'
import { parseSpiffeId, type SpiffeId } from '#ca'
import {
  ConnectAuthorizeRequest,
  DCSpecificRequest,
  type Intention,
  IntentionQueryRequest,
  ServiceConfigRequest,
} from '#codec'
import {
  type CallOptions,
  configEntry,
  connectCa,
  intention,
  isDefaultIntentionAllow,
  requireServiceWrite,
} from '#endpoints'
import { blockOfIntention, enforceableIntentions, evaluateIntentions, findServiceGuard, withBlockDenies } from '#mesh'
import { apiError } from '../errors.ts'
import { decodeJsonBody, MAX_JSON_BODY_BYTES } from '../http/request.ts'
import { jsonResponse } from '../http/response.ts'
import { type Route, uncachedHandler } from '../http/route.ts'
import { resolveRequestPermissions } from './agent-acl.ts'
import type { RouteContext } from './read-route.ts'

const BODY = { type: 'structs.ConnectAuthorizeRequest', path: 'ConnectAuthorizeRequest' }

export function connectAuthorizeRoutes(context: RouteContext): Route[] {
  const { endpoints } = context
  const authorize = uncachedHandler(async (request) => {
    const { Target, ClientCertURI } = decodeJsonBody(
      ConnectAuthorizeRequest,
      await request.body(MAX_JSON_BODY_BYTES),
      BODY,
    )
    requireServiceWrite(await resolveRequestPermissions(context, request), Target)
    const caller = parseClientIdentity(ClientCertURI)
    const shown = (Authorized: boolean, Reason: string) => jsonResponse({ Authorized, Reason }, request.pretty)
    if (caller.kind !== 'service') return shown(false, 'The caller is not a service')
    // A server reads with full permissions, because the client's permission on the service has just been checked. A
    // client agent has only the client's token.
    const reader = endpoints.isClientAgent ? request : { internal: true }
    const { IssuerPolicy } = await endpoints.call(connectCa.roots, DCSpecificRequest.of({ UseCache: true }), reader)
    const datacenter = foldCase(caller.datacenter)
    // Never treat the local datacenter as revoked: after a datacenter is removed from the federation, its services may
    // still call each other.
    const isRevoked =
      datacenter !== endpoints.datacenter && IssuerPolicy?.RevokedDatacenters?.map(foldCase).includes(datacenter)
    if (isRevoked) return shown(false, `Datacenter "${datacenter}" is no longer a member of the federation`)
    const found = evaluateIntentions(await intentionsAbout(Target, reader), {
      source: caller.service,
      datacenter: caller.datacenter,
      defaultAllow: isDefaultIntentionAllow(endpoints.acl),
    })
    if (found.allowed) {
      const defaults = ServiceConfigRequest.of({ Name: Target, UseCache: true })
      const guard = findServiceGuard(await endpoints.call(configEntry.resolveServiceConfig, defaults, reader))
      if (guard) return shown(false, `Required extension "${guard.Name}" needs an Envoy sidecar`)
      if (found.intention?.JWT) return shown(false, 'The intention requires a JWT, which needs an Envoy sidecar')
    }
    return shown(found.allowed, found.intention ? reasonOf(found.intention) : 'Default behavior configured by ACLs')
  })
  const intentionsAbout = async (Name: string, reader: CallOptions): Promise<readonly Intention[]> => {
    const Entries = [{ Name, Namespace: '', Partition: '' }]
    const args = IntentionQueryRequest.of({
      UseCache: true,
      Match: { Type: 'destination', Entries, WithSamenessGroups: false },
    })
    const { Matches, Blocks } = await endpoints.call(intention.match, args, reader)
    return withBlockDenies(Blocks ?? [], enforceableIntentions((Matches?.[0] ?? []).filter((one) => one !== null)))
  }
  return [{ pattern: '/v1/agent/connect/authorize', methods: { POST: authorize } }]
}

/** Parses the SPIFFE ID of the client certificate. @throws HanseError CLIENT_IDENTITY_INVALID */
function parseClientIdentity(uri: string): SpiffeId {
  try {
    return parseSpiffeId(uri)
  } catch (thrown) {
    throw apiError('CLIENT_IDENTITY_INVALID', {}, thrown)
  }
}

function reasonOf(intention: Intention): string {
  const { SourceName, DestinationName, Action, Permissions } = intention
  if (blockOfIntention(intention)) return `Blocked: ${SourceName} => ${DestinationName}`
  if (DestinationName === '') return 'The intentions are too large to enforce'
  return `Matched intention: ${SourceName} => ${DestinationName} (${Permissions?.length ? 'permissions' : Action})`
}
