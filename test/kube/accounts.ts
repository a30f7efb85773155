/**
 * Kubernetes objects for the login tests: ServiceAccounts and their RBAC rules.
 */

/** The annotation that sets a ServiceAccount's service name. */
export const SERVICE_NAME = 'consul.hashicorp.com/service-name'

/** The two RBAC rules that an auth method's ServiceAccount needs. */
export const REVIEWS = { apiGroups: ['authentication.k8s.io'], resources: ['tokenreviews'], verbs: ['create'] }
export const READS_ACCOUNTS = { apiGroups: [''], resources: ['serviceaccounts'], verbs: ['get'] }

const RBAC = 'rbac.authorization.k8s.io'

export function namespace(name: string): object {
  return { apiVersion: 'v1', kind: 'Namespace', metadata: { name } }
}

export function account(where: string, name: string, annotations: Readonly<Record<string, string>> = {}): object {
  return { apiVersion: 'v1', kind: 'ServiceAccount', metadata: { namespace: where, name, annotations } }
}

/** A ServiceAccount in the namespace "hanse" that is granted `rules` cluster-wide. */
export function trusted(name: string, ...rules: readonly object[]): readonly object[] {
  return [
    account('hanse', name),
    { apiVersion: `${RBAC}/v1`, kind: 'ClusterRole', metadata: { name: `hanse-${name}` }, rules },
    {
      apiVersion: `${RBAC}/v1`,
      kind: 'ClusterRoleBinding',
      metadata: { name: `hanse-${name}` },
      roleRef: { apiGroup: RBAC, kind: 'ClusterRole', name: `hanse-${name}` },
      subjects: [{ kind: 'ServiceAccount', namespace: 'hanse', name }],
    },
  ]
}

/**
 * A Secret that Kubernetes fills with a JWT for the ServiceAccount of the same name. The JWT is valid until the account
 * is deleted.
 */
export function tokenSecret(where: string, name: string): object {
  const annotations = { 'kubernetes.io/service-account.name': name }
  const metadata = { namespace: where, name, annotations }
  return { apiVersion: 'v1', kind: 'Secret', type: 'kubernetes.io/service-account-token', metadata }
}
