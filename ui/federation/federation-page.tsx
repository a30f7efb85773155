/**
 * The front page: overall federation health, broken links with suggested fixes, and certificate expiry.
 */

import { HealthMark } from '../parts/health.tsx'
import { Page, QueryResult } from '../parts/parts.tsx'
import { serverInfo } from '../server/facts.ts'
import { CertificateCalendar } from './calendar.tsx'
import { Datacenters } from './datacenters.tsx'
import { Failures } from './failures.tsx'
import { type DatacenterView, useDatacenterViews } from './federation.ts'
import { collectProblems, Problems } from './federation-problems.tsx'
import { Links } from './links.tsx'
import { Members } from './members.tsx'
import { useMembership } from './membership.ts'
import { RotationProgress } from './rotation.tsx'
import { Timeline } from './timeline.tsx'
import { describeBrokenLinks } from './verdict.ts'

/** Shows the federation as seen from each of its datacenters. */
export function FederationPage({ datacenter }: { readonly datacenter: string }) {
  const views = useDatacenterViews()
  const membership = useMembership()
  const own = views.find(({ from }) => from === serverInfo.datacenter)?.live ?? {}
  return (
    <Page title="Federation" datacenter={datacenter}>
      <QueryResult live={own} needs="agent:read">
        {() => (
          <>
            <Summary views={views} />
            <Failures datacenters={views.map(({ from }) => from)} />
            <RotationProgress rotation={membership.value?.Rotation} />
            {views.length > 1 && <Links views={views} />}
            <Datacenters views={views} />
            <Members live={membership} />
            <Timeline views={views} />
            <CertificateCalendar views={views} />
          </>
        )}
      </QueryResult>
    </Page>
  )
}

/** Whether a datacenter is reachable but denied the request or does not support it. */
const isRejected = (status: number): boolean => status === 403 || status === 501

function Summary({ views }: { readonly views: readonly DatacenterView[] }) {
  const problems = collectProblems(views)
  const silent = views.filter(({ live }) => live.error !== undefined && !isRejected(live.error.status))
  const broken =
    describeBrokenLinks(views) ??
    (silent.length > 0 ? `No response from ${silent.map(({ from }) => from).join(', ')}` : undefined)
  if (problems.length > 0 || broken !== undefined) {
    const attention = problems.length === 1 ? '1 problem needs attention' : `${problems.length} problems need attention`
    return (
      <section aria-labelledby="problems-heading">
        <h2 id="problems-heading" class="verdict">
          <HealthMark health="critical" words={broken ?? attention} />
        </h2>
        {problems.length === 0 && <p>The links below show the cause and when it began.</p>}
        <Problems problems={problems} />
      </section>
    )
  }
  const words =
    views.length === 1
      ? 'This is the only datacenter'
      : `The federation is healthy: all ${views.length} datacenters are connected`
  return (
    <p class="verdict">
      <HealthMark health="passing" words={words} />
    </p>
  )
}
