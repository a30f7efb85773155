/**
 * Renders and encodes the resources that a proxy shares with no other. If a reconnecting Envoy already has them
 * (render-record.ts), the first render is deferred until a second one is needed, or background-renders.ts runs it.
 */
import { countRecomputation } from '#base'
import type { ProxyConfig } from '#mesh'
import { encodeLanes } from '../delta/lane-versions.ts'
import type { EncodedResources, Nack, ResourceFallbackPolicy } from '../delta/types.ts'
import { type PipelineOptions, renderOwnResources } from '../pipeline.ts'
import { joinResources } from '../resources/kinds.ts'
import { usesLanes } from '../revocation/lanes/lanes.ts'
import { LaneLedger } from '../revocation/lanes/ledger.ts'
import type { ConnectionRevoker } from '../revocation/revocation.ts'
import { isRetaining } from '../stability/chain-history.ts'
import type { ListenerVersions } from '../stability/retained-chains.ts'
import { keyOf, type SharedHandover, type SharingDependencies } from './encoded-part.ts'
import {
  adoptRecorded,
  coversCallerNames,
  DeferredRender,
  type EnvoyVersions,
  type InputsKey,
  withRenderRecord,
} from './render-record.ts'

/** The inputs that stay the same for the life of a stream. */
export interface RendererOptions
  extends Pick<PipelineOptions, 'envoy' | 'hostAddresses' | 'telemetryDefaults' | 'isFallback'> {
  /** Without it, render records are neither written nor read. */
  readonly buildId?: string | undefined
}

/** The server's encoder, and the state of the Envoy. */
export interface RendererDependencies extends SharingDependencies {
  readonly revoker: ConnectionRevoker
  readonly stream: { readonly listenerVersions: ListenerVersions } & EnvoyVersions
  /** The render record that Envoy has from an earlier stream. */
  readonly record?: string | undefined
}

/** The encoded resources for one Envoy, and the resources that failed to render. */
export interface RenderedConfig {
  readonly resources: EncodedResources
  /** The same object until the proxy's own resources are rendered again. */
  readonly problems: readonly Nack[]
}

/** Everything that a render reads, apart from the stream's history. A render record covers all of it, as JSON. */
export interface OwnInputs {
  readonly options: RendererOptions
  readonly config: ProxyConfig
  readonly handovers: readonly SharedHandover[]
}

/** What the stream rendered last, and the rules for falling back to it. */
export interface EarlierRender {
  readonly config?: ProxyConfig | undefined
  readonly resources?: EncodedResources | undefined
  readonly policy?: ResourceFallbackPolicy
}

/** A proxy's own resources, without a sidecar's leaf certificates. */
export interface OwnResources extends RenderedConfig {
  /** If false, they stay valid when a namespace or service appears or disappears. */
  readonly readsCallerNames: boolean
  /** Set if they were adopted. It must run before the next render, which builds on the lanes of this one. */
  readonly deferred?: DeferredRender
}

/** The inputs have upstreams only for an extension that may call one. Hashing those could cost more than a render. */
const isRecordable = ({ options, config }: OwnInputs) =>
  options.buildId !== undefined &&
  !options.isFallback &&
  config.Kind === 'connect-proxy' &&
  config.Transparent.Upstreams.length === 0 &&
  usesLanes(config, options.envoy)

/** Reduces the known callers to their datacenters. It is only for comparisons: a render always gets the names. */
export const withoutCallerNames = (config: ProxyConfig): ProxyConfig =>
  config.Kind === 'connect-proxy' && config.KnownCallers
    ? { ...config, KnownCallers: config.KnownCallers.map(({ Datacenter }) => ({ Datacenter, Sources: [] })) }
    : config

const inputsKeyOf = (inputs: OwnInputs, readsCallerNames: boolean): InputsKey => ({
  key: keyOf(readsCallerNames ? inputs : { ...inputs, config: withoutCallerNames(inputs.config) }),
  readsCallerNames,
})

/** Takes the place of a stream's first render; undefined unless Envoy has its result. */
export function adoptOwn(inputs: OwnInputs, dependencies: RendererDependencies): OwnResources | undefined {
  const { record, revoker, stream } = dependencies
  if (record === undefined || !revoker.lanes || !isRecordable(inputs)) return undefined
  const deferred = new DeferredRender(() => {
    const { resources } = renderOwn(inputs, dependencies, {})
    revoker.replayFirstAck()
    return resources
  })
  const readsCallerNames = coversCallerNames(record)
  const key = inputsKeyOf(inputs, readsCallerNames)
  const resources = adoptRecorded({ record, lanes: revoker.lanes.reported, envoy: stream }, key, deferred)
  return resources && { resources, problems: [], readsCallerNames, deferred }
}

/** Renders a proxy's own resources, and updates its lanes. */
export function renderOwn(inputs: OwnInputs, dependencies: RendererDependencies, earlier: EarlierRender): OwnResources {
  const { options, config, handovers } = inputs
  const { encoder, metrics, revoker, stream } = dependencies
  const { envoy, isFallback } = options
  countRecomputation(metrics, 'proxy_resources')
  const problems: Nack[] = []
  const onProblem = (problem: Nack) => void problems.push(problem)
  if (!isFallback) revoker.useLanes(usesLanes(config, envoy) ? (revoker.lanes ?? new LaneLedger()) : undefined)
  const rendered = renderOwnResources(config, handovers, {
    ...options,
    messages: encoder.messages,
    onProblem,
    lanes: revoker.lanes,
    listenerVersions: stream.listenerVersions,
    ...(!isFallback && { stream: { revoker, previous: earlier.config } }),
  })
  const all = joinResources([rendered, ...handovers.flatMap(({ unencodable }) => unencodable ?? [])])
  const readsCallerNames = revoker.lanes?.readsCallerNames ?? true
  if (isFallback) return { resources: encoder.encode(all, undefined, onProblem), problems, readsCallerNames }
  const lanes = encodeLanes(revoker.lanes?.lanes ?? [], encoder.messages)
  const clusters = all.clusters.filter(({ name = '' }) => !lanes.has(name))
  const encoded = encoder.encode({ ...all, clusters }, earlier.resources, onProblem, earlier.policy)
  const resources = { ...encoded, clusters: new Map([...encoded.clusters, ...lanes]) }
  // Until it renders, an adopting stream runs no timer, reports no problem, and reads no chain history.
  const isFinal =
    problems.length === 0 &&
    revoker.isAtRest &&
    ![...resources.listeners.values()].some((each) => isRetaining(each.version))
  return {
    resources:
      isFinal && isRecordable(inputs) ? withRenderRecord(resources, inputsKeyOf(inputs, readsCallerNames)) : resources,
    problems,
    readsCallerNames,
  }
}
