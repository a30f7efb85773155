/**
 * Reconciles `global.federation.members` in the primary: a datacenter that has never been a member has a valid invitation
 * in its Secret, and a member has the listed grants. The Secret is left alone after the join, so a secret sync keeps
 * its source.
 */
import { isDeepStrictEqual } from 'node:util'
import { type Clock, errorMessageOf, foldCase, HOUR_MS, type Logger } from '#base'
import type { HttpClient } from '#client'
import { DeclareMemberReply } from '#codec'
import { type Invitation, parseInvitation } from '#federation'
import { memberInvitationSecretRef } from '../../api/object-names.ts'
import { kubernetesError } from '../../errors.ts'
import type { KubeSecretStore } from '../secrets/secrets.ts'
import type { ControllerSettings, DeclaredMember } from '../settings.ts'
import { DECLARED_MEMBERS_PATH, readDeclaredInvitations, readFederationMembers } from './trust-api.ts'

/** Half of an invitation's lifetime. A secret sync has this long to deliver the successor. */
const RENEWAL_LEAD_MS = 12 * HOUR_MS

export interface DeclaredMemberDependencies {
  readonly secrets: KubeSecretStore
  /** A client that has logged in with the controller's own role. */
  readonly component: () => HttpClient
  readonly management: () => HttpClient
  readonly clock: Clock
  readonly log: Logger
}

export class DeclaredMemberReconciler {
  readonly #settings: ControllerSettings
  readonly #dependencies: DeclaredMemberDependencies
  /** The invitations that have yet to appear in their Secrets, so that a failed write does not create another. */
  readonly #unwritten = new Map<string, string>()

  constructor(settings: ControllerSettings, dependencies: DeclaredMemberDependencies) {
    this.#settings = settings
    this.#dependencies = dependencies
  }

  /** @throws after it has tried every member: one member's error, or DECLARED_MEMBERS_FAILING for several */
  async reconcile(): Promise<void> {
    const { members, datacenter } = this.#settings
    const { secrets, component, log } = this.#dependencies
    await secrets.ready
    // Read the invitations first: a join between the two reads must not look like a lost invitation.
    const pending = (await readDeclaredInvitations(component()))?.Invitations ?? []
    if (members.length + pending.length === 0) return
    const record = await readFederationMembers(component())
    if (record?.Primary && record.Primary !== datacenter) return

    const errors: unknown[] = []
    const attempt = (work: () => Promise<unknown>) => work().catch((error: unknown) => errors.push(error))
    for (const name of new Set(pending.map(({ Datacenter }) => Datacenter))) {
      if (members.some((member) => member.name === name)) continue
      await attempt(async () => {
        await this.#declare({ Datacenter: name, Removed: true })
        log.info('revoked the invitation of a datacenter that is no longer declared', { datacenter: name })
      })
    }
    const usable = new Set(pending.flatMap(({ ID, Usable }) => (Usable ? [ID] : [])))
    for (const member of members.filter(({ name }) => name !== datacenter)) {
      const entries = record?.Members.filter(({ Datacenter }) => foldCase(Datacenter) === member.name) ?? []
      const entry = entries.find(({ Status }) => Status === 'active') ?? entries.at(-1)
      if (entry === undefined) await attempt(() => this.#invite(member, usable))
      else if (entry.Status === 'active') await attempt(() => this.#grant(member, entry.ConfigWritePrefixes))
      else errors.push(kubernetesError('DECLARED_MEMBER_ENDED', { datacenter: member.name, status: entry.Status }))
    }
    if (errors.length > 1) throw kubernetesError('DECLARED_MEMBERS_FAILING', { problems: errors.map(errorMessageOf) })
    if (errors.length > 0) throw errors[0]
  }

  async #grant({ name, configWrite }: DeclaredMember, granted: readonly string[]): Promise<void> {
    if (isDeepStrictEqual(new Set(configWrite), new Set(granted))) return
    await this.#declare({ Datacenter: name, ConfigWritePrefixes: configWrite })
    this.#dependencies.log.info('set the grants of a declared member', {
      datacenter: name,
      from: JSON.stringify(granted),
      to: JSON.stringify(configWrite),
    })
  }

  /** @param usable - the IDs of the declared invitations that the primary would accept until they expire */
  async #invite({ name, outboundOnly, configWrite }: DeclaredMember, usable: ReadonlySet<string>): Promise<void> {
    const { secrets, clock, log } = this.#dependencies
    const key = memberInvitationSecretRef(this.#settings, name)
    const leftMs = ({ expiresAtMs }: Invitation) => expiresAtMs - clock.wallMs()
    const ifValid = (text: string | undefined) => {
      const invitation = tryParse(text)
      if (invitation?.datacenter !== name || leftMs(invitation) <= 0) return undefined
      const isCurrent = usable.has(invitation.id) && (invitation.outboundOnly ?? false) === outboundOnly
      return isCurrent || !invitation.declared ? invitation : undefined
    }
    const held = ifValid(secrets.value(key))
    if (secrets.value(key) === this.#unwritten.get(name)) this.#unwritten.delete(name)
    // An operator's invitation stays until it expires: only that lets a datacenter rejoin a primary that has forgotten it.
    if (held && (!held.declared || leftMs(held) > RENEWAL_LEAD_MS)) return
    let text = this.#unwritten.get(name)
    if (text === undefined || !ifValid(text)) {
      // If the datacenter is a member after all, the primary sets its grants instead.
      const entry = { Datacenter: name, OutboundOnly: outboundOnly, ConfigWritePrefixes: configWrite }
      text = await this.#declare({ ...entry, KeepInvitation: held?.id ?? '' })
      if (text === '') return
      this.#unwritten.set(name, text)
      log.info('invited a declared member', { datacenter: name, secret: key.secretName })
    }
    await secrets.write(key.secretName, { [key.secretKey]: text })
  }

  /** @returns the new invitation, if any */
  async #declare(body: object): Promise<string> {
    const resource = { path: DECLARED_MEMBERS_PATH, kind: DeclareMemberReply }
    return (await this.#dependencies.management().send('PUT', resource, { body })).Invitation
  }
}

function tryParse(text = ''): Invitation | undefined {
  try {
    return parseInvitation(text, '')
  } catch {
    return undefined
  }
}
