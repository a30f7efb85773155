/**
 * Answers of the HTTP API, as far as pages show them. What Go writes for an empty list may be null.
 */
import type { RouteMatch } from './route-match.ts'

/** How many checks of a service or node are in each state. */
export interface CheckCounts {
  readonly ChecksPassing: number
  readonly ChecksWarning: number
  readonly ChecksCritical: number
}

/** A service in the list of all. */
export interface ServiceSummary extends CheckCounts {
  readonly Name: string
  readonly Kind: string
  readonly Tags: readonly string[]
  readonly ExternalSources: readonly string[]
  readonly InstanceCount: number
  readonly ConnectedWithProxy: boolean
  /** Whom its sidecars are registered to call; no datacenter is their own. */
  readonly Calls: readonly { readonly Name: string; readonly Datacenter: string }[]
}

/** A node in the list of all. */
export interface NodeSummary extends CheckCounts {
  readonly ID: string
  readonly Node: string
  readonly Address: string
  readonly ServiceCount: number
  /** The port of the server on it; 0 where there is none. */
  readonly ServerPort: number
}

/** A check, and what it last said. */
export interface Check {
  readonly CheckID: string
  readonly Name: string
  readonly Status: string
  readonly Output: string
  readonly Notes: string
  readonly Type: string
  readonly ServiceName: string
}

/** An instance in the list of a service. */
export interface InstanceSummary extends CheckCounts {
  readonly ID: string
  readonly Node: string
  readonly Address: string
  readonly Port: number
  /** The names of checks that do not pass. */
  readonly Failing: readonly string[]
}

/** An address that something is reached at. */
export interface ServiceAddress {
  readonly Address: string
  readonly Port: number
}

/** What a sidecar proxy is registered with. */
export interface ProxyConfig {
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

/** What runs on a node. */
export interface RunningService {
  readonly ID: string
  readonly Service: string
  readonly Kind?: string
  readonly Address: string
  readonly TaggedAddresses?: Readonly<Record<string, ServiceAddress>> | null
  readonly Port: number
  readonly Tags: readonly string[] | null
  readonly Meta: Readonly<Record<string, string>> | null
  readonly Proxy?: ProxyConfig
}

/** An instance of a service with its node and checks. */
export interface Instance {
  readonly Node: { readonly Node: string; readonly Address: string }
  readonly Service: RunningService
  readonly Checks: readonly Check[]
}

/** A proxy that gets its configuration from a server. */
export interface FollowingProxy {
  readonly ID: string
  readonly Node: string
  /** The ID of the instance that it speaks for. */
  readonly ServiceID: string
  /** What an Envoy does not take. */
  readonly Refusals: readonly { readonly Kind: string; readonly Names: readonly string[]; readonly Reason: string }[]
}

/** The proxies of a datacenter, with the servers that did not name theirs. */
export interface FollowingProxies {
  readonly Proxies: readonly FollowingProxy[]
  readonly Silent: readonly { readonly Node: string }[]
}

/** A node with its services. */
export interface NodeServices {
  readonly Node: {
    readonly ID: string
    readonly Node: string
    readonly Address: string
    readonly Meta: Readonly<Record<string, string>> | null
  } | null
  readonly Services: readonly RunningService[] | null
}

/** Who may call whom, or not. */
export interface Intention {
  readonly SourceName: string
  /** The datacenter that the callers are in; absent for callers of all. */
  readonly SourceDatacenter?: string
  /** Set where the callers are of a peer, and so no services of this federation. */
  readonly SourcePeer?: string
  readonly DestinationName: string
  /** Empty where requests are judged one by one. */
  readonly Action?: string
  readonly Permissions?: readonly Permission[] | null
  readonly Description?: string
  readonly Precedence: number
  readonly Meta?: Readonly<Record<string, string>> | null
  readonly ModifyIndex?: number
}

/** Allows or denies some requests of an intention. */
export interface Permission {
  readonly Action: string
  readonly HTTP?: RequestConditions | null
  readonly JWT?: unknown
}

/** What a request must be like; all that is said must be so. */
export interface RequestConditions {
  readonly PathExact?: string
  readonly PathPrefix?: string
  readonly PathRegex?: string
  readonly Methods?: readonly string[] | null
  readonly Header?: readonly HeaderCondition[] | null
}

/** What a header must be like. */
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
export interface KeyEntry {
  readonly Key: string
  readonly Value: string | null
  /** What programs mark it with. */
  readonly Flags: number
  readonly ModifyIndex: number
  readonly Session?: string
}

/** A config entry; what else it has depends on its kind. */
export interface ConfigEntry {
  readonly Kind: string
  /** The entry `mesh` has none. */
  readonly Name?: string
  readonly Meta?: Readonly<Record<string, string>> | null
  readonly Hash?: number
  readonly CreateIndex: number
  readonly ModifyIndex: number
}

/** Where a request to a service goes, as config entries say together. */
export interface DiscoveryChain {
  /** Whether none has a say in it. */
  readonly Default?: boolean
  readonly StartNode: string
  readonly Nodes: Readonly<Record<string, ChainNode>>
  readonly Targets: Readonly<Record<string, ChainTarget>>
}

/** One step of a discovery chain. */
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

/** The instances at the end of a discovery chain. */
export interface ChainTarget {
  readonly Service: string
  readonly ServiceSubset?: string
  readonly Datacenter: string
  /** Which instances belong to the subset; all where it says nothing. */
  readonly Subset?: { readonly Filter?: string; readonly OnlyPassing?: boolean }
}

/** A session of a node: what its locks depend on. */
export interface Session {
  readonly ID: string
  readonly Node: string
  readonly Name: string
  /** What becomes of its locks when it ends. */
  readonly Behavior: string
  /** Empty where it does not end by itself. */
  readonly TTL: string
}
