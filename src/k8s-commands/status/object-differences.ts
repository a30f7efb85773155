/**
 * Compares an object of the release with the one in the cluster. Pure.
 *
 * Every field that the release sets must have its value, and lists may be in any order. Other fields belong to the API
 * server, the platform or the controller, unless they restrict or redirect a webhook or a permission.
 */
import { isDeepStrictEqual } from 'node:util'
import { isHelmValues as isMap } from '#kubernetes'

/** The fields that are compared even if the release omits them, with the value that they then have. */
const IMPLIED_FIELDS: ReadonlyMap<string, unknown> = new Map(
  Object.entries({
    namespaceSelector: {},
    objectSelector: {},
    matchLabels: {},
    matchExpressions: [],
    matchConditions: [],
    resourceNames: [],
    scope: '*',
    port: 443,
  }),
)
/** AKS excludes its namespaces from webhooks by these labels, and other platforms by name. */
const PLATFORM_LABELS: readonly unknown[] = ['control-plane', 'kubernetes.azure.com/managedby']
const PLATFORM_NAMESPACE = /^(?:kube|gke|openshift)-/

const listOf = (value: unknown): readonly unknown[] => (Array.isArray(value) ? value : [])
const nameOf = (item: unknown): unknown => (isMap(item) ? item['name'] : undefined)

function withoutPlatformExclusions(terms: unknown): readonly unknown[] {
  return listOf(terms).flatMap((term) => {
    if (!isMap(term) || (term['operator'] !== 'NotIn' && term['operator'] !== 'DoesNotExist')) return [term]
    if (PLATFORM_LABELS.includes(term['key'])) return []
    if (term['key'] !== 'kubernetes.io/metadata.name' || term['operator'] !== 'NotIn') return [term]
    const values = listOf(term['values']).filter((name) => !PLATFORM_NAMESPACE.test(String(name)))
    return values.length === 0 ? [] : [{ ...term, values }]
  })
}

function listDifferences(wanted: readonly unknown[], found: readonly unknown[], path: string): readonly string[] {
  const isSame = (one: unknown, other: unknown) =>
    nameOf(one) === undefined ? findDifferences(one, other, `${path}[]`).length === 0 : nameOf(one) === nameOf(other)
  const pathOf = (item: unknown) => (nameOf(item) === undefined ? path : `${path}[${nameOf(item)}]`)
  const changed = wanted.flatMap((item) => {
    const matches = found.filter((other) => isSame(item, other))
    return matches.length === 0 ? [pathOf(item)] : matches.flatMap((each) => findDifferences(item, each, pathOf(item)))
  })
  const added = found.filter((other) => !wanted.some((item) => isSame(item, other)))
  return [...new Set([...changed, ...added.map(pathOf)])]
}

/** Returns the paths of the fields that differ, such as `webhooks[NAME].failurePolicy`. */
export function findDifferences(wanted: unknown, found: unknown, path = ''): readonly string[] {
  if (path.endsWith('.namespaceSelector.matchExpressions'))
    return listDifferences(withoutPlatformExclusions(wanted), withoutPlatformExclusions(found), path)
  if (Array.isArray(wanted)) return listDifferences(wanted, listOf(found), path)
  // The API server omits empty values.
  if (!isMap(wanted) || path.endsWith('.matchLabels'))
    return isDeepStrictEqual(wanted || undefined, found || undefined) ? [] : [path]
  if (!isMap(found)) return path.endsWith('.properties') && Object.keys(wanted).length === 0 ? [] : [path]
  // The properties of a CRD's schema can have any name.
  const implied = path.endsWith('.properties') ? new Map<string, unknown>() : IMPLIED_FIELDS
  const keys = new Set([...Object.keys(wanted), ...Object.keys(found).filter((key) => implied.has(key))])
  return [...keys].flatMap((key) =>
    findDifferences(wanted[key] ?? implied.get(key), found[key] ?? implied.get(key), path ? `${path}.${key}` : key),
  )
}
