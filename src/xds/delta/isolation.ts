/**
 * Finds the parts of a listener or route configuration that cause a NACK, and builds a version in which only those
 * parts are closed, that is, reject their traffic. Pure.
 *
 * Envoy's error messages do not identify the invalid part, so the parts are bisected. Each trial is sent as a probe
 * listener that receives no traffic, because a trial under the real name would briefly cut off healthy services. Each
 * probe includes all parts that are known to be valid. If two parts conflict, the part that Envoy accepted first is
 * therefore kept.
 *
 * Source: docs/protocol/xds.md §8.
 */
import { hash } from 'node:crypto'
import type { ResourceEncoder } from './encoder.ts'
import {
  buildValidationProbeListener,
  type ResourcePart,
  type SplitResource,
  servesTraffic,
  splitResource,
  VALIDATION_PROBE_LISTENER_NAME,
} from './resource-parts.ts'
import type { EncodedResource, ListenerOrRouteKind } from './types.ts'

export type ResourceCodec = Pick<ResourceEncoder, 'encodeOne' | 'decode'>

/** One candidate version of a part of a listener or route configuration. */
interface Variant {
  /** A content hash that is stable across versions of the resource. */
  readonly id: string
  readonly value: object
  /** Describes the effect of using this variant, for reports. */
  readonly outcome: string
}

/**
 * The versions of a NACKed resource. If a part of `wanted` is invalid, the other versions supply replacements for that
 * part.
 */
export interface NackedResourceVersions {
  readonly wanted: EncodedResource
  /** The desired version without access logs and optional extensions. */
  readonly plain: EncodedResource | undefined
  /** The last version that Envoy ACKed on this stream. */
  readonly accepted: EncodedResource | undefined
  /** Whether a part that Envoy rejects may fall back to the same part in the `accepted` version of the resource. */
  readonly keepsLastGood: boolean
}

/**
 * A probe listener that tests whether Envoy accepts some parts of a resource, and the callback that records Envoy's
 * response.
 */
export interface NackIsolationProbe {
  readonly probe: EncodedResource
  /**
   * Records Envoy's response to the probe.
   * @param reason - the NACK's error message, or undefined for an ACK
   * @returns whether an invalid part was identified
   */
  readonly settle: (reason: string | undefined) => boolean
}

/**
 * A resource split into parts. Each part has an ID, and a key that identifies the same part in other versions of the
 * resource.
 */
interface Analysis extends SplitResource {
  readonly ids: readonly string[]
  readonly keys: readonly string[]
}

/** Caches how each resource splits into parts, because the replicas of a gateway get the same resources. */
const analyses = new WeakMap<EncodedResource, Analysis>()

/** Matches the probe listener's name at the start of Envoy's error, so that reports can omit that confusing name. */
const PROBE_PREFIX = new RegExp(`^Error adding/updating listener\\(s\\) ${VALIDATION_PROBE_LISTENER_NAME}: `)

const hashOf = (value: unknown): string => hash('sha256', JSON.stringify(value), 'base64')

/** Makes duplicate strings unique by numbering them. */
function numbered(texts: readonly string[]): string[] {
  const seen = new Map<string, number>()
  return texts.map((text) => {
    const count = seen.get(text) ?? 0
    seen.set(text, count + 1)
    return `${text} ${count}`
  })
}

/** Renames another generation of a filter chain, so that the listener's matcher selects it in the part's place. */
function namedLike({ name }: { readonly name?: string }, variant: Variant): Variant {
  if (!('name' in variant.value) || variant.value.name === name) return variant
  return { ...variant, id: `${variant.id} ${name}`, value: { ...variant.value, name } }
}

/** The fault isolation state of one resource on one stream. */
export class NackFaultIsolation {
  readonly #kind: ListenerOrRouteKind
  readonly #codec: ResourceCodec
  #versions: NackedResourceVersions
  #analysis: Analysis
  /**
   * The variants of each part, best first. A part is omitted from the resource if Envoy accepts none of the part's
   * variants.
   */
  #variants: readonly (readonly Variant[])[] = []
  #valid = new Set<string>()
  /** Envoy's error message by variant ID. */
  #rejected = new Map<string, string>()
  /** Rejected variants that are due for a retry. */
  #due = new Set<string>()
  /**
   * The number of unverified parts to include in the next probe; undefined if no search is running. If the number is 0,
   * the probe only rechecks the parts that are considered valid, because a file that those parts reference may have
   * been deleted.
   */
  #span: number | undefined
  /** How many faults this search has found. */
  #found = 0
  /**
   * Whether the number of parts per probe doubles after each ACK. Enabled once several invalid parts are found, because
   * bisecting all unverified parts again for each invalid part would be slow.
   */
  #widens = false
  #interim: { readonly wanted: EncodedResource; readonly resource: EncodedResource } | undefined
  #candidate: { readonly resource: EncodedResource | undefined } | undefined
  /**
   * The version that the last search produced. If Envoy rejects this version too, the cause is not in any part; for
   * example, the port may be in use.
   */
  #verified: string | undefined

  constructor(kind: ListenerOrRouteKind, codec: ResourceCodec, versions: NackedResourceVersions) {
    this.#kind = kind
    this.#codec = codec
    this.#versions = versions
    this.#analysis = this.#analysisOf(versions.wanted)
    this.#listVariants(true)
  }

  /** Updates the versions of the resource, and keeps the probe results for parts that have not changed. */
  update(versions: NackedResourceVersions): void {
    const before = this.#versions
    const { wanted, plain, accepted, keepsLastGood } = versions
    const isSame = wanted === before.wanted && plain === before.plain && keepsLastGood === before.keepsLastGood
    if (isSame && accepted === before.accepted) return
    this.#versions = versions
    this.#analysis = this.#analysisOf(wanted)
    this.#listVariants(accepted !== before.accepted)
  }

  get isSearching(): boolean {
    return this.#span !== undefined
  }

  /** Whether the desired version has a part that Envoy is known to reject. */
  get hasFaults(): boolean {
    return this.#analysis.ids.some((id) => this.#rejected.has(id))
  }

  /** Describes each invalid part: its fallback and Envoy's error. */
  get faults(): readonly string[] {
    const chosen = this.#chosen()
    return this.#analysis.parts.flatMap(({ label }, index) => {
      const reason = this.#rejected.get(this.#analysis.ids[index]!)
      return reason === undefined ? [] : [`${label} ${chosen[index]?.outcome ?? 'is left out'}: ${reason}`]
    })
  }

  /**
   * The resource as assembled from the best variant of each part, skipping variants that Envoy is known to reject.
   * Undefined if nothing usable remains.
   */
  get candidate(): EncodedResource | undefined {
    if (!this.hasFaults) return this.#versions.wanted
    if (!this.#candidate) {
      const { assemble, serves } = this.#analysis
      const choice = this.#chosen().map((variant) => variant?.value)
      this.#candidate = { resource: serves(choice) ? this.#codec.encodeOne(this.#kind, assemble(choice)) : undefined }
    }
    return this.#candidate.resource
  }

  /**
   * The version to send during a slow search for invalid parts. In this version, every changed part that is not
   * verified yet rejects its traffic. Computed once per desired version. Undefined if Envoy received its current
   * version on an earlier stream, because every part would then count as changed.
   */
  get interim(): EncodedResource | undefined {
    const { wanted, accepted } = this.#versions
    const chosen = this.#chosen()
    if (!accepted || !chosen[0]) return undefined
    if (this.#interim?.wanted !== wanted) {
      const { parts, assemble } = this.#analysis
      const kept = new Set([...this.#valid, ...this.#analysisOf(accepted).ids])
      const choice = chosen.map((variant, at) => {
        if (!variant || at === 0 || kept.has(variant.id) || !servesTraffic(parts[at]!, variant.value))
          return variant?.value
        return parts[at]!.closed[0]
      })
      this.#interim = { wanted, resource: this.#codec.encodeOne(this.#kind, assemble(choice)) }
    }
    return this.#interim.resource
  }

  /** Starts a search for invalid parts after Envoy has rejected `candidate`, unless there is nothing left to find. */
  search(): void {
    if (this.#span === undefined && this.candidate?.version !== this.#verified) this.#span = 0
  }

  /** Schedules all invalid parts for a retry. */
  retry(): void {
    this.#due = new Set(this.#rejected.keys())
    this.#verified = undefined
  }

  /** Returns the next probe; undefined if there is nothing to test. */
  nextTrial(): NackIsolationProbe | undefined {
    const chosen = this.#chosen()
    if (this.#span === undefined) return this.#retrial(chosen)
    if (this.#span === 0 && chosen[0] && this.#valid.size > 0) {
      return this.#trial(chosen, [0], () => {
        this.#valid.clear()
        return false
      })
    }
    const suspects = [...chosen.keys()].filter((index) => this.#isSuspect(chosen, index))
    if (suspects.length === 0) {
      this.#span = undefined
      this.#found = 0
      this.#widens = false
      this.#interim = undefined
      this.#verified = this.candidate?.version
      return undefined
    }
    // Parts are listed after their parents, so no part is tried without its parent.
    const tried = suspects.slice(0, this.#span || suspects.length)
    return this.#trial(chosen, tried, (reason) => {
      this.#widens = tried.length === 1 && ++this.#found > 1
      if (this.#widens) this.#span = 1
      if (tried.length > 1) {
        this.#span = tried.length >> 1
        return false
      }
      this.#rejected.set(chosen[tried[0]!]!.id, reason.replace(PROBE_PREFIX, '').trim())
      this.#candidate = undefined
      return true
    })
  }

  #retrial(chosen: readonly (Variant | undefined)[]): NackIsolationProbe | undefined {
    if (this.#due.size === 0) return undefined
    for (const [index, variants] of this.#variants.entries()) {
      const variant = variants.find((each) => each === chosen[index] || this.#due.has(each.id))
      if (!variant || variant === chosen[index] || !this.#isContained(chosen, index)) continue
      return this.#trial(chosen.with(index, variant), [index], () => {
        this.#due.delete(variant.id)
        return false
      })
    }
    this.#due.clear()
    return undefined
  }

  /** Builds a probe from the parts in `tried` and the parts that are known to be valid. */
  #trial(
    chosen: readonly (Variant | undefined)[],
    tried: readonly number[],
    onRejected: (reason: string) => boolean,
  ): NackIsolationProbe {
    const added = new Set([0, ...tried, ...tried.map((index) => this.#analysis.parts[index]?.parent ?? 0)])
    const choice = chosen.map((variant, at) =>
      variant && (added.has(at) || this.#valid.has(variant.id)) ? variant.value : undefined,
    )
    const probe = this.#codec.encodeOne(
      'listeners',
      buildValidationProbeListener(this.#kind, this.#analysis.assemble(choice)),
    )
    const settle = (reason: string | undefined): boolean => {
      // If Envoy ACKs one half of the unverified parts, the invalid part is in the other half, so the probe size stays
      // the same.
      if (this.#span === 0 || (this.#span !== undefined && reason !== undefined)) this.#span = Infinity
      if (reason !== undefined) return onRejected(reason)
      if (this.#widens && this.#span) this.#span *= 2
      for (const { id } of tried.flatMap((index) => chosen[index] ?? [])) {
        this.#valid.add(id)
        this.#due.delete(id)
        if (this.#rejected.delete(id)) this.#candidate = undefined
      }
      return false
    }
    return { probe, settle }
  }

  #chosen(): (Variant | undefined)[] {
    return this.#variants.map((variants) => variants.find(({ id }) => !this.#rejected.has(id)))
  }

  #isSuspect(chosen: readonly (Variant | undefined)[], index: number): boolean {
    const variant = chosen[index]
    return variant !== undefined && !this.#valid.has(variant.id) && this.#isContained(chosen, index)
  }

  /**
   * Whether a part appears in the assembled resource. A part appears only if none of its ancestors was replaced by a
   * variant that rejects all traffic.
   */
  #isContained(chosen: readonly (Variant | undefined)[], index: number): boolean {
    const { parts } = this.#analysis
    const parent = parts[index]?.parent
    return (
      parent === undefined ||
      (servesTraffic(parts[parent]!, chosen[parent]?.value) && this.#isContained(chosen, parent))
    )
  }

  /** Lists the variants of each part. If `isNewlyAccepted`, also marks the accepted version's parts as valid. */
  #listVariants(isNewlyAccepted: boolean): void {
    const { plain, accepted, keepsLastGood } = this.#versions
    const { parts, ids, keys } = this.#analysis
    const others = [
      this.#variantsByKey(plain, 'is sent without access logs and optional extensions'),
      this.#variantsByKey(keepsLastGood ? accepted : undefined, 'keeps its last good version'),
    ]
    this.#variants = parts.map(({ value, closed }, index) => {
      const id = ids[index]!
      const variants = [
        { id, value, outcome: '' },
        ...others.flatMap((byKey) => byKey.get(keys[index]!) ?? []).map((each) => namedLike(value, each)),
        ...closed.map((each, at) => ({ id: `${id} closed ${at}`, value: each, outcome: 'is closed' })),
      ]
      return variants.filter((variant, at) => variants.findIndex((each) => each.id === variant.id) === at)
    })
    const present = new Set(this.#variants.flat().map(({ id }) => id))
    const acked = isNewlyAccepted && accepted ? this.#analysisOf(accepted).ids : []
    this.#valid = new Set([...this.#valid, ...acked].filter((id) => present.has(id) && !this.#rejected.has(id)))
    this.#rejected = new Map([...this.#rejected].filter(([id]) => present.has(id)))
    this.#candidate = undefined
  }

  #variantsByKey(resource: EncodedResource | undefined, outcome: string): ReadonlyMap<string, Variant> {
    if (!resource) return new Map()
    const { parts, ids, keys } = this.#analysisOf(resource)
    // Skip the parts of `resource` that reject all traffic: such a part must not be offered as a working variant.
    const isClosed = ({ value, closed }: ResourcePart) => closed.some((each) => hashOf(each) === hashOf(value))
    return new Map(
      parts.flatMap((part, at) => (isClosed(part) ? [] : [[keys[at]!, { id: ids[at]!, value: part.value, outcome }]])),
    )
  }

  #analysisOf(resource: EncodedResource): Analysis {
    const known = analyses.get(resource)
    if (known) return known
    const division = splitResource(this.#kind, this.#codec.decode(this.#kind, resource))
    const { parts } = division
    const hashes = parts.map(({ value }) => hashOf(value))
    // A route's ID includes the hash of its virtual host, because the two are validated together.
    const ids = numbered(parts.map(({ parent = 0 }, at) => (parent > 0 ? hashes[parent]! + hashes[at] : hashes[at]!)))
    const analysis = { ...division, ids, keys: numbered(parts.map(({ label }) => label)) }
    analyses.set(resource, analysis)
    return analysis
  }
}
