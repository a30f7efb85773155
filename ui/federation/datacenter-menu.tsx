/**
 * The datacenter selector. Switching datacenters stays on the same page.
 */
import { useRef } from 'preact/hooks'
import { HealthIcon } from '../parts/health.tsx'
import { currentPageUrlInDatacenter, currentRoute } from '../parts/router.ts'
import { serverInfo } from '../server/facts.ts'
import { healthOfDatacenter, useDatacenters, useLocalFederationStatus } from './federation.ts'

export function DatacenterBadges({ datacenter }: { readonly datacenter: string }) {
  return (
    <>
      {datacenter === serverInfo.primaryDatacenter && <span class="badge">Primary</span>}
      {datacenter === serverInfo.datacenter && <span class="badge">Local</span>}
    </>
  )
}

export function DatacenterMenu() {
  const list = useRef<HTMLDivElement>(null)
  const names = useDatacenters()
  const { value: status } = useLocalFederationStatus()
  const { datacenter: chosen } = currentRoute.value
  const healthIn = (name: string) => healthOfDatacenter(status?.Datacenters.find(({ Name }) => Name === name))
  return (
    <div class="datacenter">
      <button type="button" popovertarget="datacenters" aria-label={`Datacenter ${chosen}, choose another`}>
        <HealthIcon health={healthIn(chosen)} />
        <bdi class="name">{chosen}</bdi>
        <svg class="arrow" viewBox="0 0 16 16" aria-hidden="true">
          <path d="M4 6l4 4 4-4" />
        </svg>
      </button>
      <div id="datacenters" class="menu" popover="auto" ref={list}>
        <p id="datacenters-title">Datacenters</p>
        <ul aria-labelledby="datacenters-title">
          {names.map((name) => (
            <li key={name}>
              <a
                href={currentPageUrlInDatacenter(name)}
                aria-current={name === chosen ? 'true' : undefined}
                onClick={() => list.current?.hidePopover()}
              >
                <HealthIcon health={healthIn(name)} />
                <bdi class="name">{name}</bdi>
                <DatacenterBadges datacenter={name} />
              </a>
            </li>
          ))}
        </ul>
      </div>
    </div>
  )
}
