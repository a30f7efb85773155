/**
 * The front page: overall federation health, broken links with suggested fixes, and certificate expiry.
 */

import { HealthIcon } from '../parts/health.tsx'
import { Page, QueryResultView } from '../parts/parts.tsx'
import { serverInfo } from '../server/facts.ts'
import { CertificateExpiryCalendar } from './calendar.tsx'
import { DatacenterList } from './datacenters.tsx'
import { FailingServicesAndNodes } from './failures.tsx'
import { type DatacenterStatusReport, useDatacenterStatusReports } from './federation.ts'
import { collectFederationProblems, FederationProblemList } from './federation-problems.tsx'
import { DatacenterConnectivity } from './links.tsx'
import { FederationMemberList } from './members.tsx'
import { useFederationMembership } from './membership.ts'
import { RotationProgress } from './rotation.tsx'
import { FederationTimeline } from './timeline.tsx'
import { describeBrokenLinks } from './verdict.ts'

/** Shows the federation as seen from each of its datacenters. */
export function FederationPage({ datacenter }: { readonly datacenter: string }) {
  const views = useDatacenterStatusReports()
  const membership = useFederationMembership()
  const own = views.find(({ from }) => from === serverInfo.datacenter)?.live ?? {}
  return (
    <Page title="Federation" datacenter={datacenter}>
      <QueryResultView live={own} needs="agent:read">
        {() => (
          <>
            <Summary views={views} />
            <RefusedViews views={views} />
            <FailingServicesAndNodes datacenters={views.map(({ from }) => from)} />
            <RotationProgress rotation={membership.value?.Rotation} />
            {views.length > 1 && <DatacenterConnectivity views={views} />}
            <DatacenterList views={views} />
            <FederationMemberList live={membership} />
            <FederationTimeline views={views} />
            <CertificateExpiryCalendar views={views} />
          </>
        )}
      </QueryResultView>
    </Page>
  )
}

/** Whether a datacenter is reachable but denied the request or does not support it. */
const isRejected = (status: number): boolean => status === 403 || status === 501

/** Names the datacenters whose own view is missing, since the summary covers only what the others observe. */
function RefusedViews({ views }: { readonly views: readonly DatacenterStatusReport[] }) {
  const refused = views.filter(({ live }) => live.error?.status === 403)
  if (refused.length === 0) return null
  return (
    <p class="banner" role="note">
      <span>
        Your token cannot read the status in {refused.map(({ from }) => from).join(', ')}, so problems that are visible
        only there are missing. Open the UI of that datacenter’s own servers to see them.
      </span>
    </p>
  )
}

function Summary({ views }: { readonly views: readonly DatacenterStatusReport[] }) {
  const problems = collectFederationProblems(views)
  const silent = views.filter(({ live }) => live.error !== undefined && !isRejected(live.error.status))
  const broken =
    describeBrokenLinks(views) ??
    (silent.length > 0 ? `No response from ${silent.map(({ from }) => from).join(', ')}` : undefined)
  if (problems.length > 0 || broken !== undefined) {
    const attention = problems.length === 1 ? '1 problem needs attention' : `${problems.length} problems need attention`
    return (
      <section aria-labelledby="problems-heading">
        <h2 id="problems-heading" class="verdict">
          <HealthIcon health="critical" words={broken ?? attention} />
        </h2>
        {problems.length === 0 && <p>The links below show the cause and when it began.</p>}
        <FederationProblemList problems={problems} />
      </section>
    )
  }
  const words =
    views.length === 1
      ? 'This is the only datacenter'
      : `The federation is healthy: all ${views.length} datacenters are connected`
  return (
    <p class="verdict">
      <HealthIcon health="passing" words={words} />
    </p>
  )
}
