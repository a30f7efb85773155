/**
 * What an upgrade interrupts, and for how long, said before it is made. Pure.
 */
import type { ControllerSettings } from '../controller/settings.ts'

/** A release as it is, or as it would be. */
export interface Installed {
  readonly settings: Pick<ControllerSettings, 'tls' | 'acls' | 'servers'>
  readonly servers: number
}

/** Measured from a server's end until its new pod is ready. */
const RESTART = '5 to 15 seconds'

/**
 * What users notice of an upgrade.
 *
 * @param restarts - whether the pods of the servers would be other ones
 */
export function upgradeEffects(before: Installed, after: Installed, restarts: boolean): string {
  if (!restarts) return 'the servers go on as they are'
  const effects = [
    before.servers === 1
      ? `the only server restarts, and its API is away for ${RESTART}; calls that are under way in the mesh go on`
      : `the servers restart one after the other, ${RESTART} each, and the others answer`,
  ]
  const [old, next] = [before.settings, after.settings]
  if (old.servers.port !== next.servers.port) {
    const protocol = next.tls.enabled ? 'HTTPS' : 'HTTP'
    effects.push(`from then on clients have to speak ${protocol} to port ${next.servers.port}`)
  }
  if (next.acls.manage && !old.acls.manage) effects.push('whoever does more than read names needs a token')
  return effects.join('; ')
}

/** What of a release protects it, or its data. */
export type Protection = Pick<ControllerSettings, 'name' | 'tls' | 'acls' | 'gossip'>

/** What an upgrade takes away, as it does when a value is forgotten. */
export function upgradeLosses(before: Protection, after: Protection): readonly string[] {
  const encrypts = ({ gossip }: Protection) => gossip.autoGenerate || gossip.key.secretName !== ''
  const losses: string[] = []
  if (before.acls.manage && !after.acls.manage)
    losses.push('it turns access control off (global.acls.manageSystemACLs)')
  if (before.tls.enabled && !after.tls.enabled) losses.push('it turns TLS off (global.tls.enabled)')
  if (encrypts(before) && !encrypts(after)) losses.push('it takes the gossip key away (global.gossipEncryption)')
  if (before.name !== after.name) {
    losses.push(`it replaces "${before.name}-server" by "${after.name}-server", which has other volumes (global.name)`)
  }
  return losses
}
