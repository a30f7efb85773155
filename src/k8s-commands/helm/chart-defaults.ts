/**
 * The Helm values that follow `global.defaults`. `npm run chart` generates the chart's `defaults.json` from this table,
 * and preflight uses it to judge an upgrade. No I/O.
 */
import { type Defaults, resolveNaming, resolveWorkloadOptions } from '#base'
import { type ControllerSettings, secretNames } from '#kubernetes'

/** The parts of a running installation that a changed value can break. */
type Dependent = 'pods' | 'servers' | 'federation'

/** A Helm value that follows the generation unless the user sets it. */
interface DefaultedValue {
  readonly path: string
  readonly option: keyof Defaults
  readonly feature: string
  /** Whether a release has the feature, through this value or another. */
  readonly isOn: (settings: ControllerSettings) => boolean
  /** The consequence of enabling the feature, where the option's own description is about machines. */
  readonly effect?: string
  /** How each dependent fails if the feature is switched under it, and the guide to follow instead. */
  readonly migration?: { readonly guide: string; readonly breaks: Readonly<Partial<Record<Dependent, string>>> }
}

const SECURITY_GUIDE = 'docs/upgrading/raise-the-generation.md#enable-tls-acls-or-gossip-encryption'
const MUST_MATCH = 'the setting must be the same in all datacenters'

export const DEFAULTED_VALUES: readonly DefaultedValue[] = [
  {
    path: 'global.tls.enabled',
    option: 'tls',
    feature: 'TLS',
    isOn: ({ tls }) => tls.enabled,
    effect: 'API clients must use HTTPS on port 8501',
    migration: {
      guide: SECURITY_GUIDE,
      breaks: {
        pods: 'sidecars cannot connect to the servers until their pods are recreated',
        servers: 'RPCs between them fail until all have restarted',
      },
    },
  },
  {
    path: 'global.acls.manageSystemACLs',
    option: 'acls',
    feature: 'ACLs',
    isOn: ({ acls }) => acls.manage,
    effect: 'API clients need a token, and calls need an intention',
    migration: {
      guide: SECURITY_GUIDE,
      breaks: {
        pods: 'whether a pod logs in is fixed when it is created, and the default intention changes',
        federation: MUST_MATCH,
      },
    },
  },
  {
    path: 'global.gossipEncryption.autoGenerate',
    option: 'gossipEncryption',
    feature: 'gossip encryption',
    isOn: (settings) => secretNames(settings).gossipKey.secretName !== '',
    effect: 'client agents outside the cluster need the key',
    migration: {
      guide: SECURITY_GUIDE,
      breaks: { servers: 'they see each other as failed until all have restarted', federation: MUST_MATCH },
    },
  },
  {
    path: 'global.enableConsulNamespaces',
    option: 'qualifiedNames',
    feature: 'namespaces',
    isOn: ({ injection }) => !resolveNaming(injection).callsUseFlatNames,
    migration: {
      guide: 'docs/upgrading/flat-names.md#migrate-from-flat-names',
      breaks: {
        pods: 'services are renamed, so calls can fail until the pods are recreated',
        federation: MUST_MATCH,
      },
    },
  },
  {
    path: 'connectInject.enabled',
    option: 'injection',
    feature: 'sidecar injection',
    isOn: ({ injection }) => injection.enabled,
  },
  {
    path: 'connectInject.namespaceLabel',
    option: 'namespaceLabel',
    feature: 'injection by namespace label',
    isOn: ({ injection }) =>
      injection.enabled && (injection.namespaceLabel || resolveWorkloadOptions(injection).honorsNamespaceLabel),
  },
  {
    path: 'connectInject.sidecarProxy.beforeInitContainers',
    option: 'sidecarFirst',
    feature: 'the mesh for init containers',
    isOn: ({ injection }) =>
      injection.enabled && (injection.sidecarFirst || resolveWorkloadOptions(injection).startsSidecarFirst),
  },
  {
    path: 'global.disruptionBudgets',
    option: 'disruptionBudgets',
    feature: 'disruption budgets',
    isOn: (settings) => settings.disruptionBudgets,
  },
]
