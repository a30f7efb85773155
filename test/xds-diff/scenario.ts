/**
 * The data that the two compared trees exchange with run.ts: scenarios go in, and recordings come out.
 */
import type { BootstrapOptions, TelemetryDefaults } from '#xds'

export const DATACENTERS = ['dc1', 'dc2', 'dc3']

/** One write to a datacenter, dc1 by default. The body is JSON, so that each tree parses it with its own schemas. */
export interface Write {
  /** A `storedEntry` skips validation, like a config entry that was replicated from another release. */
  readonly type:
    | 'entry'
    | 'storedEntry'
    | 'register'
    | 'deregister'
    | 'namespacePolicy'
    | 'query'
    | 'services'
    | 'exports'
    | 'gatewayApi'
    | 'federationState'
    | 'trust'
  readonly at?: string
  readonly body: object
}

/** A resource's type and name, such as `Cluster local_app`. */
export type ResourceKey = string

/** An Envoy that connects to dc1. */
export interface EnvoySettings {
  readonly id: string
  readonly version: string
  readonly tls: string
  /** The node metadata in Envoy's bootstrap. */
  readonly metadata: Readonly<Record<string, string>>
  /** Makes Envoy connect only after this step, with the versions that it got from another server. */
  readonly resumes?: { readonly step: number; readonly versions: Readonly<Record<ResourceKey, string>> }
  /** Whether Envoy is disconnected during each step's writes, and then resumes with the versions that it has. */
  readonly reconnects?: boolean
  /** Resource types, such as `Listener`. After the last step, a second Envoy NACKs all resources of these types. */
  readonly rejects?: readonly string[]
}

export interface Scenario {
  readonly name: string
  readonly defaultAllow: boolean
  readonly lacksCa?: boolean
  /** A datacenter that does not respond to dc1. */
  readonly unreachable?: string
  readonly telemetry?: TelemetryDefaults
  /** The Envoys connect after the first step, and receive the other steps as updates. */
  readonly steps: readonly (readonly Write[])[]
  /** Whether each step starts while the connection revocation of the previous step is still running. */
  readonly overlaps?: boolean
  /** Whether the Envoys reconnect after each step, before the next one's writes. */
  readonly interrupts?: boolean
  readonly envoys: readonly EnvoySettings[]
  readonly bootstraps: readonly BootstrapOptions[]
}

/** A resource as the server sent it. */
export interface SentResource {
  readonly typeUrl: string
  readonly version: string
  readonly bytes: Uint8Array
}

/** All outputs of one scenario, by a label that says where each was seen. A string is JSON. */
export type Recording = Map<string, SentResource | string>
