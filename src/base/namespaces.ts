/**
 * Qualified service names: `<namespace>_<service>`. Services in the `default` namespace have no prefix.
 *
 * The qualified name is the service's name in the catalog, in certificates and in config entries, so Consul datacenters
 * and earlier Hanse releases handle it like any other name. Kubernetes names never contain `_`.
 */

/** The namespace of every service whose name is not qualified. */
export const DEFAULT_NAMESPACE = 'default'
/** Separates the namespace from the service in a qualified name. */
export const NAMESPACE_SEPARATOR = '_'

/** A service name and its namespace. */
export interface NamespacedName {
  readonly namespace: string
  readonly name: string
}

const DNS_LABEL = /^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/i

/** Whether a string can be the name of a Kubernetes namespace, ignoring case. */
export const isNamespaceName = (text: string): boolean => DNS_LABEL.test(text)

/**
 * Returns a service's qualified name. If `name` is user input, the caller must first check that it does not contain
 * NAMESPACE_SEPARATOR. For example, the name `prod_api` in the `default` namespace would impersonate the service `api`
 * in `prod`.
 */
export const qualifiedName = (namespace: string, name: string): string =>
  namespace === '' || namespace === DEFAULT_NAMESPACE ? name : `${namespace}${NAMESPACE_SEPARATOR}${name}`

/**
 * Splits a qualified name at its first separator. A name without a valid namespace prefix is in the `default`
 * namespace.
 */
export function splitQualifiedName(qualified: string): NamespacedName {
  const end = qualified.indexOf(NAMESPACE_SEPARATOR)
  const namespace = qualified.slice(0, Math.max(end, 0))
  const name = qualified.slice(end + 1)
  const isQualified = isNamespaceName(namespace) && namespace.toLowerCase() !== DEFAULT_NAMESPACE && name !== ''
  return isQualified ? { namespace, name } : { namespace: DEFAULT_NAMESPACE, name: qualified }
}

/**
 * Returns the intention source or destination that matches all services of a namespace, such as `prod_*`. For the
 * `default` namespace, the result is `default_*`.
 */
export const namespaceWildcard = (namespace: string): string => `${namespace}${NAMESPACE_SEPARATOR}*`
