/**
 * Test datacenters that join by invitation. Each has a CA and a gossip key of its own, as a real one does.
 */
import { mkdtempSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { errorMessageOf } from '#base'
import { parseInvitation } from '#federation'
import { type Datacenter, type DatacenterOptions, newCa, newGossipKey } from './datacenter.ts'
import { eventually } from './eventually.ts'
import type { TestBed } from './federation.ts'

export interface InvitedOptions extends Partial<DatacenterOptions> {
  readonly name: string
  /** The prefixes of `-config-write`. */
  readonly configWrite?: readonly string[]
}

/** Returns an invitation from the primary, once its mesh gateway is registered. */
export async function invite(primary: Datacenter, name: string, more: object = {}): Promise<string> {
  let invitation = ''
  await eventually(`${primary.name} invites ${name}`, async () => {
    const reply = await primary.client.json('PUT', '/v1/federation/invitation', { body: { Datacenter: name, ...more } })
    invitation = (reply as { Invitation: string }).Invitation
  })
  return invitation
}

/**
 * Creates a datacenter that has only `federation.invitation_file` to find its primary, and does not start it. With
 * ACLs, its local management token is `options.token`, or else `localManagementToken(name)`.
 */
export async function makeInvited(
  bed: TestBed,
  invitation: string,
  options: InvitedOptions,
): Promise<{ readonly datacenter: Datacenter; readonly invitationFile: string }> {
  const { acls, encrypted } = parseInvitation(invitation, 'test')
  const invitationFile = join(mkdtempSync(join(bed.root, 'invitation-')), 'invitation')
  writeFileSync(invitationFile, invitation, { mode: 0o600 })
  const token = options.token ?? localManagementToken(options.name)
  const acl = { enabled: true, default_policy: 'deny', tokens: { local_management: token, agent: token } }
  const datacenter = await bed.make({
    ca: newCa(),
    gossipKey: encrypted ? newGossipKey() : undefined,
    ...(acls && { token }),
    ...options,
    settings: {
      primary_datacenter: undefined,
      federation: { invitation_file: invitationFile },
      ...(acls && { acl }),
      ...options.settings,
    },
  })
  return { datacenter, invitationFile }
}

/** The default local management token of an invited test datacenter. */
export function localManagementToken(datacenter: string): string {
  return `10ca1000-0000-4000-8000-${Buffer.from(datacenter).toString('hex').padStart(12, '0').slice(-12)}`
}

/** Waits until a datacenter has joined, and can reach the primary. */
export async function joined(datacenter: Datacenter, primary: Datacenter): Promise<void> {
  await eventually(`${datacenter.name} has joined ${primary.name}`, async () => {
    await datacenter.client.json('GET', '/v1/status/leader', { query: { dc: primary.name } })
  })
}

/**
 * Invites a datacenter, starts its server and a built-in mesh gateway, and waits until the primary can query it. The
 * primary must be running, with its mesh gateway.
 */
export async function startInvited(bed: TestBed, primary: Datacenter, options: InvitedOptions): Promise<Datacenter> {
  const invitation = await invite(primary, options.name, { ConfigWritePrefixes: options.configWrite })
  const { datacenter } = await makeInvited(bed, invitation, options)
  datacenter.startServer()
  await datacenter.ready()
  await joined(datacenter, primary)
  datacenter.startGateway(await bed.address())
  await eventually(`${primary.name} reads ${datacenter.name}`, () => primary.reads(datacenter.name))
  return datacenter
}

/** The management token of the primary that `startInvitedPair()` starts. */
export const GLOBAL_MANAGEMENT = '610ba100-7c4f-4a52-8d8e-5e2f8a1b7d90'

/**
 * Starts the primary dc1 and the invited dc2 with the ACLs of the chart: default deny, and an anonymous token that
 * reads the catalog. Each datacenter's `client` has the token that `-context` uses in its cluster.
 */
export async function startInvitedPair(
  bed: TestBed,
  primarySettings: object = {},
): Promise<{ readonly dc1: Datacenter; readonly dc2: Datacenter }> {
  const token = GLOBAL_MANAGEMENT
  const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: token, agent: token } }
  const dc1 = await bed.make({ name: 'dc1', token, settings: { acl, ...primarySettings } })
  dc1.startServer()
  await dc1.ready()
  const policy = {
    Name: 'anonymous-read',
    Rules: 'node_prefix "" { policy = "read" } service_prefix "" { policy = "read" }',
  }
  await eventually('the ACL system is ready', () => dc1.client.expect('PUT', '/v1/acl/policy', { body: policy }))
  const body = { Description: 'Anonymous Token', Policies: [{ Name: policy.Name }] }
  await dc1.client.expect('PUT', '/v1/acl/token/00000000-0000-0000-0000-000000000002', { body })
  dc1.startGateway(await bed.address())
  return { dc1, dc2: await startInvited(bed, dc1, { name: 'dc2' }) }
}

export interface ListedMember {
  readonly ID: string
  readonly Datacenter: string
  readonly Status: string
  readonly JoinedBy: string
  readonly ConfigWritePrefixes: readonly string[]
}

/** Returns the entry of an active member, as a datacenter lists it. */
export async function memberOf(asked: Datacenter, name: string): Promise<ListedMember> {
  const { Members } = (await asked.client.json('GET', '/v1/federation/members')) as { Members: ListedMember[] }
  const member = Members.find(({ Datacenter, Status }) => Datacenter === name && Status === 'active')
  if (!member) throw new Error(`${asked.name} does not list ${name}`)
  return member
}

/** Repeats each call. @returns a function that stops the calls, and returns the errors of those that failed */
export function callContinuously(calls: readonly (() => Promise<unknown>)[]): () => Promise<readonly string[]> {
  const failures: string[] = []
  let isRunning = true
  const loops = calls.map(async (call) => {
    while (isRunning && failures.length < 10) {
      await call().catch((error: unknown) => failures.push(`${new Date().toISOString()} ${errorMessageOf(error)}`))
      await delay(20)
    }
  })
  return async () => {
    isRunning = false
    await Promise.all(loops)
    return failures
  }
}
