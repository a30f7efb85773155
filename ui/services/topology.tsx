/**
 * The topology tab: a service's downstreams and upstreams across all datacenters, with the intention decision and the
 * traffic of each call.
 */
import { useState } from 'preact/hooks'
import { useDatacenters } from '../federation/federation.ts'
import {
  type IntentionDecision,
  type IntentionVerdict,
  type ServicePair,
  useIntentionDecisions,
} from '../intentions/decisions.ts'
import { ConnectorLines } from '../parts/curves.tsx'
import { compareHealthWorstFirst, type Health, HealthIcon, healthOfCheckCounts } from '../parts/health.tsx'
import { Loading, Notice, QueryResultView } from '../parts/parts.tsx'
import { calledServiceUrl } from '../parts/router.ts'
import { deniedClass, errorClass } from '../parts/traffic-cells.tsx'
import { MissingTrafficBanner, NonReportingServicesNotice } from '../parts/traffic-coverage.tsx'
import { formatTrafficStats, trafficHealth } from '../parts/traffic-figures.ts'
import { type LiveQueryState, useLiveQueries } from '../server/live.ts'
import type { ServiceSummary } from '../server/responses.ts'
import { peerOfLocation, type TrafficStats } from '../server/traffic.ts'
import { describeCall, EdgeIntentionDialog } from './edge-intention.tsx'
import {
  filterNonReportingServices,
  type ObservedCalls,
  type ServiceRef,
  serviceLookup,
  useObservedCalls,
} from './observed-calls.ts'
import { ServiceName } from './service-name.tsx'

/** A downstream or upstream of the service that the page shows. */
interface Neighbour extends ServiceRef {
  readonly namespace?: string | undefined
  readonly health: Health
  readonly pair: ServicePair
  /**
   * Traffic metrics for the last minute. Null if there were calls in the last hour but not in the last minute;
   * undefined if no calls were observed.
   */
  readonly figures?: TrafficStats | null | undefined
}

interface TopologyProps {
  readonly datacenter: string
  readonly service: string
  /** The service and its downstreams in the same datacenter. */
  readonly live: LiveQueryState<readonly ServiceSummary[]>
}

/** Draws the calls that proxies reported in the last hour, plus the explicit upstreams in sidecar registrations. */
export function Topology({ datacenter, service, live }: TopologyProps) {
  const observed = useObservedCalls({ name: service, datacenter })
  return (
    <QueryResultView
      live={live}
      needs={`service:read on ${service}, and node:read`}
      isEmpty={(near) => near.length + observed.callers.length + observed.callees.length === 0}
      empty={<NoCalls observed={observed} />}
    >
      {(near) => <Calls datacenter={datacenter} service={service} near={near} observed={observed} />}
    </QueryResultView>
  )
}

function NoCalls({ observed: { isLoading, error } }: { readonly observed: ObservedCalls }) {
  if (isLoading) return <Loading />
  return (
    <Notice title="No calls through the mesh">
      <p>
        {error === undefined
          ? 'No proxy reported a call to or from this service in the last hour, and no registered upstream links it to another service.'
          : 'No registered upstream links this service to another.'}
      </p>
    </Notice>
  )
}

interface CallsProps extends Omit<TopologyProps, 'live'> {
  readonly near: readonly ServiceSummary[]
  readonly observed: ObservedCalls
}

/**
 * Maximum number of service names in one query. Above this limit, the page requests all services of the datacenter
 * instead, so that the URL stays short.
 */
const MAX_NAMES_IN_QUERY = 40

function Calls({ datacenter, service, near, observed }: CallsProps) {
  const names = useDatacenters()
  const own = near.find(({ Name }) => Name === service)
  const called = distinct([...calleesOf(own?.Calls ?? [], datacenter), ...observed.callees])
  const paths = names.map((name) => {
    const there = [...called, ...observed.callers].filter((each) => each.datacenter === name).map((each) => each.name)
    const about = there.length > MAX_NAMES_IN_QUERY ? [] : [...new Set([service, ...there.sort()])]
    return `/v1/internal/summary/services?${new URLSearchParams([['dc', name], ...about.map((each) => ['about', each])])}`
  })
  const lives = useLiveQueries<readonly ServiceSummary[]>(paths, { polls: true })
  const all = names.flatMap((name, index) => {
    const known = lives[index]?.value ?? (name === datacenter ? near : [])
    return known.map((summary) => ({ datacenter: name, name: summary.Name, summary }))
  })
  const registered = all.filter(({ summary, datacenter: from }) =>
    calleesOf(summary.Calls, from).some((to) => to.name === service && to.datacenter === datacenter),
  )
  const calling = distinct([...registered, ...observed.callers])
  const findSummary = serviceLookup(all)
  const [findCaller, findCallee] = [serviceLookup(observed.callers), serviceLookup(observed.callees)]
  const neighbour = (ref: ServiceRef, pair: ServicePair, findSeen: typeof findCaller): Neighbour => {
    const found = findSummary(ref)
    return {
      name: ref.name,
      namespace: found?.summary.Namespace,
      datacenter: ref.datacenter,
      pair,
      figures: findSeen(ref)?.figures,
      health: found === undefined ? 'unknown' : healthOfCheckCounts(found.summary),
    }
  }
  const callers = calling.map((caller) =>
    neighbour(caller, { source: caller.name, sourceDatacenter: caller.datacenter, destination: service }, findCaller),
  )
  const upstreams = called.map((callee) =>
    neighbour(callee, { source: service, sourceDatacenter: datacenter, destination: callee.name }, findCallee),
  )
  const decide = useIntentionDecisions(
    datacenter,
    [...callers, ...upstreams].filter((each) => !isOfPeer(each)).map(({ pair }) => pair),
  )
  const silent = names.filter((_, index) => lives[index]?.error !== undefined)
  return (
    <>
      {silent.length > 0 && (
        <p class="banner warning" role="alert">
          {silent.join(', ')} did not respond: callers there are not shown.
        </p>
      )}
      <MissingTrafficBanner datacenters={observed.coverage.filter((each) => !silent.includes(each.Datacenter))} />
      {callers.length + upstreams.length === 0 ? (
        !observed.hasHiddenCalls && <NoCalls observed={observed} />
      ) : (
        <TopologyDiagram
          datacenter={datacenter}
          service={service}
          namespace={own?.Namespace}
          health={own === undefined ? 'unknown' : healthOfCheckCounts(own)}
          callers={callers}
          upstreams={upstreams}
          decide={decide}
        />
      )}
      {observed.hasHiddenCalls && (
        <p class="soft">Some calls are hidden, because your token cannot read the services involved.</p>
      )}
      {observed.error !== undefined && (
        <p class="soft said">Failed to load the observed calls: {observed.error.message}</p>
      )}
      <NonReportingServicesNotice
        datacenters={filterNonReportingServices(observed.coverage, [{ name: service, datacenter }, ...calling])}
      />
    </>
  )
}

/** The intention of a peer's call is not that of the local service with the same name. */
const isOfPeer = ({ datacenter }: ServiceRef): boolean => peerOfLocation(datacenter) !== ''

function distinct(services: readonly ServiceRef[]): readonly ServiceRef[] {
  const findFirst = serviceLookup(services)
  return services.filter((service) => findFirst(service) === service)
}

/**
 * Converts registered upstreams to service references. An upstream without a datacenter is in the same datacenter as
 * the calling service.
 */
function calleesOf(calls: ServiceSummary['Calls'], from: string): readonly ServiceRef[] {
  return calls.map(({ Name, Datacenter }) => ({ name: Name, datacenter: Datacenter || from }))
}

/** A card's height and the distance between the tops of adjacent cards, in pixels; they must match the style sheet. */
const [CARD_PX, PITCH_PX] = [60, 72]
/**
 * `GAP_PX` is the gap between columns. `LEVEL_PX` is the horizontal part of a line next to a card, which holds the
 * intention badge.
 */
const [GAP_PX, LEVEL_PX] = [148, 106]
/** Number of services shown per side until the user expands the list. */
const INITIAL_NEIGHBOUR_COUNT = 12

interface TopologyDiagramProps {
  readonly datacenter: string
  readonly service: string
  readonly namespace?: string | undefined
  readonly health: Health
  readonly callers: readonly Neighbour[]
  readonly upstreams: readonly Neighbour[]
  readonly decide: (pair: ServicePair) => IntentionDecision
}

/** Draws the downstreams on the left, the service in the middle and the upstreams on the right. */
export function TopologyDiagram({
  datacenter,
  service,
  namespace,
  health,
  callers,
  upstreams,
  decide,
}: TopologyDiagramProps) {
  const [isAll, setAll] = useState(false)
  const [edited, setEdited] = useState<ServicePair>()
  const sides = [callers, upstreams].map((side) => {
    const sorted = side.toSorted(
      (left, right) =>
        Number(hasFailingCalls(right)) - Number(hasFailingCalls(left)) ||
        compareHealthWorstFirst(left.health, right.health) ||
        left.name.localeCompare(right.name),
    )
    return isAll ? sorted : sorted.slice(0, INITIAL_NEIGHBOUR_COUNT)
  })
  const [left = [], right = []] = sides
  const hidden = callers.length + upstreams.length - left.length - right.length
  const height = Math.max(left.length, right.length, 1) * PITCH_PX - (PITCH_PX - CARD_PX)
  const lines = (side: readonly Neighbour[]) =>
    side.map((each, index) => {
      const top = (height - side.length * PITCH_PX + PITCH_PX - CARD_PX) / 2
      return { at: top + index * PITCH_PX + CARD_PX / 2, look: isOfPeer(each) ? '' : LOOKS[decide(each.pair).verdict] }
    })
  const column = { datacenter, decide, onEdit: setEdited }
  return (
    <>
      <div class="topology">
        <Column title="Called by" side={left} {...column} />
        <ConnectorLines
          width={GAP_PX}
          height={height}
          bend={[LEVEL_PX, GAP_PX]}
          lines={lines(left).map(({ at, look }) => ({ from: at, to: height / 2, look }))}
        />
        <div class="card this">
          <HealthIcon health={health} />
          <ServiceName name={service} namespace={namespace} />
        </div>
        <ConnectorLines
          width={GAP_PX}
          height={height}
          bend={[0, GAP_PX - LEVEL_PX]}
          lines={lines(right).map(({ at, look }) => ({ from: height / 2, to: at, look }))}
        />
        <Column title="Calls" side={right} {...column} />
      </div>
      {hidden > 0 && (
        <button type="button" onClick={() => setAll(true)}>
          Show {hidden} more
        </button>
      )}
      {edited !== undefined && (
        <EdgeIntentionDialog
          datacenter={datacenter}
          pair={edited}
          decision={decide(edited)}
          onClose={() => setEdited(undefined)}
        />
      )}
    </>
  )
}

/**
 * Whether calls to or from a neighbour are denied or have a critical error rate. These neighbours are sorted first, so
 * that they are not hidden behind "Show more".
 */
function hasFailingCalls({ figures }: Neighbour): boolean {
  return figures ? figures.Denied > 0 || trafficHealth(figures) === 'critical' : false
}

const LOOKS: Readonly<Record<IntentionVerdict, string>> = {
  allowed: 'allow',
  denied: 'deny',
  'per request': 'allow',
  unknown: '',
  asking: '',
}

interface ColumnProps {
  readonly title: string
  readonly datacenter: string
  readonly side: readonly Neighbour[]
  readonly decide: (pair: ServicePair) => IntentionDecision
  readonly onEdit: (pair: ServicePair) => void
}

function Column({ title, datacenter, side, decide, onEdit }: ColumnProps) {
  return (
    <section aria-label={title}>
      <h3>{title}</h3>
      {side.length === 0 && <p class="soft">no service</p>}
      <ul>
        {side.map(({ name, namespace, datacenter: where, health, pair, figures }) => {
          const { verdict } = decide(pair)
          return (
            <li key={`${where}/${name}`}>
              <a class="card" href={calledServiceUrl(where, name, 'topology')}>
                <HealthIcon health={health} />
                <ServiceName name={name} namespace={namespace} />
                {where !== datacenter && <bdi class="badge">{where}</bdi>}
                {figures !== undefined && <CallFigures figures={figures} />}
              </a>
              {!isOfPeer({ name, datacenter: where }) && (
                <button
                  type="button"
                  class={`badge ${LOOKS[verdict]}`}
                  aria-label={`${describeCall(pair, datacenter)}: ${verdict}. Change it`}
                  onClick={() => onEdit(pair)}
                >
                  {verdict === 'asking' ? '…' : verdict}
                </button>
              )}
            </li>
          )
        })}
      </ul>
    </section>
  )
}

function CallFigures({ figures }: { readonly figures: TrafficStats | null }) {
  const text = figures === null ? 'idle' : formatTrafficStats(figures)
  const look = figures && (deniedClass(figures) ?? errorClass(figures))
  return (
    <span class={`figures ${look ?? 'soft'}`} title={`In the last minute: ${text}`}>
      {text}
    </span>
  )
}
