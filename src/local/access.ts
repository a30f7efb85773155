/**
 * Access control of a local federation: who may do what, as an operator would set it up with the guide's commands.
 *
 * Everything is denied by default. Every program has a token of its own that can do no more than its work, in a file that
 * only its owner reads. A secondary makes its tokens with the replication token of the federation secret: it is given
 * nothing else. All of it can be done again: what is there already is left alone, so that a start that was cut off goes on.
 * After a first start that was complete, only a token whose file is gone is made, so that what was revoked stays revoked.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { codeOf, systemRandom, uuid } from '#base'
import type { HttpClient } from '#client'
import { filesOf } from './datacenter-files.ts'
import { localError } from './errors.ts'
import type { DatacenterPlan } from './plan.ts'

/** Whose token it is; also the name of its file, `<owner>.token`. */
export type TokenOwner = 'bootstrap' | 'replication' | 'mesh-gateway' | 'demo-service' | 'dns'
type MadeOwner = Exclude<TokenOwner, 'bootstrap'>

/** What a secondary needs of the primary, as docs/operating/access-control.md says. */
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
const NOT_FOUND = /ACL not found/
const GRANTS = ['Policies', 'Roles', 'ServiceIdentities', 'NodeIdentities', 'TemplatedPolicies']
const ALREADY_BOOTSTRAPPED = /bootstrap no longer allowed/

/** The SecretID in the file of `owner`; undefined when there is none yet. */
export function readToken(plan: DatacenterPlan, owner: TokenOwner): string | undefined {
  try {
    return readFileSync(filesOf(plan).token(owner), 'utf8').trim()
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return undefined
    throw error
  }
}

/** The secret of a token, kept before the server hears of it, so that a token that was made is never lost. */
function secretOf(plan: DatacenterPlan, owner: TokenOwner): string {
  const held = readToken(plan, owner)
  if (held !== undefined && held !== '') return held
  const secret = uuid(systemRandom)
  writeFileSync(filesOf(plan).token(owner), `${secret}\n`, { mode: 0o600 })
  return secret
}

/** Makes something, unless it is there already. @throws UP_REFUSED without the body, which may hold a secret */
async function make(client: HttpClient, path: string, body: object, there: RegExp): Promise<void> {
  const answer = await client.request('PUT', path, { body })
  const text = answer.body.toString('utf8')
  if (answer.status !== 200 && !there.test(text)) {
    throw localError('UP_REFUSED', { path, statusCode: answer.status, reason: text.trim() })
  }
}

/**
 * The first token, of all rights; its SecretID is in the file of 'bootstrap'.
 *
 * @param client - of the primary, without a token
 * @returns the SecretID
 */
export async function bootstrap(client: HttpClient, primary: DatacenterPlan): Promise<string> {
  const secret = secretOf(primary, 'bootstrap')
  await make(client, '/v1/acl/bootstrap', { BootstrapSecret: secret }, ALREADY_BOOTSTRAPPED)
  return secret
}

/** The tokens of a datacenter but for the first. Its server answers DNS with one of them. */
export function ownersIn({ primary }: DatacenterPlan): readonly MadeOwner[] {
  return [...(primary ? (['replication'] as const) : []), 'mesh-gateway', 'demo-service', 'dns']
}

/**
 * Makes a token, and the policy that it needs. It is good in all datacenters: a sidecar asks others whom it calls.
 *
 * @param client - of the datacenter, with a token that may write ACLs
 */
export async function makeToken(client: HttpClient, plan: DatacenterPlan, owner: MadeOwner): Promise<void> {
  const { name } = plan
  if (owner === 'replication' || owner === 'mesh-gateway') {
    const Rules = owner === 'replication' ? REPLICATION_RULES : GATEWAY_RULES
    await make(client, '/v1/acl/policy', { Name: owner, Rules }, EXISTS)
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
  await make(client, '/v1/acl/token', { SecretID: secretOf(plan, owner), ...token }, EXISTS)
}

/** DNS queries carry no token: the server answers them with this one. @param client - with the bootstrap token */
export async function answerDns(client: HttpClient, plan: DatacenterPlan): Promise<void> {
  await client.expect('PUT', '/v1/agent/token/dns', { body: { Token: readToken(plan, 'dns') } })
}

/**
 * How a token was revoked; undefined while it has rights.
 *
 * @param client - with that token
 * @throws where the server cannot tell
 */
export async function revocationOf(client: HttpClient): Promise<string | undefined> {
  const answer = await client.request('GET', '/v1/acl/token/self')
  const text = answer.body.toString('utf8')
  if (answer.status === 403 && NOT_FOUND.test(text)) return 'it was deleted'
  if (answer.status !== 200) throw new Error(`answered ${answer.status}: ${text.trim()}`)
  const token: Readonly<Record<string, unknown>> = JSON.parse(text)
  const granting = GRANTS.map((key) => token[key]).some((links) => Array.isArray(links) && links.length > 0)
  return granting ? undefined : 'it has no rights left'
}

/** What fails without a token, and how the user gets it to work again. */
export function lossOf(owner: TokenOwner): { readonly effect: string; readonly remedy: string } {
  const effect = {
    bootstrap: 'the federation cannot be started without it',
    replication: 'secondaries copy nothing from the primary unless you gave them another',
    'mesh-gateway': 'the mesh gateway cannot run without it',
    'demo-service': 'the demo service cannot be registered without it',
    dns: 'DNS finds nothing unless you gave the server another',
  }[owner]
  const remedy =
    owner === 'bootstrap'
      ? 'write the SecretID of another token with the policy global-management into that file'
      : 'remove that file, and the next start makes a token with a new secret'
  return { effect, remedy }
}
