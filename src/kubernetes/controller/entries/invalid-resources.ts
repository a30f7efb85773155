/**
 * Recovers the restrictions of a resource that the controller rejects, so that its cluster is not more open than it says.
 * Kubernetes admits such a resource while the webhook is down. No I/O.
 */
import { HanseError, ObjectIdentityMemo } from '#base'
import { type ConfigEntry, SourceIntention } from '#codec'
import { decodeEntryValue, MAX_ENTRY_LIST_ITEMS, normalizeEntry } from '#mesh'
import { buildDesiredConfigEntries } from '../../definitions/desired-entries.ts'
import type { CustomResource } from '../../definitions/namespace-rules.ts'
import type { ServiceNaming } from '../../definitions/naming.ts'
import { isSpecObject, type SpecObject } from '../../definitions/service-references.ts'

/** Converts another spec of the same resource, under all rules for its namespace. Undefined if that is invalid too. */
type Convert = (spec: SpecObject) => ConfigEntry | undefined

/** Tells `failClosedVersion()` that a source was invalid, and may have been a deny. */
const UNREADABLE = SourceIntention.of({ Action: 'deny' })

function readableIntentions({ destination, jwt, sources }: SpecObject, convert: Convert): ConfigEntry | undefined {
  const withSource = (source: SpecObject, more: SpecObject = {}) => {
    const entry = convert({ destination, ...more, sources: [source] })
    return entry?.Kind === 'service-intentions' ? entry : undefined
  }
  const anyone = { name: '*', action: 'deny' }
  const guarded = withSource(anyone, jwt === undefined ? {} : { jwt })
  const base = guarded ?? withSource(anyone)
  if (base === undefined) return undefined
  const written: readonly unknown[] = Array.isArray(sources) ? sources : []
  const Sources = written.slice(0, MAX_ENTRY_LIST_ITEMS).flatMap((source) => {
    if (!isSpecObject(source)) return UNREADABLE
    const valid = guarded && withSource(source)
    if (valid) return valid.Sources ?? []
    const { name, namespace, peer } = source
    const denied = withSource({
      name,
      ...(namespace !== undefined && { namespace }),
      ...(peer !== undefined && { peer }),
      action: 'deny',
    })
    return [...(denied?.Sources ?? []), UNREADABLE]
  })
  return { ...base, Sources: written.length > MAX_ENTRY_LIST_ITEMS ? [UNREADABLE, ...Sources] : Sources }
}

function readableDefaults(spec: SpecObject, base: ConfigEntry | undefined): ConfigEntry | undefined {
  if (base?.Kind !== 'service-defaults' && base?.Kind !== 'proxy-defaults') return undefined
  const { Kind, Name, Meta } = base
  const decode = (fields: SpecObject) => {
    try {
      return normalizeEntry(decodeEntryValue({ Kind, Name, Meta, ...fields }))
    } catch (error) {
      if (!(error instanceof HanseError)) throw error
      return undefined
    }
  }
  const fields = ['envoyExtensions', 'mutualTLSMode', 'expose'].flatMap((key) =>
    spec[key] !== undefined && decode({ [key]: spec[key] }) ? [[key, spec[key]]] : [],
  )
  return decode(Object.fromEntries(fields))
}

const drafts = new ObjectIdentityMemo<Map<string, ConfigEntry | undefined>>()

/**
 * Returns what an invalid resource says about who may call, as input for `failClosedVersion()`; it must not be stored
 * as it is. Undefined if the kind restricts no calls.
 *
 * @param name - one of the entries that the resource may write
 */
export function readableRestrictionsOf(
  { kind, object }: CustomResource,
  name: string,
  owner: string,
  naming: ServiceNaming,
): ConfigEntry | undefined {
  const { spec = {} } = object
  const metadata = { ...object.metadata, annotations: {} }
  const convert: Convert = (part) => {
    const { entries } = buildDesiredConfigEntries({ kind, object: { metadata, spec: part } }, owner, naming)
    return entries.find((each) => each.name === name)?.entry
  }
  const known = drafts.get([object, kind, naming], () => new Map())
  const key = `${owner} ${name}`
  if (!known.has(key)) {
    const isIntentions = kind.entryKind === 'service-intentions'
    known.set(key, isIntentions ? readableIntentions(spec, convert) : readableDefaults(spec, convert({})))
  }
  return known.get(key)
}
