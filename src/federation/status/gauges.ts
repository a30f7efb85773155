/**
 * Publishes a view of the federation, and the peerings, as gauges. A value that was not observed has no gauge.
 */

import type { Metrics } from '#base'
import { servicesExportedTo } from '#endpoints'
import { peeringStateOf } from '#mesh'
import type { ReadTx } from '#state'
import type { AddressMonitor } from '../gateways/address-monitor.ts'
import { peerKey } from '../gateways/probed-destinations.ts'
import type { FederationView } from './status.ts'

/** What only a secondary reports. */
export interface SecondaryStanding {
  readonly isDegraded: boolean
  readonly isPrimaryReplaced: boolean
}

/** The gauges of one server. */
export class FederationGauges {
  readonly #metrics: Metrics
  #published: Parameters<Metrics['dropGauge']>[] = []

  constructor(metrics: Metrics) {
    this.#metrics = metrics
  }

  readonly #gauge: Metrics['gauge'] = (name, value, labels) => {
    this.#metrics.gauge(name, value, labels)
    this.#published.push([name, labels])
  }

  /** Adds the gauges of the peerings, until the next `publish()`. */
  addPeerings(tx: ReadTx, nowMs: number, addresses: AddressMonitor): void {
    const gauge = this.#gauge
    for (const peering of tx.peerings.all()) {
      const stream = tx.peerings.streamOf(peering.ID)
      const state = peeringStateOf(peering, stream, nowMs)
      const labels = { peer_name: peering.Name, peer_id: peering.ID }
      const isHealthy = state === 'ACTIVE' && !addresses.hasClosedAddress(peerKey(peering))
      if (state !== 'PENDING') gauge('consul.peering.healthy', Number(isHealthy), labels)
      if (state === 'TERMINATED') continue
      gauge('consul.peering.exported_services', servicesExportedTo(tx, peering.Name).length, labels)
      gauge('hanse.peering.imported_services', tx.importedServices.ofPeer(peering.Name).length, labels)
      const receivedMs = Date.parse(stream?.LastReceive ?? '')
      if (receivedMs > 0) gauge('hanse.peering.imports_age_seconds', Math.max(0, nowMs - receivedMs) / 1_000, labels)
    }
  }

  /** Replaces all gauges, so that none outlives its datacenter, or this one's role as a secondary. */
  publish(view: FederationView, { isDegraded, isPrimaryReplaced }: SecondaryStanding): void {
    for (const series of this.#published.splice(0)) this.#metrics.dropGauge(...series)
    const gauge = this.#gauge
    const problems = [view, ...view.Datacenters].flatMap(({ Problems }) => Problems).length
    if (problems > 0 || !view.Unknown.includes('Problems')) gauge('hanse.federation.problems', problems)
    const others = view.Datacenters.filter(({ Local }) => !Local)
    for (const { Name: datacenter, RPC, Unknown } of others) {
      gauge('hanse.federation.unknown', Number(Unknown.includes('RPC') || Unknown.includes('Replication')), {
        datacenter,
      })
      if (!Unknown.includes('RPC')) gauge('hanse.federation.reachable', Number(RPC.OK), { datacenter })
    }
    const primary = others.find(({ Primary }) => Primary)
    if (primary === undefined) return
    gauge('hanse.federation.primary_replaced', Number(isPrimaryReplaced))
    const isCutOff = isDegraded || primary.State === 'unreachable'
    if (isCutOff || !primary.Unknown.includes('Replication')) gauge('hanse.federation.degraded', Number(isCutOff))
    for (const [type, { LagSeconds, Unknown }] of Object.entries(primary.Replication ?? {})) {
      // A lower bound is published too, or a restart during an outage would silence the alert for good.
      if (LagSeconds > 0 || !Unknown.includes('LagSeconds'))
        gauge('hanse.replication.lag_seconds', LagSeconds, { type })
    }
  }
}
