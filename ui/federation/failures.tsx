/**
 * Summary of the services and nodes with failing health checks in any datacenter.
 */

import { HealthIcon } from '../parts/health.tsx'
import { pluralize } from '../parts/parts.tsx'
import { pageUrl } from '../parts/router.ts'
import { useLiveQueries } from '../server/live.ts'
import { apiPath, withQueryParams } from '../server/request.ts'

/**
 * Maximum number of services and nodes named in the summary. A longer summary would push the datacenter links below it
 * out of view.
 */
const MAX_NAMED = 5

/** A service with failing checks, or a node with failing node-level checks. */
interface Failing {
  readonly Service: string
  /** The Kubernetes namespace, if the name is `<namespace>_<service>`. */
  readonly Namespace?: string
  /** The name of the service behind a failing sidecar. Set only if the service instance itself is not failing. */
  readonly SidecarOf?: string
  readonly Node: string
  readonly ChecksCritical: number
}

const labelOf = (name: string, namespace: string | undefined) => (namespace ? name.replace('_', '/') : name)

/** Links to the failing services and nodes. Renders nothing if there are none. */
export function FailingServicesAndNodes({ datacenters }: { readonly datacenters: readonly string[] }) {
  const lives = useLiveQueries<readonly Failing[]>(
    datacenters.map((name) => apiPath(name, '/v1/internal/summary/failing')),
    { polls: true },
  )
  const found = datacenters.flatMap((datacenter, index) => {
    const { value = [], error } = lives[index] ?? {}
    return error === undefined ? value.map((failing) => ({ ...failing, datacenter })) : []
  })
  const [first] = found
  if (first === undefined) return null
  const count = found.reduce((sum, { ChecksCritical }) => sum + ChecksCritical, 0)
  const all = withQueryParams(pageUrl(first.datacenter, 'services'), { in: 'all', health: 'critical' })
  const words = (
    <>
      {pluralize(count, 'failing check')}:{' '}
      {found.slice(0, MAX_NAMED).map(({ Service, Namespace, SidecarOf, Node, datacenter }, index) => (
        <span key={`${datacenter} ${Service} ${Node}`}>
          {index > 0 && ', '}
          {Service === '' && 'node '}
          {SidecarOf && 'the sidecar of '}
          <a href={Service === '' ? pageUrl(datacenter, 'nodes', Node) : pageUrl(datacenter, 'services', Service)}>
            <bdi>{labelOf(SidecarOf || Service || Node, Namespace)}</bdi>
          </a>
          {datacenters.length > 1 && ` in ${datacenter}`}
        </span>
      ))}
      {found.length > MAX_NAMED && (
        <>
          {' '}
          and <a href={all}>{found.length - MAX_NAMED} more</a>
        </>
      )}
    </>
  )
  return (
    <p class="failures">
      <HealthIcon health="critical" words={words} />
    </p>
  )
}
