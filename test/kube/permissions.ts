/**
 * Lists the RBAC permissions of a namespace's ServiceAccounts in the format of docs/reference/permissions.md.
 */
import { readFileSync } from 'node:fs'

interface Rule {
  readonly apiGroups?: readonly string[]
  readonly resources?: readonly string[]
  readonly resourceNames?: readonly string[]
  readonly nonResourceURLs?: readonly string[]
  readonly verbs: readonly string[]
}

interface Subject {
  readonly kind: string
  readonly name: string
  readonly namespace?: string
}

/** A Role, RoleBinding, ClusterRole or ClusterRoleBinding. */
export interface AccessObject {
  readonly kind: string
  readonly metadata: { readonly name: string; readonly namespace?: string }
  readonly rules?: readonly Rule[]
  readonly subjects?: readonly Subject[]
  readonly roleRef?: { readonly kind: string; readonly name: string }
}

/** One rule of one account. */
export interface Permission {
  readonly account: string
  /** `secrets: list, watch`, with the API group after the resource, as in kubectl. */
  readonly permission: string
  readonly where: string
}

/** Sorted rows of `account | permission | where`. */
export const asRows = (permissions: readonly Permission[]): readonly string[] =>
  permissions.map(({ account, permission, where }) => `${account} | ${permission} | ${where}`).sort()

/** The rules bound to the namespace's ServiceAccounts, individually or through their group. */
export function permissionsOf(namespace: string, objects: readonly AccessObject[]): readonly Permission[] {
  const everybody = `system:serviceaccounts:${namespace}`
  return objects.flatMap(({ metadata, roleRef, subjects = [] }) => {
    const role = objects.find(
      ({ kind, metadata: { name, namespace: place } }) =>
        kind === roleRef?.kind && name === roleRef.name && (kind === 'ClusterRole' || place === metadata.namespace),
    )
    const where =
      metadata.namespace === undefined
        ? 'cluster'
        : metadata.namespace === namespace
          ? 'release namespace'
          : `namespace ${metadata.namespace}`
    return subjects
      .filter((subject) => subject.name === everybody || subject.namespace === namespace)
      .flatMap(({ name }) =>
        (role?.rules ?? []).map((rule) => ({ account: name, permission: inWords(rule, namespace), where })),
      )
  })
}

function inWords(
  { apiGroups = [''], resources, resourceNames = [], nonResourceURLs = [], verbs }: Rule,
  namespace: string,
): string {
  const things = resources?.flatMap((resource) =>
    apiGroups.map((group) => (group === '' ? resource : `${resource}.${group}`)),
  )
  const names = resourceNames.map((name) => ` "${name.replace(`-guard-${namespace}`, '-guard-NAMESPACE')}"`).join()
  return `${(things ?? nonResourceURLs).join(', ')}${names}: ${verbs.join(', ')}`
}

const PAGE = 'docs/reference/permissions.md'

/** The page's permission tables, starting with the base permissions. @throws if a row has no reason */
export function documentedPermissions(): readonly (readonly Permission[])[] {
  const page = readFileSync(new URL(`../../${PAGE}`, import.meta.url), 'utf8')
  const tables = page.matchAll(/^\| Account \| Permission \| Scope \| Reason \|\n\|[-|]+\n((?:\|.*\n)+)/gm)
  return [...tables].map(([, table = '']) => table.trimEnd().split('\n').map(parseRow))
}

function parseRow(row: string): Permission {
  const [account = '', permission = '', where = '', why = ''] = row
    .slice(1, -1)
    .split('|')
    .map((cell) => cell.trim().replaceAll('`', ''))
  if (why === '') throw new Error(`${PAGE} gives no reason for "${row}"`)
  return { account, permission, where }
}
