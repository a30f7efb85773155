/**
 * Sets up ACLs for a local federation, as an operator would with the commands in the federation guide.
 *
 * The default policy is deny. Each process has its own least-privilege token, in a file that only its owner can read. A
 * secondary creates its tokens using only the replication token from the federation secret. Every step is idempotent,
 * so an interrupted start can resume. After a complete first start, a token is recreated only if its file is missing,
 * so that revoked tokens stay revoked.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { errorCodeOf, isAclNotFound, systemRandom, uuid } from '#base'
import type { HttpClient } from '#client'
import { datacenterFilePaths } from './datacenter-files.ts'
import { localError } from './errors.ts'
import type { DatacenterPlan } from './plan.ts'

/** Identifies the process that uses a token, and determines the token's file name, `<owner>.token`. */
export type TokenOwner = 'bootstrap' | 'replication' | 'mesh-gateway' | 'demo-service' | 'dns'
type MadeOwner = Exclude<TokenOwner, 'bootstrap'>

/** The permissions that a secondary needs in the primary; see docs/reference/acls.md. */
const REPLICATION_RULES = `acl = "write"
operator = "write"
agent_prefix "" { policy = "read" }
node_prefix "" { policy = "write" }
service_prefix "" { policy = "read" intentions = "read" }`

const GATEWAY_RULES = `service "mesh-gateway" { policy = "write" }
node_prefix "" { policy = "read" }
service_prefix "" { policy = "read" }
agent_prefix "" { policy = "read" }`

const EXISTS = /already (exists|in use)/
const TOKEN_LINK_FIELDS = ['Policies', 'Roles', 'ServiceIdentities', 'NodeIdentities', 'TemplatedPolicies']
const ALREADY_BOOTSTRAPPED = /bootstrap no longer allowed/

/** Returns the SecretID from the token file of `owner`, or undefined if there is no file yet. */
export function readTokenFile(plan: DatacenterPlan, owner: TokenOwner): string | undefined {
  try {
    return readFileSync(datacenterFilePaths(plan).token(owner), 'utf8').trim()
  } catch (error) {
    if (errorCodeOf(error) === 'ENOENT') return undefined
    throw error
  }
}

/**
 * Returns a token's SecretID. A new SecretID is saved to the token file before it is sent to the server, so that a
 * created token is never lost.
 */
function secretOf(plan: DatacenterPlan, owner: TokenOwner): string {
  const held = readTokenFile(plan, owner)
  if (held !== undefined && held !== '') return held
  const secret = uuid(systemRandom)
  writeFileSync(datacenterFilePaths(plan).token(owner), `${secret}\n`, { mode: 0o600 })
  return secret
}

/**
 * Creates an object unless it already exists. @throws UP_REFUSED. The error omits the request body, which may contain a
 * secret.
 */
async function createIfMissing(
  client: HttpClient,
  path: string,
  body: object,
  alreadyExistsPattern: RegExp,
): Promise<void> {
  const answer = await client.request('PUT', path, { body })
  const text = answer.body.toString('utf8')
  if (answer.status !== 200 && !alreadyExistsPattern.test(text)) {
    throw localError('UP_REFUSED', { path, statusCode: answer.status, reason: text.trim() })
  }
}

/**
 * Bootstraps ACLs and stores the management token's SecretID in the 'bootstrap' token file.
 *
 * @param client - a client for the primary, without a token
 * @returns the SecretID
 */
export async function bootstrapAcls(client: HttpClient, primary: DatacenterPlan): Promise<string> {
  const secret = secretOf(primary, 'bootstrap')
  await createIfMissing(client, '/v1/acl/bootstrap', { BootstrapSecret: secret }, ALREADY_BOOTSTRAPPED)
  return secret
}

/**
 * Lists the processes of a datacenter that need a token of their own. The bootstrap token is not included. The `dns`
 * entry is the token that the Hanse server uses for DNS queries.
 */
export function processesNeedingTokens({ primary }: DatacenterPlan): readonly MadeOwner[] {
  return [...(primary ? (['replication'] as const) : []), 'mesh-gateway', 'demo-service', 'dns']
}

/**
 * Creates a token and its policy. The token is global, because a sidecar queries other datacenters for its upstreams.
 *
 * @param client - a client for the datacenter, with a token that has acl:write
 */
export async function createTokenWithPolicy(client: HttpClient, plan: DatacenterPlan, owner: MadeOwner): Promise<void> {
  const { name } = plan
  if (owner === 'replication' || owner === 'mesh-gateway') {
    const Rules = owner === 'replication' ? REPLICATION_RULES : GATEWAY_RULES
    await createIfMissing(client, '/v1/acl/policy', { Name: owner, Rules }, EXISTS)
  }
  const token = {
    replication: { Description: 'copies ACLs to secondaries', Policies: [{ Name: owner }] },
    'mesh-gateway': { Description: `mesh gateway of ${name}`, Policies: [{ Name: owner }] },
    'demo-service': {
      Description: `hello-${name} and its sidecar`,
      ServiceIdentities: [{ ServiceName: `hello-${name}` }],
    },
    dns: { Description: `DNS of ${name}`, TemplatedPolicies: [{ TemplateName: 'builtin/dns' }] },
  }[owner]
  await createIfMissing(client, '/v1/acl/token', { SecretID: secretOf(plan, owner), ...token }, EXISTS)
}

/**
 * Sets the server's DNS token, because DNS queries carry no token. @param client - a client with the bootstrap token
 */
export async function setDnsToken(client: HttpClient, plan: DatacenterPlan): Promise<void> {
  await client.expect('PUT', '/v1/agent/token/dns', { body: { Token: readTokenFile(plan, 'dns') } })
}

/**
 * Returns a description of how a token was revoked, or undefined if the token still has permissions.
 *
 * @param client - a client that uses the token
 * @throws if the server cannot resolve the token
 */
export async function tokenRevocationReason(client: HttpClient): Promise<string | undefined> {
  const answer = await client.request('GET', '/v1/acl/token/self')
  const text = answer.body.toString('utf8')
  if (answer.status === 403 && isAclNotFound(text)) return 'the token was deleted'
  if (answer.status !== 200) throw new Error(`unexpected status ${answer.status}: ${text.trim()}`)
  const token: Readonly<Record<string, unknown>> = JSON.parse(text)
  const granting = TOKEN_LINK_FIELDS.map((key) => token[key]).some((links) => Array.isArray(links) && links.length > 0)
  return granting ? undefined : 'the token has no permissions left'
}

/** Describes what fails when the token of `owner` is lost, and how to recover. */
export function describeTokenLoss(owner: TokenOwner): { readonly effect: string; readonly remedy: string } {
  const effect = {
    bootstrap: 'the federation cannot be started without this token',
    replication: 'secondaries cannot replicate from the primary unless you set another token',
    'mesh-gateway': 'the mesh gateway cannot run without this token',
    'demo-service': 'the demo service cannot be registered without this token',
    dns: 'DNS queries return nothing unless you set another token on the server',
  }[owner]
  const remedy =
    owner === 'bootstrap'
      ? 'write the SecretID of another token with the global-management policy to that file'
      : 'delete that file, and the next start will create a token with a new secret'
  return { effect, remedy }
}
