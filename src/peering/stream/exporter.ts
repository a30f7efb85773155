/**
 * Finds the next resources to send to a peer.
 *
 * A change only marks its source as stale, and the source is read when the stream can take a message. So changes
 * coalesce, and a slow peer costs one digest per resource. Each service has its own watch.
 */
import { hash } from 'node:crypto'
import { trustDomainForClusterId } from '#ca'
import { PeerServerAddresses, PeerServiceList, PeerTrustBundle } from '#codec'
import { listLocalMeshGateways, servicesExportedTo } from '#endpoints'
import type { ReadTx, State } from '#state'
import { type ExportSite, encodeInstances, readServiceResources } from './exported-resources.ts'
import { GATEWAYS_SUFFIX, toPeerInstance } from './instances.ts'
import type { Resource, ResourceType } from './protocol.ts'

export interface ExportedResource extends Resource {
  /** The roots in a trust bundle. */
  readonly rootIds?: readonly string[]
}

export interface ExporterOptions {
  readonly state: State
  readonly peer: string
  /** Only the acceptor has them. */
  readonly serverAddresses: ((tx: ReadTx) => readonly string[]) | undefined
  readonly refusingPeers: () => readonly string[]
  readonly isSubscribed: (type: ResourceType) => boolean
  readonly onStale: () => void
}

type SharedSource = 'roots' | 'addresses' | 'list' | 'site'

const digestOf = (value: Buffer) => hash('sha256', value, 'base64')

export class Exporter {
  readonly #options: ExporterOptions
  readonly #stale = new Set<SharedSource>(['roots', 'addresses', 'list', 'site'])
  readonly #staleServices = new Set<string>()
  /** By source, or by `service/<name>`. */
  readonly #cancels = new Map<string, () => void>()
  /** The digest of what was last sent, by `<type>/<ID>`. */
  readonly #sent = new Map<string, string>()
  #services: ReadonlySet<string> = new Set()
  #site: (ExportSite & { readonly digest: string }) | undefined

  constructor(options: ExporterOptions) {
    this.#options = options
  }

  /** Reads one stale source, and returns its changed resources. Returns undefined if nothing is stale. */
  next(): readonly ExportedResource[] | undefined {
    return this.#readNext()?.filter(({ type, id, value }) => {
      const [key, digest] = [`${type}/${id}`, digestOf(value)]
      if (this.#sent.get(key) === digest) return false
      this.#sent.set(key, digest)
      return true
    })
  }

  /** Catches what no watch reports: a name that gains or loses its only ordinary instance, and sidecars that refuse peers. */
  recheck(): void {
    this.#stale.add('list').add('site')
  }

  /** Whether a service's resource was sent, and is still exported. */
  hasSent(id: string): boolean {
    return this.#sent.has(`service/${id}`)
  }

  close(): void {
    for (const cancel of this.#cancels.values()) cancel()
  }

  /** The list goes before the services, so that nothing is read of a service whose export has ended. */
  #readNext(): readonly ExportedResource[] | undefined {
    const { isSubscribed } = this.#options
    if (isSubscribed('trustBundle') && this.#stale.delete('roots')) return this.#readRoots()
    if (isSubscribed('serverAddresses') && this.#stale.delete('addresses')) return this.#readAddresses()
    if (!isSubscribed('serviceList')) return undefined
    if (this.#stale.delete('list')) return this.#readList()
    if (this.#stale.delete('site')) return this.#readSite()
    const [service] = this.#staleServices
    const site = this.#site
    if (service === undefined || !site?.trustDomain || !isSubscribed('service')) return undefined
    this.#staleServices.delete(service)
    const markStale = () => this.#staleServices.add(service)
    return this.#watch(`service/${service}`, markStale, (tx) => readServiceResources(tx, service, site))
  }

  #watch<T>(key: string, markStale: () => void, query: (tx: ReadTx) => T): T {
    const { value, watch } = this.#options.state.read(query)
    this.#cancels.get(key)?.()
    const cancel = watch.onFire(() => {
      markStale()
      this.#options.onStale()
    })
    this.#cancels.set(key, cancel)
    return value
  }

  #watchShared<T>(source: SharedSource, query: (tx: ReadTx) => T): T {
    return this.#watch(source, () => this.#stale.add(source), query)
  }

  /** The CA lists a staged root before it signs with it. */
  #readRoots(): readonly ExportedResource[] {
    const stored = this.#watchShared('roots', (tx) => tx.caRoots())
    if (!stored?.Roots?.length) return []
    const RootPEMs = stored.Roots.map(({ RootCert }) => RootCert)
    const value = PeerTrustBundle.encode({ TrustDomain: trustDomainForClusterId(stored.ClusterID), RootPEMs })
    return [{ type: 'trustBundle', id: 'roots', value, rootIds: stored.Roots.map(({ ID }) => ID) }]
  }

  #readAddresses(): readonly Resource[] {
    const Addresses = this.#watchShared('addresses', (tx) => this.#options.serverAddresses?.(tx))
    if (!Addresses?.length) return []
    return [{ type: 'serverAddresses', id: 'server-addrs', value: PeerServerAddresses.encode({ Addresses }) }]
  }

  #readList(): readonly Resource[] {
    const exported = this.#watchShared('list', (tx) => servicesExportedTo(tx, this.#options.peer))
    const services = new Set(exported.filter((name) => !name.endsWith(GATEWAYS_SUFFIX)))
    for (const name of services) if (!this.#services.has(name)) this.#staleServices.add(name)
    for (const name of this.#services) {
      if (services.has(name)) continue
      const key = `service/${name}`
      this.#cancels.get(key)?.()
      this.#cancels.delete(key)
      this.#sent.delete(key)
      this.#sent.delete(key + GATEWAYS_SUFFIX)
      this.#staleServices.delete(name)
    }
    this.#services = services
    const value = PeerServiceList.encode({ Names: [...services] })
    return [{ type: 'serviceList', id: 'exported-service-list', value }]
  }

  /** Services are read again only if the peer would see the change, which excludes a check's output. */
  #readSite(): readonly Resource[] {
    const [clusterId, gateways] = this.#watchShared(
      'site',
      (tx) => [tx.caRoots()?.ClusterID, listLocalMeshGateways(tx).flatMap(toPeerInstance)] as const,
    )
    const trustDomain = clusterId ? trustDomainForClusterId(clusterId) : ''
    const refusing = this.#options.refusingPeers()
    const digest = trustDomain + digestOf(encodeInstances(gateways)) + refusing.join()
    if (digest !== this.#site?.digest) for (const name of this.#services) this.#staleServices.add(name)
    this.#site = { peer: this.#options.peer, trustDomain, gateways, refusing: new Set(refusing), digest }
    return []
  }
}
