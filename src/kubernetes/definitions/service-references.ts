/**
 * Finds and rewrites the references to services in the spec of a custom resource. No I/O.
 *
 * This works on the spec and not on the decoded entry, because most entry schemas have no namespace field.
 */
import type { ConfigEntry } from '#codec'

export type SpecObject = Readonly<Record<string, unknown>>

/** An object inside a custom resource's spec that refers to a service. */
export interface ServiceReference {
  /** The object's path, such as `spec.sources[0]`. */
  readonly field: string
  /** Empty if the object refers to the resource's own service. */
  readonly name: string
  /** The service's namespace; empty if the reference omits it. */
  readonly namespace: string
  /** The object as it is written. */
  readonly original: SpecObject
  /** The object's other fields. */
  readonly rest: SpecObject
  /** Returns the object with another service name and no namespace. */
  renamed(name: string): SpecObject
}

const EXTENSION_TARGETS = [
  'config.grpcService.target.service',
  'config.httpService.target.service',
  'pluginConfig.vmConfig.code.remote.httpURI.service',
  'patches.resourceFilter.services',
].map((path) => `envoyExtensions.arguments.${path}.name`)

/**
 * The paths of the fields that hold a service name. A path through a list applies to every item; `*` matches any map
 * key.
 */
const REFERENCE_PATHS: Partial<Record<ConfigEntry['Kind'], readonly string[]>> = {
  'proxy-defaults': EXTENSION_TARGETS,
  'service-defaults': [
    'upstreamConfig.overrides.name',
    'rateLimits.instanceLevel.callers.name',
    'rateLimits.instanceLevel.routes.callers.name',
    ...EXTENSION_TARGETS,
  ],
  'service-resolver': ['redirect.service', 'failover.*.service', 'failover.*.targets.service'],
  'service-router': ['routes.destination.service'],
  'service-splitter': ['splits.service'],
  'service-intentions': ['sources.name'],
  'exported-services': ['services.name'],
  'ingress-gateway': ['listeners.services.name'],
  'terminating-gateway': ['services.name'],
}

export const isSpecObject = (value: unknown): value is SpecObject =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

/**
 * Compares keys like the config entry decoder, ignoring case and underscores. Envoy extension arguments are free-form
 * in the CRDs, so their keys can have any such spelling.
 */
const isKey = (key: string, wanted: string): boolean =>
  wanted === '*' || key.replaceAll('_', '').toLowerCase() === wanted.toLowerCase()

/** Returns the objects that replace a reference. Only a list item can be replaced by several. */
type Rewrite = (reference: ServiceReference) => readonly SpecObject[]

/** Reads the reference in an object whose field `nameKey` holds the service name. */
export function parseServiceReference(object: SpecObject, nameKey: string, field: string): ServiceReference {
  const fields = Object.entries(object)
  const textOf = (wanted: string) => String(fields.findLast(([key]) => isKey(key, wanted))?.[1] ?? '')
  const rest = Object.fromEntries(fields.filter(([key]) => !isKey(key, nameKey) && !isKey(key, 'namespace')))
  const renamed = (name: string) => ({ ...rest, [nameKey]: name })
  return { field, name: textOf(nameKey), namespace: textOf('namespace'), original: object, rest, renamed }
}

function rewriteAt(value: unknown, path: readonly string[], field: string, rewrite: Rewrite): readonly unknown[] {
  if (Array.isArray(value)) return [value.flatMap((item, at) => rewriteAt(item, path, `${field}[${at}]`, rewrite))]
  if (!isSpecObject(value)) return [value]
  const [next = '', ...below] = path
  if (below.length === 0) return rewrite(parseServiceReference(value, next, field))
  const fields = Object.entries(value).map(([key, inside]) => [
    key,
    isKey(key, next) ? rewriteAt(inside, below, `${field}.${key}`, rewrite)[0] : inside,
  ])
  return [Object.fromEntries(fields)]
}

/** Returns a copy of a spec in which every reference is rewritten. An intention's destination is not a reference. */
export function rewriteServiceReferences(kind: ConfigEntry['Kind'], spec: SpecObject, rewrite: Rewrite): SpecObject {
  return (REFERENCE_PATHS[kind] ?? []).reduce(
    (current, path) => rewriteAt(current, path.split('.'), 'spec', rewrite)[0] as SpecObject,
    spec,
  )
}

export function findServiceReferences(kind: ConfigEntry['Kind'], spec: SpecObject): readonly ServiceReference[] {
  const found: ServiceReference[] = []
  rewriteServiceReferences(kind, spec, (reference) => {
    found.push(reference)
    return [reference.renamed(reference.name)]
  })
  return found
}
