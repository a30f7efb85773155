/**
 * The controller's settings: JSON files rendered by the Helm chart, with the Helm values and the names of the chart's
 * objects.
 */
import { existsSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { nonNullList } from '#client'
import { any, bool, type Infer, int, list, string, struct } from '#codec'
import type { KubeObject } from '../api/kube-api.ts'
import { CatalogSyncSettings } from '../catalog-sync/sync-settings.ts'
import { InjectionSettings } from '../injection/injection-settings.ts'

/** A key in a Secret. Both fields are empty if none is configured. */
const SecretKeyRef = struct('SecretKey', { secretName: string, secretKey: string })
/** A key of a Secret in the release's namespace. */
export type SecretKeyRef = Infer<typeof SecretKeyRef>

const WAN_ADDRESS = struct('WanAddress', { source: string, port: int, static: string })

/** An ingress or terminating gateway listed in the Helm values. */
const EdgeGateway = struct('EdgeGateway', {
  /** The service kind in the catalog: `ingress-gateway` or `terminating-gateway`. */
  kind: string,
  /**
   * The gateway's service name in the catalog. The gateway's Kubernetes objects have the same name, preceded by the
   * Helm release's name prefix.
   */
  name: string,
  /**
   * The gateway's listener ports. For an ingress gateway these are all ports of its Kubernetes Service, even ports
   * without a listener in the config entry.
   */
  ports: nonNullList(int),
})
/** An ingress or terminating gateway of the chart. */
export type EdgeGateway = Infer<typeof EdgeGateway>

const DeclaredMember = struct('DeclaredMember', {
  name: string,
  outboundOnly: bool,
  /** The service name prefixes whose config entries the member may write. */
  configWrite: nonNullList(string),
})
/** An entry of `global.federation.members`. */
export type DeclaredMember = Infer<typeof DeclaredMember>

/** The settings that the chart renders for the controller. */
export const ControllerSettings = struct('ControllerSettings', {
  /** Name prefix of all the release's objects. */
  name: string,
  release: string,
  /** `global.defaults` has no effect here. The upgrade checks read it from a release of 0.6.0. */
  defaults: string,
  /** `global.disruptionBudgets`: whether gateways have PodDisruptionBudgets. */
  disruptionBudgets: bool,
  /** Whether the controller maintains the ACL token with which the chart's ServiceMonitor scrapes the servers. */
  metricsToken: bool,
  /** Whether the release has the roles with which people log in (acl/access-roles.ts). */
  accessRoles: bool,
  /** Whether the release runs a client agent on each node. */
  clientAgents: bool,
  /** `global.peering.enabled`: whether PeeringAcceptors and PeeringDialers take effect. */
  peering: bool,
  logJson: bool,
  namespace: string,
  datacenter: string,
  domain: string,
  /**
   * The primary datacenter in the Helm values; empty if this datacenter was installed as the primary, is not federated,
   * or learns the name from its invitation. This value does not change when another datacenter is promoted. For the
   * current primary, see `LeaderTasks.primary`.
   */
  primaryDatacenter: string,
  /** The Secret key that holds this datacenter's invitation to the federation. */
  invitation: SecretKeyRef,
  members: nonNullList(DeclaredMember),
  /** Whether custom resources are synced to config entries. */
  customResources: bool,
  /** `controller.routingScope`: `cluster`, or empty for `federation`. */
  routingScope: string,
  injection: InjectionSettings,
  servers: struct('Servers', {
    port: int,
    /**
     * Whether server pods mount TLS certificates. With TLS disabled, the certificates are used only by the etcd members
     * that the servers manage.
     */
    certificates: bool,
    /** The StatefulSet's update partition: pods with a lower ordinal are not upgraded. */
    updatePartition: int,
  }),
  /** The cluster's name within its datacenter (mesh/cluster-names.ts). Set exactly if the servers are external. */
  cluster: string,
  /** The `externalServers` Helm values. Their HTTP port is `servers.port`. */
  externalServers: struct('ExternalServers', {
    hosts: nonNullList(string),
    grpcPort: int,
    /** The name in the servers' certificates; empty without TLS. */
    tlsServerName: string,
    useSystemRoots: bool,
    /** URL at which the servers reach this cluster's Kubernetes API. */
    k8sAuthMethodHost: string,
    /** Whether only `hosts` are used, and not the addresses that the servers advertise. */
    skipServerWatch: bool,
    /** Whether the release has a DNS proxy. */
    dnsProxy: bool,
  }),
  catalogSync: CatalogSyncSettings,
  tls: struct('Tls', {
    enabled: bool,
    caCert: SecretKeyRef,
    caKey: SecretKeyRef,
    dnsNames: list(string),
    ipAddresses: list(string),
  }),
  /** `server.serverCert`, and the names that clients verify. Empty if the controller issues the servers' certificate. */
  serverCert: struct('ServerCert', { secretName: string, dnsNames: nonNullList(string) }),
  gossip: struct('Gossip', { autoGenerate: bool, key: SecretKeyRef }),
  acls: struct('Acls', {
    manage: bool,
    createReplicationToken: bool,
    bootstrapToken: SecretKeyRef,
    replicationToken: SecretKeyRef,
    /** Selects the application ServiceAccounts that may log in. */
    bindingRuleSelector: string,
    /** Whether anonymous requests may read nodes and services. DNS and other datacenters need this access. */
    anonymousReads: bool,
  }),
  federation: struct('Federation', {
    createSecret: bool,
    /** URL at which the primary reaches this cluster's Kubernetes API. */
    k8sAuthMethodHost: string,
  }),
  meshGateway: struct('MeshGateway', { enabled: bool, service: string, port: int, wanAddress: WAN_ADDRESS }),
  /** The `TunnelRole` of new mesh gateway pods; empty if they have no tunnel agent. */
  tunnelRole: string,
  /** Ingress and terminating gateways. */
  gateways: nonNullList(EdgeGateway),
  /** Gateways defined through the Kubernetes Gateway API. */
  apiGateways: struct('ApiGateways', {
    enabled: bool,
    /** Name of the GatewayClass. */
    className: string,
    /** Workload templates, with a placeholder for the gateway's name. */
    manifests: nonNullList(any),
    /** The keys of the annotations that are copied from a Gateway's metadata to its Service. */
    copiedAnnotations: nonNullList(string),
    /** Reserved names that no gateway may use. */
    taken: nonNullList(string),
    /** Whether Gateways of all namespaces are served, and the controller may read Secrets and ConfigMaps everywhere. */
    allNamespaces: bool,
    /** Whether routes whose parent is a Service or ServiceImport are served. */
    meshRoutes: bool,
  }),
  backup: struct('Backup', {
    /** The public keys; empty if backups are off. */
    recipients: nonNullList(string),
    /** The further objects that the release's pods need. */
    secrets: nonNullList(string),
    configMaps: nonNullList(string),
  }),
  /** The Multi-Cluster Services API: ServiceExport and ServiceImport. */
  multiClusterServices: struct('MultiClusterServices', { enabled: bool }),
})
export type ControllerSettings = Infer<typeof ControllerSettings> & {
  /** Whether external servers joined their federation by invitation. The leader learns this from them. */
  readonly hasInvitedServers?: boolean
}

/** A second settings file, whose keys override those of the first. */
const EXTRA_SETTINGS_FILE = 'further.json'

/**
 * Parses the settings and ignores unknown keys: an upgrade updates the ConfigMap first, and an old controller that
 * restarts before it is replaced must still start.
 */
function settingsOf(text: string, further = '{}'): ControllerSettings {
  const json = { ...JSON.parse(text), ...JSON.parse(further) }
  const settings = ControllerSettings.fromJson(json, '', { unknownKeys: 'skip' })
  return { ...settings, injection: { ...settings.injection, cluster: settings.cluster } }
}

/**
 * Reads the settings files rendered by the chart.
 * @param path - path of the main file
 * @throws file system errors; JSON_TYPE
 */
export function readControllerSettings(path: string): ControllerSettings {
  const further = join(dirname(path), EXTRA_SETTINGS_FILE)
  return settingsOf(readFileSync(path, 'utf8'), existsSync(further) ? readFileSync(further, 'utf8') : undefined)
}

/** A Kubernetes ConfigMap. */
export interface ConfigMap extends KubeObject {
  readonly data?: Readonly<Record<string, string>>
}

/**
 * Reads the settings from a release's ConfigMap; undefined if it has none.
 * @throws JSON_TYPE
 */
export function parseConfigMapSettings({ data }: ConfigMap): ControllerSettings | undefined {
  const text = data?.['controller.json']
  return text === undefined ? undefined : settingsOf(text, data?.[EXTRA_SETTINGS_FILE])
}

/** Whether the servers run outside this cluster. */
export const hasExternalServers = ({ cluster }: Pick<ControllerSettings, 'cluster'>): boolean => cluster !== ''

/** Whether the servers' certificates are verified with the CA in a Secret. */
export const needsCaSecret = ({ tls, externalServers }: ControllerSettings): boolean =>
  tls.enabled && !externalServers.useSystemRoots

/** Whether the release has the key of its CA. With its own server certificate, only the federation secret needs it. */
export const hasCaKey = ({ serverCert, tls }: ControllerSettings): boolean =>
  serverCert.secretName === '' || tls.caKey.secretName !== ''

/** Whether this datacenter joins by invitation, and therefore has no global token. */
export const joinsByInvitation = ({ invitation, hasInvitedServers }: ControllerSettings): boolean =>
  hasInvitedServers ?? invitation.secretName !== ''

/** Whether other datacenters reach this one only through the tunnels that it opens. */
export const isOutboundOnly = ({ tunnelRole }: Pick<ControllerSettings, 'tunnelRole'>): boolean =>
  tunnelRole === 'outbound'

/**
 * Whether the release was installed as a secondary. That decides which Secrets it has and how its ACL objects are
 * named, even after a promotion. With external servers, both are the same in every datacenter.
 */
export function isInstalledAsSecondary(settings: ControllerSettings): boolean {
  if (hasExternalServers(settings)) return false
  const { datacenter, primaryDatacenter } = settings
  return joinsByInvitation(settings) || (primaryDatacenter !== '' && primaryDatacenter !== datacenter)
}

/**
 * Whether the release meets the prerequisites for federation: TLS and mesh gateways. Used as an approximation, because
 * the controller settings do not include `global.federation.enabled`.
 */
export const meetsFederationPrerequisites = ({ tls, meshGateway }: ControllerSettings): boolean =>
  tls.enabled && meshGateway.enabled
