/**
 * Predicts what an upgrade will interrupt, and for how long. No I/O.
 */
import { resolveNaming } from '#base'
import type { ControllerSettings } from '#kubernetes'

/** The state of a Helm release before or after an upgrade. */
export interface ReleaseSnapshot {
  readonly settings: Pick<ControllerSettings, 'tls' | 'acls' | 'servers'>
  readonly servers: number
}

/** Typical duration of a server restart, measured from the server's shutdown until its new pod is ready. */
const RESTART_DURATION = '5 to 15 seconds'
/** The default of `performance.proxy_handover_timeout`. */
const HANDOVER_DURATION = 'up to 40 more to hand over many proxies'

/**
 * Describes the user-visible effects of an upgrade.
 *
 * @param restarts - whether the server pod template changes
 */
export function describeUpgradeEffects(before: ReleaseSnapshot, after: ReleaseSnapshot, restarts: boolean): string {
  if (!restarts) return 'the servers are not restarted'
  const effects = [
    before.servers === 1
      ? `the only server restarts, so its API is unavailable for ${RESTART_DURATION}; running proxies do not need it`
      : `the servers restart one at a time, ${RESTART_DURATION} each (${HANDOVER_DURATION}), while the others continue to serve requests`,
  ]
  const [old, next] = [before.settings, after.settings]
  if (old.servers.port !== next.servers.port) {
    const protocol = next.tls.enabled ? 'HTTPS' : 'HTTP'
    effects.push(`after the upgrade, clients must use ${protocol} on port ${next.servers.port}`)
  }
  if (next.acls.manage && !old.acls.manage)
    effects.push('after the upgrade, everything except service discovery requires an ACL token')
  return effects.join('; ')
}

/**
 * The security settings of a Helm release (TLS, ACLs, gossip encryption and Consul namespaces), plus its name prefix,
 * which determines the volumes that its servers use.
 */
export type ReleaseSecuritySettings = Pick<ControllerSettings, 'name' | 'tls' | 'acls' | 'gossip' | 'injection'>

/**
 * Lists what a Helm upgrade would lose, such as TLS, ACLs or gossip encryption. The usual cause is an omitted Helm
 * value.
 */
export function securityFeaturesLostByUpgrade(
  before: ReleaseSecuritySettings,
  after: ReleaseSecuritySettings,
): readonly string[] {
  const encrypts = ({ gossip }: ReleaseSecuritySettings) => gossip.autoGenerate || gossip.key.secretName !== ''
  const losses: string[] = []
  if (before.acls.manage && !after.acls.manage) losses.push('disables ACLs (global.acls.manageSystemACLs)')
  if (before.tls.enabled && !after.tls.enabled) losses.push('disables TLS (global.tls.enabled)')
  if (encrypts(before) && !encrypts(after)) losses.push('disables gossip encryption (global.gossipEncryption)')
  if (resolveNaming(before.injection).hasQualifiedNames && !resolveNaming(after.injection).hasQualifiedNames) {
    losses.push('disables namespaces (global.enableConsulNamespaces)')
  }
  if (before.name !== after.name) {
    losses.push(
      `replaces "${before.name}-server" with "${after.name}-server", which uses different volumes (global.name)`,
    )
  }
  return losses
}
