/**
 * Test datacenters that join by invitation. Each has a CA and a gossip key of its own, as a real one does.
 */
import { mkdtempSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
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
