/**
 * Keeps a session with a generated cookie at the version that served its first request.
 *
 * Envoy generates a hash policy's cookie only after it has chosen the cluster, so the cookie's hash may select another
 * one. The first response therefore also sets a cookie that names the branch. It applies while that branch has weight.
 */
import { hash } from 'node:crypto'
import { NS_PER_MS } from '#base'
import type { ResolvedRoute, RouteBranch } from '#mesh'

const digest = (value: unknown): string => hash('sha256', JSON.stringify(value)).slice(0, 12)

const withCookie = ({ match, ...route }: ResolvedRoute, value: string): ResolvedRoute => ({
  ...route,
  match: { ...match, headers: [...(match.headers ?? []), { name: 'cookie', text: { type: 'contains', value } }] },
})

/** Returns the routes for requests with the split's cookie, with only the policy's cookie, and with neither. */
export function withSplitCookie(route: ResolvedRoute): ResolvedRoute[] {
  if (!route.isHashed) return [route]
  const weighted = route.branches.filter(({ fraction }) => fraction > 0)
  const policy = weighted
    .flatMap(({ action }) => action.forward?.hashPolicies ?? [])
    .find(({ CookieConfig }) => CookieConfig && (CookieConfig.Session || CookieConfig.TTL > 0))
  if (!policy?.CookieConfig) return [route]
  const { TTL, Path } = policy.CookieConfig
  const maxAgeSeconds = Math.floor(Number(TTL) / NS_PER_MS / 1_000)
  const attributes = [
    ...(maxAgeSeconds > 0 ? [`Max-Age=${maxAgeSeconds}`] : []),
    ...(Path ? [`Path=${Path.replaceAll('%', '%%')}`] : []),
    'HttpOnly',
  ]
  const cookieOf = ({ cluster }: RouteBranch) =>
    `hanse-split-${digest(policy.FieldValue)}=${digest({ ...cluster, weight: 0 })}`
  const byCookie = new Map(weighted.map((branch) => [cookieOf(branch), branch]))
  if (byCookie.size < 2) return [route]
  const pinned = [...byCookie].map(([cookie, branch]) =>
    withCookie({ match: route.match, branches: [{ ...branch, fraction: 1, cluster: withWeight(branch) }] }, cookie),
  )
  const setting = weighted.map((branch) => {
    const cluster = branch.cluster!
    const header = { name: 'set-cookie', value: [cookieOf(branch), ...attributes].join('; '), append: true }
    return { ...branch, cluster: { ...cluster, addToResponse: [...(cluster.addToResponse ?? []), header] } }
  })
  return [...pinned, withCookie(route, `${policy.FieldValue}=`), { ...route, branches: setting }]
}

/** Envoy rejects a route whose weights add up to 0, and a tiny fraction is rounded to that. */
const withWeight = ({ cluster }: RouteBranch) => ({ ...cluster!, weight: 1 })
