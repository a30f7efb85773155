/**
 * Reads the state of federation trust from the servers. During an upgrade, the servers may not have these HTTP
 * endpoints yet.
 */
import { HanseError, isUnknownRpcMethod } from '#base'
import type { ApiResource, HttpClient } from '#client'
import { nonNullList } from '#client'
import { DeclaredInvitations, type Infer, SecretsStatus, string, struct } from '#codec'

export const SECRETS_STATUS_ENDPOINT: ApiResource<SecretsStatus> = {
  path: '/v1/internal/kubernetes-secrets',
  kind: SecretsStatus,
}

const REPLICATION_TOKEN = {
  path: '/v1/federation/replication-token',
  kind: struct('ReplicationToken', { SecretID: string }),
}

/** The fields of GET /v1/federation/members that the controller and `hanse k8s` use. */
export const FederationMembersReply = struct('Members', {
  Primary: string,
  Members: nonNullList(
    struct('Member', {
      Datacenter: string,
      Status: string,
      JoinedBy: string,
      ConfigWritePrefixes: nonNullList(string),
    }),
  ),
  ServerCAs: nonNullList(struct('ServerCA', { Source: string })),
})
export type FederationMembersReply = Infer<typeof FederationMembersReply>
const MEMBERS = { path: '/v1/federation/members', kind: FederationMembersReply }

const ServerCAs = struct('ServerCAs', { CertPEM: string, KeyPEM: string })
export type ServerCAs = Infer<typeof ServerCAs>

/** Servers respond with these statuses if they lack the HTTP endpoint, or if the federation has no trust record. */
const UNSUPPORTED = [400, 404, 501]

async function readIfSupported<T>(client: HttpClient, resource: ApiResource<T>): Promise<T | undefined> {
  try {
    return await client.get(resource)
  } catch (error) {
    const { statusCode, body = '' } = error instanceof HanseError ? error.facts : {}
    // An upgraded follower has the endpoint before its leader has the RPC method.
    if (UNSUPPORTED.includes(Number(statusCode)) || isUnknownRpcMethod(body)) return undefined
    throw error
  }
}

export const readSecretRotationStatus = (client: HttpClient): Promise<SecretsStatus | undefined> =>
  readIfSupported(client, SECRETS_STATUS_ENDPOINT)

/** Returns the replication token that a rotation has created; undefined if there has been no such rotation. */
export async function readRotatedReplicationToken(client: HttpClient): Promise<string | undefined> {
  return (await readIfSupported(client, REPLICATION_TOKEN))?.SecretID || undefined
}

/**
 * Returns the trusted server CA certificates, active CA first. Includes the active CA's private key if the primary
 * stores that key.
 */
export const readServerCAs = (client: HttpClient): Promise<ServerCAs | undefined> =>
  readIfSupported(client, { path: '/v1/federation/server-ca', kind: ServerCAs })

/**
 * Whether the federation has a server CA that did not come from the servers' `tls` configuration, e.g. after a
 * rotation. If so, a datacenter's configured CA may be trusted only within that datacenter.
 */
export const hasFederationManagedServerCA = (members: FederationMembersReply | undefined): boolean =>
  members?.ServerCAs.some(({ Source }) => Source !== 'tls') === true

/** Returns the federation's members; undefined if the servers keep no list. */
export const readFederationMembers = (client: HttpClient): Promise<FederationMembersReply | undefined> =>
  readIfSupported(client, MEMBERS)

export const DECLARED_MEMBERS_PATH = '/v1/internal/declared-members'

export const readDeclaredInvitations = (client: HttpClient): Promise<DeclaredInvitations | undefined> =>
  readIfSupported(client, { path: DECLARED_MEMBERS_PATH, kind: DeclaredInvitations })

/** Returns the datacenters that have no use for a global token: those that were invited, have left or were evicted. */
export async function readDatacentersWithoutGlobalTokens(client: HttpClient): Promise<readonly string[]> {
  const members = (await readFederationMembers(client))?.Members ?? []
  const withSecret = members.filter(({ Status, JoinedBy }) => Status === 'active' && JoinedBy !== 'invitation')
  return members
    .map(({ Datacenter }) => Datacenter)
    .filter((name) => !withSecret.some((each) => each.Datacenter === name))
}
