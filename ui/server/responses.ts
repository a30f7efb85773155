/**
 * Types of the HTTP API responses, limited to the fields that the UI shows. As in Go, an empty list may be null.
 */
import type { RouteMatch } from './route-match.ts'

/** The number of a service's or node's checks in each state. */
export interface CheckCounts {
  readonly ChecksPassing: number
  readonly ChecksWarning: number
  readonly ChecksCritical: number
}

/** An item in the service list. */
export interface ServiceSummary extends CheckCounts {
  readonly Name: string
  /** The Kubernetes namespace, if the name is `<namespace>_<service>`. */
  readonly Namespace?: string
  readonly Kind: string
  readonly Tags: readonly string[]
  readonly ExternalSources: readonly string[]
  readonly InstanceCount: number
  readonly ConnectedWithProxy: boolean
  /** The upstreams registered on the service's sidecars. An empty `Datacenter` means the local datacenter. */
  readonly Calls: readonly { readonly Name: string; readonly Datacenter: string }[]
}

/** An item in the node list. */
export interface NodeSummary extends CheckCounts {
  readonly ID: string
  readonly Node: string
  readonly Address: string
  /** The number of registrations, including sidecars. */
  readonly ServiceCount: number
  readonly SidecarCount?: number
  /** Whether this catalog node represents a Kubernetes node. */
  readonly IsSyntheticNode?: boolean
  /** The server's RPC port; 0 if the node is not a server. */
  readonly ServerPort: number
}

/** A health check with its latest output. */
export interface HealthCheck {
  readonly CheckID: string
  readonly Name: string
  readonly Status: string
  readonly Output: string
  readonly Notes: string
  readonly Type: string
  readonly ServiceName: string
}

/** The Kubernetes pod of a service instance. */
export interface Pod {
  readonly Name: string
  readonly Namespace: string
}

/** An item in a service's instance list. */
export interface InstanceSummary extends CheckCounts {
  readonly ID: string
  readonly Node: string
  readonly Pod?: Pod
  /** Whether this catalog node represents a Kubernetes node. */
  readonly IsSyntheticNode?: boolean
  readonly Address: string
  readonly Port: number
  /** The names of the checks that are not passing. */
  readonly Failing: readonly string[]
}

/** A host and port. */
export interface ServiceAddress {
  readonly Address: string
  readonly Port: number
}

/** The `Proxy` section of a sidecar's registration. */
export interface ProxyRegistration {
  readonly DestinationServiceName?: string
  readonly Mode?: string
  readonly Upstreams?:
    | readonly {
        readonly DestinationType?: string
        readonly DestinationName: string
        readonly Datacenter?: string
        readonly LocalBindAddress?: string
        readonly LocalBindPort?: number
        readonly LocalBindSocketPath?: string
      }[]
    | null
  readonly Expose?: {
    readonly Checks?: boolean
    readonly Paths?:
      | readonly {
          readonly Path: string
          readonly Protocol: string
          readonly ListenerPort: number
          readonly LocalPathPort: number
        }[]
      | null
  }
}

/** A service registered on a node. */
export interface RegisteredService {
  readonly ID: string
  readonly Service: string
  readonly Kind?: string
  readonly Address: string
  readonly TaggedAddresses?: Readonly<Record<string, ServiceAddress>> | null
  readonly Port: number
  readonly Tags: readonly string[] | null
  readonly Meta: Readonly<Record<string, string>> | null
  readonly Proxy?: ProxyRegistration
}

/** An instance of a service with its node and checks. */
export interface ServiceInstance {
  readonly Node: {
    readonly Node: string
    readonly Address: string
    readonly Meta?: Readonly<Record<string, string>> | null
  }
  readonly Service: RegisteredService
  readonly Checks: readonly HealthCheck[]
}

/** A proxy and the state of its configuration. */
export interface ProxyStatus {
  readonly ID: string
  readonly Node: string
  /** The name and instance ID of the service that the proxy belongs to. */
  readonly Service: string
  readonly ServiceID: string
  readonly DataPlane: string
  readonly Version: string
  readonly Server: string
  readonly CertificateEnds: string
  /** The xDS updates that Envoy has rejected (NACKs). */
  readonly Refusals:
    | readonly { readonly Kind: string; readonly Names: readonly string[] | null; readonly Reason: string }[]
    | null
  readonly State: string
  readonly StateSince: string
  readonly Reason: string
  /** Set for a proxy that is not expected to be connected, such as one that is starting. */
  readonly Phase?: string
  readonly NeedsAttention: boolean
}

/** A datacenter's proxies, plus the servers that failed to list theirs. */
export interface ProxyList {
  readonly Proxies: readonly ProxyStatus[] | null
  readonly Disconnected?: readonly ProxyStatus[] | null
  readonly Silent: readonly { readonly Node: string; readonly Reason: string }[] | null
}

/** A node with its services. */
export interface NodeServices {
  readonly Node: {
    readonly ID: string
    readonly Node: string
    readonly Address: string
    readonly Meta: Readonly<Record<string, string>> | null
  } | null
  readonly Services: readonly RegisteredService[] | null
}

/** An intention, which allows or denies calls from a source to a destination. */
export interface Intention {
  readonly SourceName: string
  /** The source service's datacenter. If absent, the intention matches any datacenter. */
  readonly SourceDatacenter?: string
  /** Set if the source is in a cluster peer rather than in this federation. */
  readonly SourcePeer?: string
  readonly DestinationName: string
  /** Empty for an L7 intention, which has permissions instead. */
  readonly Action?: string
  readonly Permissions?: readonly IntentionPermission[] | null
  readonly Description?: string
  readonly Precedence: number
  readonly Meta?: Readonly<Record<string, string>> | null
  readonly ModifyIndex?: number
}

/** A deny that outranks every intention. */
export interface IntentionBlock extends Pick<Intention, 'SourceName' | 'SourceDatacenter' | 'DestinationName'> {
  /** Whether only the queried datacenter enforces it. */
  readonly Local: boolean
  readonly Description?: string
}

/** An L7 permission, which allows or denies matching requests. */
export interface IntentionPermission {
  readonly Action: string
  readonly HTTP?: RequestConditions | null
  readonly JWT?: unknown
}

/** An HTTP request match; all given conditions must be met. */
export interface RequestConditions {
  readonly PathExact?: string
  readonly PathPrefix?: string
  readonly PathRegex?: string
  readonly Methods?: readonly string[] | null
  readonly Header?: readonly HeaderCondition[] | null
}

/** An HTTP header match. */
export interface HeaderCondition {
  readonly Name: string
  readonly Present?: boolean
  readonly Exact?: string
  readonly Prefix?: string
  readonly Suffix?: string
  readonly Contains?: string
  readonly Regex?: string
  readonly Invert?: boolean
  readonly IgnoreCase?: boolean
}

/** A key with its value in base64. */
export interface KvEntry {
  readonly Key: string
  readonly Value: string | null
  /** Opaque, application-defined flags. */
  readonly Flags: number
  readonly ModifyIndex: number
  readonly Session?: string
}

/** A config entry. Its other fields depend on its kind. */
export interface ConfigEntry {
  readonly Kind: string
  /** Absent for the `mesh` entry. */
  readonly Name?: string
  readonly Meta?: Readonly<Record<string, string>> | null
  readonly Hash?: number
  readonly CreateIndex: number
  readonly ModifyIndex: number
}

/** The config entry that a datacenter applies, and where it comes from. */
export interface EffectiveEntry {
  readonly Entry: ConfigEntry
  readonly Origin: 'federation' | 'resource' | 'api'
  /** The resource's cluster, if its servers are external. */
  readonly Cluster?: string
  /** Whether the federation's intentions still decide the callers that the resource omits. */
  readonly IsOverlay?: boolean
  /** Empty if the federation has no such entry. */
  readonly FederationDigest?: string
  readonly Problems?: readonly string[] | null
}

/** Why a Kubernetes controller would undo an edit of a config entry, and the command for its resource. */
export interface UndoneEdit {
  readonly Reason: string
  /** The resource's cluster. */
  readonly Owner: string
  /** Empty if the resource no longer publishes the entry. */
  readonly Command: string
  /** False if the resource or its cluster may be gone. */
  readonly IsConfirmed: boolean
}

export interface EntryOwnership {
  readonly Edit?: UndoneEdit | null
}

/** A service's discovery chain, compiled from its config entries. */
export interface DiscoveryChain {
  /** True if no config entry affects the chain. */
  readonly Default?: boolean
  readonly StartNode: string
  readonly Nodes: Readonly<Record<string, ChainNode>>
  readonly Targets: Readonly<Record<string, ChainTarget>>
}

/** A node of a discovery chain. */
export interface ChainNode {
  readonly Type: 'router' | 'splitter' | 'resolver'
  readonly Name: string
  readonly Routes?: readonly {
    readonly Definition?: { readonly Match?: RouteMatch | null } | null
    readonly NextNode: string
  }[]
  readonly Splits?: readonly { readonly Weight: number; readonly NextNode: string }[]
  readonly Resolver?: {
    readonly Default?: boolean
    readonly Target: string
    readonly Failover?: { readonly Targets: readonly string[] | null } | null
  }
}

/** A set of instances that a discovery chain resolves to. */
export interface ChainTarget {
  readonly Service: string
  readonly ServiceSubset?: string
  readonly Datacenter: string
  /** The filter that selects the subset's instances. If empty, all instances are selected. */
  readonly Subset?: { readonly Filter?: string; readonly OnlyPassing?: boolean }
}

/** A lock session on a node. */
export interface Session {
  readonly ID: string
  readonly Node: string
  readonly Name: string
  /** What happens to the session's locks when the session is invalidated. */
  readonly Behavior: string
  /** The session's TTL; empty if the session does not expire. */
  readonly TTL: string
}
