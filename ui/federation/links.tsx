/**
 * The links between datacenters: a map, a list sorted worst first, and the details of the selected link.
 */
import { useRef } from 'preact/hooks'
import { HealthIcon } from '../parts/health.tsx'
import { currentRoute, setQueryParameter } from '../parts/router.ts'
import { ElapsedTime, formatMilliseconds } from '../parts/units.tsx'
import { useLiveQuery } from '../server/live.ts'
import { useTraffic } from '../server/traffic.ts'
import { buildDatacenterLinks, type DatacenterLink } from './directions.ts'
import { type DatacenterStatusReport, findDatacenterStatus, isUnknown } from './federation.ts'
import { DatacenterLinkDetails } from './link-facts.tsx'
import { FederationMap } from './link-map.tsx'
import type { DatacenterCoordinates } from './round-trip.ts'

/** Maximum number of datacenters for which the map is drawn. A map with more datacenters would be unreadable. */
const MAX_DRAWN = 16
/** With at least this many datacenters, the list can be filtered by datacenter. */
const MIN_FOR_FILTER = 4

/** Shows connectivity between datacenters. The selection is stored in the URL. */
export function DatacenterConnectivity({ views }: { readonly views: readonly DatacenterStatusReport[] }) {
  const { value: coordinates = [] } = useLiveQuery<readonly DatacenterCoordinates[]>('/v1/coordinate/datacenters')
  const traffic = useTraffic({ group: 'datacenter' })
  const links = buildDatacenterLinks(views, coordinates, traffic.error === undefined ? traffic.value : undefined)
  const { query } = currentRoute.value
  const names = views.map(({ from }) => from)
  const end = names.length < MIN_FOR_FILTER ? undefined : names.find((name) => name === query.get('of'))
  const listed = links.filter(({ directions }) => end === undefined || directions.some(({ from }) => from === end))
  const chosen = listed.find(({ key }) => key === query.get('link')) ?? listed[0]
  const choose = ({ key }: DatacenterLink) => setQueryParameter('link', key)
  const list = useRef<HTMLUListElement>(null)
  const chooseOnMap = (link: DatacenterLink) => {
    choose(link)
    requestAnimationFrame(() =>
      list.current?.querySelector('[aria-pressed=true]')?.scrollIntoView({ block: 'nearest' }),
    )
  }
  const chooseEnd = (name: string) => setQueryParameter('of', name)
  return (
    <section aria-labelledby="links-heading">
      <h2 id="links-heading">Links</h2>
      <div class={links.length === 1 ? 'card links single' : 'card links'}>
        {views.length <= MAX_DRAWN && (
          <FederationMap
            datacenters={names.map((name) => ({ name, status: findDatacenterStatus(name, views) }))}
            links={listed}
            chosen={links.length > 1 ? chosen : undefined}
            onLink={chooseOnMap}
            onDatacenter={names.length < MIN_FOR_FILTER ? undefined : (name) => chooseEnd(name === end ? '' : name)}
          />
        )}
        {links.length > 1 && (
          <div class="list">
            {names.length >= MIN_FOR_FILTER && (
              <DatacenterFilter names={names} value={end ?? ''} onChoose={chooseEnd} />
            )}
            <ul aria-labelledby="links-heading" ref={list}>
              {listed.map((link) => (
                <li key={link.key}>
                  <button type="button" aria-pressed={link === chosen} onClick={() => choose(link)}>
                    <Row link={link} end={end} />
                  </button>
                </li>
              ))}
            </ul>
          </div>
        )}
        {chosen !== undefined && <DatacenterLinkDetails link={chosen} views={views} />}
      </div>
    </section>
  )
}

interface DatacenterFilterProps {
  readonly names: readonly string[]
  readonly value: string
  readonly onChoose: (name: string) => void
}

function DatacenterFilter({ names, value, onChoose }: DatacenterFilterProps) {
  return (
    <label>
      Links of
      <select value={value} onChange={({ currentTarget }) => onChoose(currentTarget.value)}>
        <option value="">all datacenters</option>
        {names.map((name) => (
          <option key={name} value={name}>
            {name}
          </option>
        ))}
      </select>
    </label>
  )
}

/** Shows one link in the list. `end` is the datacenter that the list is filtered by, if any */
function Row({ link, end }: { readonly link: DatacenterLink; readonly end: string | undefined }) {
  const { directions, health, rttMs: tookMs } = link
  const names = directions.map(({ from }) => from).filter((name) => name !== end)
  const since = directions.find(({ health, status }) => health === 'critical' && status && !isUnknown(status, 'Since'))
    ?.status?.RPC.Since
  return (
    <>
      <HealthIcon health={health} />
      <span class="ends">
        {names.map((name, index) => (
          <span key={name}>
            {index > 0 && <span class="soft">–</span>}
            <bdi>{name}</bdi>{' '}
          </span>
        ))}
      </span>
      <span class="soft">
        {since ? <ElapsedTime since={since} /> : tookMs !== undefined && formatMilliseconds(tookMs)}
      </span>
    </>
  )
}
