/**
 * The four switches of a Helm release: TLS, ACLs, gossip encryption and namespaces. One that the values omit is off,
 * unless the shorthand `global.defaults` turns it on. No I/O.
 */
import { isShorthandOn, resolveNaming } from '#base'
import { type ControllerSettings, type HelmValues, secretNames } from '#kubernetes'
import { at, isTrue, merged, withValue } from './values.ts'

/** The parts of a running installation that a changed switch can break. */
type Dependent = 'pods' | 'servers' | 'federation'

/** One of the four switches. */
export interface Switch {
  readonly path: string
  readonly feature: string
  /** Whether a release has the feature, through this value or another. */
  readonly isOn: (settings: ControllerSettings) => boolean
  /** The consequence of turning it on. */
  readonly effect: string
  /** How each dependent fails if the switch changes under it. */
  readonly breaks: Readonly<Partial<Record<Dependent, string>>>
  /** How to change it safely. */
  readonly guide: string
}

const SECURITY_GUIDE = 'docs/reference/switches.md#enable-tls-acls-or-gossip-encryption'
const MUST_MATCH = 'the setting must be the same in all datacenters'

export const TLS: Switch = {
  path: 'global.tls.enabled',
  feature: 'TLS',
  isOn: ({ tls }) => tls.enabled,
  effect: 'API clients must use HTTPS on port 8501',
  breaks: {
    pods: 'sidecars cannot connect to the servers until their pods are recreated',
    servers: 'RPCs between them fail until all have restarted',
  },
  guide: SECURITY_GUIDE,
}

export const ACLS: Switch = {
  path: 'global.acls.manageSystemACLs',
  feature: 'ACLs',
  isOn: ({ acls }) => acls.manage,
  effect: 'API clients need a token, and calls need an intention',
  breaks: {
    pods: 'whether a pod logs in is fixed when it is created, and the default intention changes',
    federation: MUST_MATCH,
  },
  guide: SECURITY_GUIDE,
}

export const GOSSIP_ENCRYPTION: Switch = {
  path: 'global.gossipEncryption.autoGenerate',
  feature: 'gossip encryption',
  isOn: (settings) => secretNames(settings).gossipKey.secretName !== '',
  effect: 'client agents outside the cluster need the key',
  breaks: { servers: 'they see each other as failed until all have restarted', federation: MUST_MATCH },
  guide: SECURITY_GUIDE,
}

export const NAMESPACES: Switch = {
  path: 'global.enableConsulNamespaces',
  feature: 'namespaces',
  isOn: ({ injection }) => !resolveNaming(injection).callsUseFlatNames,
  effect: 'service names include their Kubernetes namespace',
  breaks: { pods: 'services are renamed, so calls can fail until the pods are recreated', federation: MUST_MATCH },
  guide: 'docs/guides/flat-names.md',
}

export const SWITCHES: readonly Switch[] = [TLS, ACLS, GOSSIP_ENCRYPTION, NAMESPACES]

/** Whether the values have a gossip key, in a Secret or in `server.extraConfig`. A generated key would override it. */
export function hasOwnGossipKey(values: unknown): boolean {
  const extra = at(values, 'server.extraConfig') ?? ''
  const text = typeof extra === 'string' ? extra : JSON.stringify(extra)
  return Boolean(at(values, 'global.gossipEncryption.secretName')) || /"encrypt"\s*:\s*(?:"[^"]|\{)/.test(text)
}

/** Whether the values leave a switch to the shorthand. */
export function isOmitted(values: unknown, which: Switch): boolean {
  if (which === GOSSIP_ENCRYPTION && hasOwnGossipKey(values)) return false
  return String(at(values, which.path) ?? 'auto') === 'auto'
}

/** Returns the switches that the values name but omit, as a copy of the chart's values.yaml does with null and `auto`. */
export const blankSwitches = (values: unknown): readonly Switch[] =>
  SWITCHES.filter((each) => at(values, each.path) !== undefined && isOmitted(values, each))

/** Whether the values have the shorthand. Like the chart, accepts an unquoted number. @throws DEFAULTS_UNKNOWN */
export const hasShorthand = (values: unknown): boolean => isShorthandOn(String(at(values, 'global.defaults') ?? ''))

/** Whether the values turn a switch on. @throws DEFAULTS_UNKNOWN */
export function isSwitchedOn(values: unknown, which: Switch): boolean {
  if (isOmitted(values, which)) return hasShorthand(values)
  // The chart gives these the value of global.enabled.
  if (['', '-'].includes(String(at(values, which.path)).trim())) return String(at(values, 'global.enabled')) !== 'false'
  return isTrue(values, which.path) || (which === GOSSIP_ENCRYPTION && hasOwnGossipKey(values))
}

/**
 * Returns the switches of a new release: those of its primary, or else all on.
 * @param others - the values that the release gets besides
 */
export function newReleaseSwitches(others: HelmValues, primary?: ControllerSettings): HelmValues {
  const written = SWITCHES.filter((each) => each !== GOSSIP_ENCRYPTION || !hasOwnGossipKey(others))
  return merged(...written.map(({ path, isOn }) => withValue({}, path, primary === undefined || isOn(primary))))
}

/**
 * Returns the `--set` value for the flag `-defaults`, if it is given.
 * @throws DEFAULTS_UNKNOWN
 */
export function shorthandAssignment(flag: string | undefined): readonly string[] {
  if (flag === undefined) return []
  // Validates the text before it becomes part of Helm's --set syntax.
  isShorthandOn(flag)
  return [`global.defaults=${flag}`]
}
